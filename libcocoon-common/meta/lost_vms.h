/* How a node reports the VMs that have outlived their pods, and how an administrator decides about them
 * (docs/reference/failures.md#old-vms). Pure. */
#ifndef CC_META_LOST_VMS_H
#define CC_META_LOST_VMS_H

#include <jansson.h>
#include <stdbool.h>

#include "base/arena.h"

/* Annotations of a virtual Node. The agent writes the first: a JSON object with a cc_lost_vm for each VM id. */
#define CC_KEY_LOST_VMS "cocoonstack.io/lost-vms"
#define CC_KEY_SAVE_VMS "cocoonstack.io/save-vms" /* an administrator writes these two: VM ids, joined by ',' */
#define CC_KEY_DISCARD_VMS "cocoonstack.io/discard-vms"
#define CC_LOST_VMS_BYTES_MAX ((size_t)64 * 1024)

#define CC_KIND_LOST "lost" /* of the CocoonSnapshot that keeps such a VM */

enum cc_lost_state {
    CC_LOST_ORPHANED,   /* its pod is gone, and its set has no other guest in its place */
    CC_LOST_SAVING,     /* set aside: it has no network, no pod may adopt it, and it is being uploaded */
    CC_LOST_DISCARDING, /* likewise, but an administrator has asked for its removal */
    CC_LOST_SAVED,      /* the VM is removed, and its tag waits for the operator */
};

/* Strings are borrowed, and "" when unknown. */
struct cc_lost_vm {
    enum cc_lost_state state;
    const char *vm_name, *error;
    const char *cluster, *namespace, *set, *set_uid, *pod, *pod_uid;
    const char *role, *image, *os, *backend, *snapshot_class, *network; /* as that pod had them */
    bool is_counted;                                                    /* meta/guest_size.h */
    bool needs_encryption;
    bool is_disposable; /* its snapshot policy keeps nothing of a deleted set; false if that is unknown */
    bool has_set;       /* of an orphan: its set still exists */
    const char *namespace_uid;
    /* The set's owner token (meta/snapshot_owner.h). It is stored in the journal, and never published on the Node. */
    const char *token;
};

/* A new reference. NULL strings are left out. */
json_t *cc_lost_vm_encode(const struct cc_lost_vm *vm);
/* Accepts any value, and NULL. An unknown state is ORPHANED. */
struct cc_lost_vm cc_lost_vm_decode(const json_t *json);
/* The value of CC_KEY_LOST_VMS as a new reference; NULL if it is absent, malformed or beyond the limit. */
json_t *cc_lost_vms_parse(const char *text);
/* The tag in the VM's repository to which its node uploads it. In the arena. */
const char *cc_lost_vm_tag(const char *vm_id, struct cc_arena *arena);
/* list: the value of an administrator's annotation, or NULL. */
bool cc_vm_id_is_listed(const char *list, const char *vm_id);

#endif
