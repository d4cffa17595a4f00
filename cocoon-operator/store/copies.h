/* Copies of a snapshot between a VM's :hibernate tag and the tags of CocoonSnapshots, and what both controllers need to
 * know of a set's VMs for that. */
#ifndef OP_STORE_COPIES_H
#define OP_STORE_COPIES_H

#include "api/cocoonset.h"
#include "api/cocoonsnapshot.h"
#include "meta/snapshot_owner.h"
#include "oci/snapshot_copy.h"

/* Of a discarded guest's manifest that the operator has copied to a tag, from its last copy or instead of a refused
 * CocoonSnapshot: the UID of the set. */
#define OP_ANNOTATION_DISCARDED_BY "cocoonstack.snapshot.discarded-by"
/* Of a failover's copy whose blobs the operator has not read (cocoonset/memory/failover_check.h). */
#define OP_ANNOTATION_UNREAD_FOR "cocoonstack.snapshot.unread-for"

/* A manifest as it was read. */
struct op_stored {
    struct cc_manifest *manifest; /* NULL when absent */
    char digest[CC_DIGEST_BYTES];
};
void op_stored_done(struct op_stored *stored);
CC_YIELDS CC_MUST_USE int op_stored_read(const struct cc_registry *registry, const char *vm_name, const char *reference,
                                         struct op_stored *ret, struct cc_err *err);
const char *op_stored_annotation(const struct op_stored *stored, const char *key); /* "" when absent */
/* cc_snapshot_owner_refusal; NULL also for an absent one. */
const char *op_stored_refusal(const struct op_stored *stored, const struct cc_snapshot_owner *user,
                              struct cc_arena *arena);
/* Removes the annotations that say which node has it and why it was made, and adds `mark`. */
void op_stored_mark_copy(struct op_stored *stored, struct cc_pair mark);
/* op_stored_mark_copy, then cc_snapshot_copy. *stored then describes the copy. */
CC_YIELDS CC_MUST_USE int op_stored_copy(const struct cc_registry *registry, const char *from_vm,
                                         struct op_stored *stored, const char *to_vm, const char *tag,
                                         struct cc_pair mark, struct cc_err *err);

/* The names of the pods that the spec asks for and that have a VM of their own, the main first. In the arena. */
void op_managed_slots(const struct cc_cocoonset *set, struct cc_arena *arena, struct cc_strlist *ret);
/* What the spec says of that pod's VM; the image too. Strings are borrowed. */
struct cc_snapshot_member op_member_of_slot(const struct cc_cocoonset *set, const char *pod_name, const char *vm_name);
/* The same by the pod itself, bound to that pod. */
struct cc_snapshot_member op_member_of_pod(const struct cc_pod *pod);

/* Reasons of status.fromSnapshot while it is Replacing from a local capture. */
/* Reason Cloning (Restored): The fork is cloned from a local capture. */
#define OP_REASON_CLONING "Cloning"
/* Reason Uploading (Restored): The fork waits for the upload of a local capture. */
#define OP_REASON_UPLOADING "Uploading"

/* The CocoonSnapshot that the set is to start from or roll back to, and has not yet; "" = none. */
const char *op_awaited_snapshot(const struct cc_cocoonset *set);
/* cc_cache_index of sets: "namespace/name" of that snapshot. */
CC_NO_YIELD const char *op_index_by_awaited_snapshot(const struct cc_object *set, struct cc_arena *arena);

#endif
