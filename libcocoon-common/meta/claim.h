/* How a CocoonClaim reaches its guest, and how the node confirms that. Nodes never read claims: the operator puts a
 * record on the claimed set and copies it to the main pod, and the node names the claim's UID in its report of the
 * environment (meta/env_report.h). Pure. */
#ifndef CC_META_CLAIM_H
#define CC_META_CLAIM_H

#include <jansson.h>

#include "api/pod.h"

/* Annotation of a pool's set and of its main pod, from their creation and for ever: the pool's commandStart. */
#define CC_KEY_POOLED "cocoonset.cocoonstack.io/pooled"
#define CC_POOLED_AHEAD "Ahead"
#define CC_POOLED_ON_CLAIM "OnClaim"
/* As Ahead, but the command of the guest's snapshot is restarted before the pod has a claim. */
#define CC_POOLED_RESTART "Restart"
/* Annotation of a claimed set and of its main pod: struct cc_claim_record. It never changes. */
#define CC_KEY_CLAIM_RECORD "cocoonset.cocoonstack.io/claim-record"
/* Values of CC_KEY_IDENTITY that only a pod with CC_KEY_POOLED has. */
#define CC_IDENTITY_CONFIRMED "confirmed"
#define CC_IDENTITY_UNCONFIRMED "unconfirmed"

#define CC_CLAIM_RECORD_BYTES_MAX ((size_t)64 * 1024)
#define CC_CLAIM_UID_BYTES_MAX 63
#define CC_CLAIM_LABELS_MAX 64

/* Reasons of a verdict, besides CC_ENV_*. */
/* Reason UnsupportedGuest, UnsupportedNode, IdentityNotConfirmed (CocoonClaim, fail): The guest could not be given its
 * own identity. */
#define CC_CLAIM_UNSUPPORTED_GUEST "UnsupportedGuest"
#define CC_CLAIM_UNSUPPORTED_NODE "UnsupportedNode"
#define CC_CLAIM_IDENTITY_FAILED "IdentityNotConfirmed"
/* Reason NetworkRulesFailed (CocoonClaim, wait): The claim's network rules could not be installed, and the node
 * retries. */
#define CC_CLAIM_RULES_FAILED "NetworkRulesFailed"
/* Reason CommandFailed (CocoonClaim, fail): The guest's command has failed. The message has the node's error. */
#define CC_CLAIM_COMMAND_FAILED "CommandFailed"
/* Reason InvalidClaimRecord (CocoonClaim, fail): The node cannot read the claim's variables or labels. */
#define CC_CLAIM_INVALID_RECORD "InvalidClaimRecord"

struct cc_claim_record {
    const char *uid;
    const char *env, *env_from; /* JSON lists as in a container, with references but no values of Secrets */
    struct cc_strmap labels;
    bool replaces_credentials; /* so the node has to confirm them. Only spec.egress names their Secrets */
};

/* NULL and "" count as empty lists. *ret is in the arena. Errors: LIMIT, and INVALID for what the parser refuses. */
CC_MUST_USE int cc_claim_record_encode(const struct cc_claim_record *record, struct cc_arena *arena, const char **ret,
                                       struct cc_err *err);
/* *ret is in the arena. False when the text is absent or malformed: the UID is then "" and the lists are "[]". */
bool cc_claim_record_parse(const char *text, struct cc_arena *arena, struct cc_claim_record *ret);
/* The record on a set or a pod. */
bool cc_claim_record_of(const struct cc_object_meta *meta, struct cc_arena *arena, struct cc_claim_record *ret);

/* That record has env or envFrom. */
bool cc_claim_has_variables(const struct cc_object_meta *meta);
/* The pod's container or its claim has env or envFrom. */
bool cc_pod_has_variables(const struct cc_pod *pod);

/* Of a set or a pod. */
bool cc_is_pooled(const struct cc_object_meta *meta);
bool cc_starts_on_claim(const struct cc_object_meta *meta);

/* What the main pod takes from its set: both annotations and the claim's labels, in the manner of meta/pod_metadata.h.
 * It removes nothing, so a stale set does no harm. A claim that leaves the node nothing to do is not copied. */
void cc_claim_pod_metadata(const struct cc_object_meta *set, const struct cc_object_meta *present, json_t *metadata);
/* Likewise: the main pod has CC_KEY_POOL_NAME while a pool owns its set, for the selector of the scale subresource. */
void cc_pool_pod_label(const struct cc_object_meta *set, const struct cc_object_meta *present, json_t *metadata);
/* Takes the labels of the pod's claim out of a patch from spec.podMetadata, which they override. */
void cc_claim_keep_labels(const struct cc_object_meta *present, json_t *metadata);

struct cc_claim_verdict {
    enum { CC_CLAIM_WAITING, CC_CLAIM_CONFIRMED, CC_CLAIM_FAILED } state; /* the node retries what has failed */
    const char *reason, *message;                                         /* static or in the arena; never NULL */
};
/* Whether the guest of a pool's main pod has its own random state, machine id and host name. Only then may it be handed
 * out. Neither function considers the pod's Ready condition, which the caller requires too. */
struct cc_claim_verdict cc_claim_judge_identity(const struct cc_pod *pod, struct cc_arena *arena);
/* That, and whether the template's variables and all that the set's claim brings are in force in the pod's present VM.
 */
struct cc_claim_verdict cc_claim_judge(const struct cc_object_meta *set, const struct cc_pod *pod,
                                       struct cc_arena *arena);

#endif
