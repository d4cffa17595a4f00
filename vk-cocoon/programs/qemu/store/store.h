/* The records of a host: one JSON file each, in <root>/<name>/<kind>. All returned objects are new references. */
#ifndef CQ_STORE_STORE_H
#define CQ_STORE_STORE_H

#include <jansson.h>

#include "host/files.h"

/* Call first. The name, which is not copied, is also the field of a VM's record that commands do not print. */
void store_init(const char *name);
const char *store_name(void);
/* COCOON_ROOT_DIR and COCOON_RUN_DIR. */
const char *root_dir(void);
const char *run_dir(void);
/* Creates the directory of a kind. */
void store_dir(char path[PATH_BYTES], const char *kind);
/* Locks the host while a name or an address is reserved; not while a guest boots or data is copied. */
void store_lock(void);
void store_unlock(void);

/* NULL when absent. A record that cannot be read is an error, here and in a list. */
json_t *store_load(const char *kind, const char *id);
/* Both are atomic and durable. */
void store_save(const char *kind, const char *id, json_t *record);
void store_delete(const char *kind, const char *id);
/* Atomic and durable. The new kind's directory must exist. False with errno, if nothing has changed. */
bool store_move(const char *kind, const char *id, const char *new_kind, const char *new_id);
/* An array, sorted by created_at. */
json_t *store_list(const char *kind);
/* Exact id, else name, else a unique id prefix of 3 or more characters; NULL when there is none. */
json_t *store_resolve(const char *kind, const char *reference);

#endif
