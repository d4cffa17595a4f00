/* CocoonClaim: docs/reference/api.md. Strings are "" when absent. Pure. */
#ifndef CC_API_COCOONCLAIM_H
#define CC_API_COCOONCLAIM_H

#include "api/cocoonset.h"

/* Label of a claimed set: the UID of the claim that took it. A restore from a backup does not change it. */
#define CC_KEY_CLAIM_UID "cocoonset.cocoonstack.io/claim-uid"
/* Annotation of a claimed set: struct cc_claim_terms. */
#define CC_KEY_CLAIM_TERMS "cocoonset.cocoonstack.io/claim-terms"
/* Annotation of a claim: "<set>/<claim>/<the set's CC_KEY_CLAIM_UID>". Backups keep neither UIDs nor the status. */
#define CC_KEY_CLAIMED_SET "cocoonset.cocoonstack.io/claimed-set"
/* A claim with labels is ready only once its node has installed the pod's rules. So the operator gives this label to a
 * claim with egress or denyIngress that has no other, and accepts it in podLabels without the pool's consent. Forks
 * have it in podMetadata, which allows no key under cocoonstack.io. */
#define CC_LABEL_RESTRICTED_CLAIM "cocoon-restricted-claim"
#define CC_CLAIM_TERMS_BYTES_MAX 1024
#define CC_CLAIM_CREDENTIALS_MAX 16

#define CC_CLAIM_READY "Claimed"
/* Reasons of Ready=False that mean "wait". So do the node's SourceUnavailable, GuestCommandFailed,
 * NetworkRulesFailed and CredentialsNotReady, and any reason that a client does not know. */
#define CC_CLAIM_PENDING "Pending"
#define CC_CLAIM_POOL_EMPTY "PoolEmpty"
#define CC_CLAIM_BLOCKED "Blocked" /* by a quota, a policy or the scheduler */
#define CC_CLAIM_PROBE_FAILED "ProbeFailed"
#define CC_CLAIM_SUSPENDED "Suspended"
#define CC_CLAIM_SET_NOT_RESTORED "SetNotRestored"
/* Reasons that are errors. So are the node's UnsupportedGuest, UnsupportedNode, IdentityNotConfirmed,
 * InvalidClaimRecord, Forbidden, SourceNotFound, TooLarge and CommandFailed. Only SetDeleted is final. */
#define CC_CLAIM_POOL_NOT_FOUND "PoolNotFound"
#define CC_CLAIM_INVALID "InvalidClaim"
#define CC_CLAIM_TEMPLATE_FAILED "TemplateFailed"
#define CC_CLAIM_GUEST_FAILED "GuestFailed"
#define CC_CLAIM_SET_DELETED "SetDeleted"
#define CC_REASON_REGISTRY_OPEN "RegistryOpen" /* also of sets and pools */
bool cc_claim_reason_is_error(const char *reason);

extern const struct cc_kube_resource cc_cocoonclaim_resource;

struct cc_cocoonclaim_status {
    const char *set_name, *set_uid, *pod_name, *pod_ip;
    bool is_warm;
    struct cc_wall deadline;
    struct cc_condition ready;
    const struct cc_loss_status *losses; /* those of its set */
    size_t loss_count;
    struct cc_summary summary;
    bool are_credentials_replaced; /* the claim has credentials, and its set names their Secrets */
    bool is_restricted;            /* the claim has egress or denyIngress */
};

struct cc_cocoonclaim {
    struct cc_object base;
    const char *pool_name;
    const char *env, *env_from; /* canonical JSON, "[]" when absent */
    struct cc_strmap pod_labels;
    struct cc_wall shutdown_time; /* not set when it is absent or unreadable */
    bool has_unreadable_time;
    /* Of CC_KEY_CLAIMED_SET; "" also when that was copied from a claim of another name. Users can write it. */
    const char *recorded_set, *recorded_uid;
    struct cc_cocoonclaim_status status;
    struct cc_strmap credentials; /* names of Secrets by domain */
    int64_t shutdown_duration_s;  /* api/time_limit.h */
    const char *egress;           /* spec.egress as JSON */
    bool denies_ingress;
};
static inline const struct cc_cocoonclaim *cc_cocoonclaim_of(const struct cc_object *object) {
    return (const struct cc_cocoonclaim *)object;
}
/* INVALID for a spec of the wrong types, or without a pool. */
int cc_cocoonclaim_decode(const json_t *json, struct cc_object **ret, struct cc_err *err);
/* A merge patch, which never removes the set or the deadline. New reference. */
json_t *cc_cocoonclaim_status_encode(const struct cc_cocoonclaim_status *status);

/* What applied when the set was claimed, whatever happens to the pool afterwards. */
struct cc_claim_terms {
    const char *claim_name;
    const char *pool_uid; /* "" = the set was created for the claim, and no pool ever owned it */
    int64_t max_claim_s;  /* 0 = no limit */
};
/* In the arena. What is absent or malformed reads as "" or 0. */
struct cc_claim_terms cc_claim_terms_of(const struct cc_object_meta *set, struct cc_arena *arena);
/* The caller frees it. */
char *cc_claim_terms_encode(const struct cc_claim_terms *terms);

#endif
