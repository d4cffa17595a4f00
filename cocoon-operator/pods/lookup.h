/* Reads from the registry what op_guest_source asks for. */
#ifndef OP_PODS_LOOKUP_H
#define OP_PODS_LOOKUP_H

#include "guest/source.h"
#include "pods/tags.h"

struct op_lookup {
    enum op_source source;
    struct op_tag chosen;       /* the manifest of that source; :hibernate if it has none */
    struct cc_memory_id tagged; /* what :hibernate names */
};
/* facts: those that are not of the registry. One request, unless the tag is outdated or the set was restored. */
CC_YIELDS CC_MUST_USE int op_look_up_source(const struct cc_registry *registry, const struct cc_snapshot_owner *user,
                                            const char *vm_name, struct op_source_facts facts, struct cc_arena *arena,
                                            struct op_lookup *ret, struct cc_err *err);
/* Points :hibernate at that manifest of the same repository, and reads it back. */
CC_YIELDS CC_MUST_USE int op_point_tag_at(const struct cc_registry *registry, const char *vm_name, const char *digest,
                                          struct cc_err *err);

#endif
