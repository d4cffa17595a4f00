/* CocoonPool: docs/reference/api.md. Strings are "" when absent. Pure. */
#ifndef CC_API_COCOONPOOL_H
#define CC_API_COCOONPOOL_H

#include "api/pod.h"

#define CC_POOL_REPLICAS_MAX 10000
#define CC_POOL_CLAIM_LABELS_MAX 64
#define CC_POOL_HASH_LENGTH 16

/* Labels of a pool's sets, also once they are claimed. Only its owner reference makes a set part of the pool. */
#define CC_KEY_POOL_NAME "cocoonset.cocoonstack.io/pool-name"
#define CC_KEY_POOL_REVISION "cocoonset.cocoonstack.io/pool-revision"
/* Annotation of a pool, by its user: {"name": a CocoonSnapshot, "spec": the template that its guest was booted from}.
 */
#define CC_KEY_BOOT_SNAPSHOT "cocoonset.cocoonstack.io/boot-snapshot"
#define CC_BOOT_SNAPSHOT_BYTES_MAX 65536 /* a longer or malformed value is ignored */

/* Reasons of the condition Ready, besides some of a claim's (api/cocoonclaim.h). */
/* Reason Full (CocoonPool): `spec.replicas` sets are ready. With every other reason the condition is False. */
#define CC_POOL_FULL "Full"
/* Reason Filling (CocoonPool): Sets are starting. */
#define CC_POOL_FILLING "Filling"
/* Reason Replacing (CocoonPool): A set has failed, lost its memory or its node, or was edited. It is replaced after 2
 * s, doubling to 5 minutes until one becomes ready. */
#define CC_POOL_REPLACING "Replacing"

extern const struct cc_kube_resource cc_cocoonpool_resource;

struct cc_cocoonpool_status {
    int64_t observed_generation;
    int32_t replicas, ready_replicas, waiting_claims;
    const char *selector;
    struct cc_condition ready;
};

struct cc_cocoonpool {
    struct cc_object base;
    int32_t replicas;
    bool waits_when_empty, starts_on_claim;
    int64_t max_claim_s; /* 0 = no limit, -1 = unreadable */
    struct cc_strlist claim_labels;
    /* template.spec as two JSON objects: the spec of an unclaimed set, and the fields that a claim adds. */
    const char *warm_spec, *claimed_spec;
    const char *hash; /* of the template's fields in warm_spec, and starts_on_claim */
    /* The template's, or else that of a CC_KEY_BOOT_SNAPSHOT with those fields, which sets can do without. */
    const char *from_snapshot;
    bool is_snapshot_optional;
    struct cc_cocoonpool_status status;
    bool is_rolling; /* spec.updateStrategy */
};
static inline const struct cc_cocoonpool *cc_cocoonpool_of(const struct cc_object *object) {
    return (const struct cc_cocoonpool *)object;
}
/* INVALID without a template, or with replicas out of range. */
int cc_cocoonpool_decode(const json_t *json, struct cc_object **ret, struct cc_err *err);
/* A merge patch that replaces every field. New reference. */
json_t *cc_cocoonpool_status_encode(const struct cc_cocoonpool_status *status);

#endif
