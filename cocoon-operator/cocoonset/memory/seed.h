/* Starting a guest from a CocoonSnapshot: the snapshot is copied to the VM's :hibernate tag, and the guest resumes as
 * any hibernated one does. Nodes need to know nothing of it; meta/fork_source.h has hints for their caches. */
#ifndef OP_COCOONSET_MEMORY_SEED_H
#define OP_COCOONSET_MEMORY_SEED_H

#include "api/cocoonsnapshot.h"
#include "cocoonset/pass/pass.h"
#include "guest/source.h"
#include "store/copies.h"

/* Strings are borrowed from the snapshot, or valid until the reconcile ends. */
struct op_seed {
    const struct cc_snapshot_member *member;
    const char *pod_name, *vm_name; /* of the set's guest that it becomes */
};
struct op_seeds {
    const struct cc_cocoonsnapshot *snapshot; /* a reference, or NULL */
    struct op_seed *items;
    size_t count;
    const char *reason, *message; /* why the set cannot use the snapshot; NULL = it can */
};
void op_seeds_done(struct op_seeds *seeds);

/* Matches the snapshot's VMs with the set's slots, by slot number or toolbox name. The only VM of another set's
 * snapshot becomes the main, unless it is a toolbox that this set has too. VMs without a slot are left out. has_begun:
 * a snapshot that is being deleted still counts. */
void op_seeds_find(struct op_pass *pass, const char *snapshot_name, bool has_begun, struct op_seeds *ret);
/* The same for a new set, which can also use a snapshot that is not ready and has a local capture. */
void op_seeds_find_for_fork(struct op_pass *pass, const char *snapshot_name, bool has_begun, struct op_seeds *ret);
/* Why that guest cannot become the pod's, in the arena; NULL = it can. *ret_reason may be NULL. */
const char *op_seed_mismatch(struct op_pass *pass, const struct cc_snapshot_member *member, const char *pod_name,
                             const char **ret_reason);
/* The value of CC_ANNOTATION_COPIED_FROM for that snapshot and request. */
const char *op_seed_mark(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot, const char *request_id);
/* Lets op_pass_registry read the member's repository, until the next call. Its name was checked before it entered the
 * snapshot's status, which users cannot write. */
void op_seed_allow_source(struct op_pass *pass, const struct op_seed *seed);
/* The size for which the seed's guest is counted. stored: its manifest. A guest that returns to its own earlier state
 * is counted only if it was then. Errors as in store/sizes.h. */
CC_YIELDS CC_MUST_USE int op_seed_size(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot,
                                       const struct op_seed *seed, bool is_fork, const struct op_stored *stored,
                                       struct cc_guest_size *ret, struct cc_err *err);
/* Records the VM, then overwrites its tag. The caller has made sure that the guest does not run, and that what the tag
 * holds may go. cc_snapshot_is_unusable: the snapshot is missing, damaged or another's, and the tag is unchanged. */
CC_YIELDS CC_MUST_USE int op_seed_write(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot,
                                        const struct op_seed *seed, const struct op_offer *offer, struct cc_err *err);
/* The same for a manifest of the VM's own repository, whose owner the caller has checked. seed->member is not used.
 * *stored then describes the copy. */
CC_YIELDS CC_MUST_USE int op_seed_write_own(struct op_pass *pass, struct op_stored *stored, const struct op_seed *seed,
                                            const struct op_offer *offer, struct cc_err *err);
/* Points a base tag of the VM at that snapshot, as the two writes above do with :base. Leaves a tag of another owner or
 * kind alone, and does nothing for a format other than v3. */
CC_YIELDS CC_MUST_USE int op_seed_renew_base(struct op_pass *pass, const char *vm_name, const char *tag,
                                             const char *digest, struct cc_err *err);
/* op_seed_write, unless the tag has the copy already. One from another repository is checked, and written again if the
 * registry has collected a blob before the manifest named it. A fork has only that check, so its tag may be written
 * although the snapshot turns out to be damaged. */
CC_YIELDS CC_MUST_USE int op_seed_ensure(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot,
                                         const struct op_seed *seed, const struct op_offer *offer, bool is_copied,
                                         struct cc_err *err);

#endif
