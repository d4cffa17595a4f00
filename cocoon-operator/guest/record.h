/* The annotation in which a set records the snapshot of each guest (docs/internals/snapshot-record.md). Users restore
 * it from backups, so it names no repository, and each digest is only a claim. Pure. */
#ifndef OP_GUEST_RECORD_H
#define OP_GUEST_RECORD_H

#include "meta/epoch.h"

#define OP_RECORD_ENTRIES_MAX 1000

enum op_memory_stage {
    OP_MEMORY_SAVED,
    OP_MEMORY_PINNED,   /* store/pins.h */
    OP_MEMORY_CREATING, /* a pod that resumes it may have been created */
    OP_MEMORY_RESUMING, /* a pod may have resumed it */
};

struct op_memory {
    struct cc_memory_id id;     /* without a digest once the guest has run after that epoch */
    enum op_memory_stage stage; /* OP_MEMORY_SAVED without a digest */
};

struct op_record {
    const char *set_name;
    const char *uid; /* of the set that wrote it; NULL = the annotation is absent or malformed */
    const char *key; /* its <namespace>/<name>; NULL = unknown */
    json_t *entries;
    bool is_changed; /* since it was read or stored */
};
/* Borrows set_name. The text may be NULL, and has at most CC_RECORD_BYTES_MAX bytes. A malformed entry reads as none.
 */
void op_record_parse(const char *text, const char *set_name, struct cc_arena *arena, struct op_record *ret);
void op_record_done(struct op_record *record);
/* The entries of these pods, in that order, as far as they fit. In the arena; NULL when there are none. */
const char *op_record_encode(const struct op_record *record, const struct cc_strlist *pod_names, size_t bytes_max,
                             struct cc_arena *arena);
/* Appends the pods that are not in the list and have a recorded snapshot: slots that left the spec while hibernated. It
 * reads at most OP_RECORD_ENTRIES_MAX entries. */
void op_record_add_former_slots(const struct op_record *record, struct cc_arena *arena, struct cc_strlist *pod_names);
/* The annotation of a restored set that came without one. */
#define OP_RECORD_OF_UNKNOWN_SET "{\"uid\":\"unknown\"}"

struct op_memory op_record_get(const struct op_record *record, const char *pod_name); /* all zero = none */
void op_record_put(struct op_record *record, const char *pod_name, struct op_memory memory);
void op_record_set_stage(struct op_record *record, const char *pod_name, enum op_memory_stage stage);

/* The pod is numbered, and this version of it shows a lower epoch. */
bool op_pod_is_behind(const struct cc_pod *pod, struct cc_epoch epoch);

enum op_pod_activity {
    OP_POD_AT_REST, /* it has no VM, and is not about to get one */
    OP_POD_MAY_RUN,
    OP_POD_RUNS, /* and the set's stored status says so, by which a later loss is reported */
};
/* The entry after that version of the guest's pod has been seen. Its epoch never falls. */
struct op_memory op_memory_after(struct op_memory memory, const struct cc_pod *pod, enum op_pod_activity activity);
/* Of a manifest. A copy is recorded under the epoch that it has replaced. */
struct cc_memory_id op_as_recorded(struct cc_memory_id id);

#endif
