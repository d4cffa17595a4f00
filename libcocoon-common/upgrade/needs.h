/* What the cluster's objects need from the snapshot registry, and whether a registry has it:
 *
 * - the :hibernate tag of a hibernated guest, no older than its set has recorded;
 * - the tags of a ready CocoonSnapshot, and the manifests that a pending one is to keep;
 * - the golden snapshot that a set's guests were cloned from, or the kept tag that is its image;
 * - any tag of a running guest whose status reports a copy, or of one that is failing over;
 * - the prepared images and disks of those snapshots, or of the :base of the last kind, and their cloud images. The
 *   cloud image of an encrypted snapshot is unknown.
 *
 * A guest resumes from its prepared image, so it does not need the loaded image that was the source.
 * No layer is read, since a registry accepts none without its blobs. Tenants write some of these names, so only
 * well-formed ones count. */
#ifndef CC_UPGRADE_NEEDS_H
#define CC_UPGRADE_NEEDS_H

#include "kube/client.h"
#include "oci/registry.h"

/* Zeroed storage is an empty list. */
struct cc_upgrade_needs {
    struct cc_arena arena;
    struct cc_upgrade_need *items;
    size_t count;
    json_t *seen; /* true by REPOSITORY:TAG */
    /* Set by the caller if the registry may be the one in use. What may never have been stored then does not count: a
     * cloud image, which may have been imported on its host, and the state of a guest that is failing over. */
    bool may_be_same_registry;
};
void cc_upgrade_needs_done(struct cc_upgrade_needs *needs);

/* Lists CocoonSets, CocoonSnapshots, CocoonHibernations and Pods in all namespaces. A kind without a CRD has no
 * objects. */
CC_YIELDS CC_MUST_USE int cc_upgrade_needs_read(struct cc_upgrade_needs *needs, const struct cc_kube *kube,
                                                struct cc_err *err);
/* *ret: "REPOSITORY:TAG of KIND NAMESPACE/NAME" for each that is absent or outdated, sorted, in the needs' arena.
 * registry: NULL for `none`, which lacks all. Errors: those of the registry, but a golden snapshot that it refuses
 * counts as absent. */
CC_YIELDS CC_MUST_USE int cc_upgrade_needs_find_missing(struct cc_upgrade_needs *needs,
                                                        const struct cc_registry *registry, struct cc_strlist *ret,
                                                        struct cc_err *err);

#endif
