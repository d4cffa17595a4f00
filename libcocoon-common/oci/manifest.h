/* Parsed manifests, their kinds, and the annotations of snapshots. Pure. */
#ifndef CC_OCI_MANIFEST_H
#define CC_OCI_MANIFEST_H

#include <stdint.h>

#include "base/arena.h"
#include "base/attributes.h"
#include "base/codec.h"
#include "base/error.h"
#include "base/strmap.h"

#define CC_MANIFEST_BYTES_MAX ((size_t)100 * 1024 * 1024)
#define CC_ANNOTATION_BASE_IMAGE "cocoonstack.snapshot.baseimage"
#define CC_ANNOTATION_FROM_NODE "cocoonstack.snapshot.from-node"
/* When the guest was saved, in RFC 3339 by its node's clock. The other times of an artifact are those of the push. */
#define CC_ANNOTATION_SAVED "cocoonstack.snapshot.saved"
/* The UID of the pod whose eviction made this snapshot: its guest has not run since. */
#define CC_ANNOTATION_EVICTED_POD "cocoonstack.snapshot.evicted-pod"
/* That pod's state-loss annotation, for an operator that has not seen the pod's last version. */
#define CC_ANNOTATION_STATE_LOSS "cocoonstack.snapshot.state-loss"
/* Of v3 manifests only. The sizes are decimal numbers: of all files with their holes, and of the layers that the push
 * uploaded. */
#define CC_ANNOTATION_FORMAT "cocoonstack.snapshot.format"
#define CC_FORMAT_V3 "v3"
#define CC_ANNOTATION_LOGICAL_BYTES "cocoonstack.snapshot.logical-bytes"
#define CC_ANNOTATION_UPLOADED_BYTES "cocoonstack.snapshot.uploaded-bytes"
/* The digest of the manifest that this one was made from, by conversion or as its base. */
#define CC_ANNOTATION_MADE_FROM "cocoonstack.snapshot.made-from"
/* The tag of a CocoonSnapshot. It gives each of them a digest of its own, so that deleting one never hits another. */
#define CC_ANNOTATION_KEPT_AS "cocoonstack.snapshot.kept-as"
/* Of a :hibernate manifest that the operator has copied from a CocoonSnapshot: identifies that request. */
#define CC_ANNOTATION_COPIED_FROM "cocoonstack.snapshot.copied-from"
/* Of the same: the set's UID. So a late DELETE for an earlier set of that name cannot hit this set's copy. */
#define CC_ANNOTATION_COPIED_FOR "cocoonstack.snapshot.copied-for"

enum cc_artifact_kind {
    CC_ARTIFACT_UNKNOWN,
    CC_ARTIFACT_SNAPSHOT,
    CC_ARTIFACT_CLOUD_IMAGE,
    CC_ARTIFACT_CONTAINER_IMAGE,
    CC_ARTIFACT_IMAGE_INDEX,
};
/* "snapshot", "cloud-image", "container-image", "image-index", "unknown". */
const char *cc_artifact_kind_name(enum cc_artifact_kind kind);

struct cc_descriptor {
    const char *media_type, *digest;
    int64_t size;
    struct cc_strmap annotations;
};
struct cc_manifest {
    struct cc_arena arena;
    const char *media_type, *artifact_type;
    struct cc_descriptor config;
    struct cc_descriptor *layers;
    size_t layer_count;
    struct cc_strmap annotations;
};
/* PROTOCOL when not a JSON object or a member is of a wrong type. Caller cc_manifest_free(). */
CC_MUST_USE int cc_manifest_parse(const char *bytes, size_t count, struct cc_manifest **ret, struct cc_err *err);
void cc_manifest_free(struct cc_manifest *manifest);
CC_DEFINE_CLEANUP(struct cc_manifest, cc_manifest_free)
enum cc_artifact_kind cc_manifest_kind(const struct cc_manifest *manifest);
/* The child of an index that fits this system: linux/amd64, else the first with a platform whose
 * architecture is known. PROTOCOL: malformed, or no usable child. */
CC_MUST_USE int cc_manifest_index_child(const char *bytes, size_t count, char ret_digest[CC_DIGEST_BYTES],
                                        struct cc_err *err);

#endif
