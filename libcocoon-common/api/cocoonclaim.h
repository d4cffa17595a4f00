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

/* Reason Claimed (CocoonClaim, use it): The guest runs with the claim's variables, labels and restrictions. */
#define CC_CLAIM_READY "Claimed"
/* Reasons of Ready=False that mean "wait". So does any reason that a client does not know. */
/* Reason Pending (CocoonClaim, wait): The guest is starting, or the node has not applied the claim yet. */
#define CC_CLAIM_PENDING "Pending"
/* Reason PoolEmpty (CocoonClaim, wait): The pool has no ready set. */
#define CC_CLAIM_POOL_EMPTY "PoolEmpty"
/* Reason Blocked (CocoonPool): A quota, a policy, the scheduler, a failing request or an unfinished snapshot holds the
 * pool up, or it leaves its capacity to other sets. */
/* Reason Blocked (CocoonClaim, wait): The pool is blocked, or the claim's own set waits, as for a host or the
 * registry. */
#define CC_CLAIM_BLOCKED "Blocked"
/* Reason ProbeFailed (CocoonPool): The `readinessProbe` of a set has not passed. */
/* Reason ProbeFailed (CocoonClaim, wait): The guest's `readinessProbe` has not passed. */
#define CC_CLAIM_PROBE_FAILED "ProbeFailed"
/* Reason Suspended (CocoonClaim, wait): The set is suspended, and keeps its claim. */
#define CC_CLAIM_SUSPENDED "Suspended"
/* Reason SetNotRestored (CocoonClaim, wait): The claim comes from a backup, and its set is missing. */
#define CC_CLAIM_SET_NOT_RESTORED "SetNotRestored"
/* Reasons that are errors; cc_claim_reason_is_error also has those of the node. */
/* Reason PoolNotFound (CocoonClaim, fail): The pool does not exist. */
#define CC_CLAIM_POOL_NOT_FOUND "PoolNotFound"
/* Reason InvalidClaim (CocoonClaim, fail): The pool does not allow a label or credential of the claim. */
#define CC_CLAIM_INVALID "InvalidClaim"
/* Reason TemplateFailed (CocoonPool): A replacement has failed too, or the snapshot is missing or has failed. Sets that
 * are ready are still handed out. */
/* Reason TemplateFailed (CocoonClaim, fail): The pool cannot make a set. */
#define CC_CLAIM_TEMPLATE_FAILED "TemplateFailed"
/* Reason GuestFailed (CocoonClaim, fail): The guest has failed. The message has the node's error. */
#define CC_CLAIM_GUEST_FAILED "GuestFailed"
/* Reason SetDeleted (CocoonClaim, fail): The claim's set was deleted. This is final, because a claim never gets a
 * second set. */
#define CC_CLAIM_SET_DELETED "SetDeleted"
/* Reason RegistryOpen (Waiting): The registry serves snapshots without a login. Pools have this reason too. */
/* Reason RegistryOpen (CocoonClaim, fail): The registry serves snapshots without a login, so no guest starts. */
#define CC_REASON_REGISTRY_OPEN "RegistryOpen"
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
