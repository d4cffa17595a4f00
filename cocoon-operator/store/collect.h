/* The only code of the operator that deletes from the registry. An absent tag is success. */
#ifndef OP_STORE_COLLECT_H
#define OP_STORE_COLLECT_H

#include "kube/client.h"
#include "kube/watch_cache.h"
#include "meta/snapshot_owner.h"
#include "oci/delete_tag.h"
#include "oci/pages.h"
#include "store/pins.h"

/* What may be deleted of one VM. The tags of other owners stay. Everything is borrowed. */
struct op_collection {
    const struct cc_registry *registry;
    struct cc_snapshot_owner user;
    const char *vm_name;
    /* A pod that has resumed the guest, or NULL. The API server must show it running right before each delete. */
    const struct cc_pod *pod;
    const struct cc_kube *kube;
    /* Or NULL. Once it shows that the pod's set is being deleted, the tag may be all that :latest can get. */
    struct cc_cache *sets;
    bool has_read_set;       /* also a result: the set was read from the server, which once in a reconcile is enough */
    struct cc_cache *pods;   /* or NULL, which costs more requests */
    struct op_pin known_pin; /* one that this process has written, which saves a request; all zero = none */
    const char *only_digest; /* UNAVAILABLE if :hibernate names another manifest; NULL = any may go */

    bool is_needed;                  /* result: it did not, so the rest stays */
    struct cc_tag_deletion deletion; /* result: of a tag whose storage was not freed */
};
/* :hibernate and every pin. */
CC_YIELDS CC_MUST_USE int op_collect_guest(struct op_collection *of, struct cc_err *err);
CC_YIELDS CC_MUST_USE int op_collect_pins(struct op_collection *of, struct cc_err *err);
/* The same in two steps. The list is in the arena, and has the pins of any owner. */
CC_YIELDS CC_MUST_USE int op_list_pins(const struct op_collection *of, struct cc_arena *arena, struct cc_strlist *ret,
                                       struct cc_err *err);
CC_YIELDS CC_MUST_USE int op_collect_listed_pins(struct op_collection *of, const struct cc_strlist *tags,
                                                 struct cc_err *err);
CC_YIELDS CC_MUST_USE int op_collect_own_tag(struct op_collection *of, const char *tag, struct cc_err *err);
/* Only if the tag is the base of incremental snapshots. */
CC_YIELDS CC_MUST_USE int op_collect_base(struct op_collection *of, const char *tag, struct cc_err *err);

/* Deletes the manifest of a base whose tag has been overwritten. */
CC_YIELDS CC_MUST_USE int op_collect_replaced_base(const struct op_collection *of, const struct cc_base_tag *replaced,
                                                   struct cc_err *err);

/* For a tag that pods can clone, whose owner the caller has checked: also deletes base-of-<tag>, in which their nodes
 * keep the same memory. That goes also when the tag is absent. It goes last: a node reads the tag after it has written
 * the base, so at least one of the two sees what the other has done. */
CC_YIELDS CC_MUST_USE int op_collect_template(const struct cc_registry *registry, const char *vm_name, const char *tag,
                                              bool *ret_was_present, struct cc_tag_deletion *ret, struct cc_err *err);

#endif
