/* Tags as the operator reads and deletes them: only those of their owner (decision 85). */
#ifndef OP_PODS_TAGS_H
#define OP_PODS_TAGS_H

#include "meta/snapshot_owner.h"
#include "oci/registry.h"
#include "meta/epoch.h"

/* Strings live in the arena; "" = not recorded. */
struct op_tag {
    bool is_present, has_owner;
    bool is_incremental; /* format v3, which older nodes cannot read */
    struct cc_memory_id id;
    const char *made_from; /* the digest of the snapshot that it was converted from */
    const char *image;
    const char *evicted_pod; /* the UID of the pod whose eviction made the snapshot */
    const char *state_loss;  /* that pod's state-loss annotation */
    const char *refusal;     /* why `user` may not use it (cc_snapshot_owner_refusal); NULL = it may */
};
/* PROTOCOL when the manifest cannot be parsed. */
CC_YIELDS CC_MUST_USE int op_tag_read(const struct cc_registry *registry, const struct cc_snapshot_owner *user,
                                      const char *vm_name, const char *tag, struct cc_arena *arena, struct op_tag *ret,
                                      struct cc_err *err);

enum op_tag_state { OP_TAG_ABSENT, OP_TAG_OWN, OP_TAG_FOREIGN };
/* For a caller that is about to delete or overwrite the tag. An absent tag costs one HEAD. */
CC_YIELDS CC_MUST_USE int op_tag_probe(const struct cc_registry *registry, const struct cc_snapshot_owner *user,
                                       const char *vm_name, const char *tag, enum op_tag_state *ret,
                                       struct cc_err *err);
/* The same for a tag that is most likely there: its manifest is read without a HEAD first. */
CC_YIELDS CC_MUST_USE int op_tag_probe_expected(const struct cc_registry *registry,
                                                const struct cc_snapshot_owner *user, const char *vm_name,
                                                const char *tag, enum op_tag_state *ret, struct cc_err *err);

#endif
