/* The record of a tag that expires: a ConfigMap in a namespace of the administrator, where users can neither forge nor
 * remove it. A tag without one never expires. */
#ifndef OP_RETENTION_RECORD_H
#define OP_RETENTION_RECORD_H

#include "api/cocoonset.h"
#include "kube/event_recorder.h"
#include "oci/registry.h"
#include "store/copies.h"

#define OP_KEY_RETAINED "cocoonset.cocoonstack.io/retained-latest" /* the label of the records */

extern const struct cc_kube_resource op_retention_record_resource;

/* Strings are borrowed. */
struct op_retention_policy {
    int64_t seconds;        /* 0 = `:latest` stays for ever */
    const char *namespace;  /* of the records. NULL = none are made */
    const char *cluster_id; /* NULL = unknown, and nothing is recorded */
    struct cc_event_recorder *events;
};

/* A quota, a policy or the namespace's deletion has refused a write to the API server, so a retry would not help. */
bool op_is_refusal(int rc, const struct cc_err *err);

/* Records the tag if its manifest names this set ("namespace/name") and cluster as its owner. It expires after ttl_s
 * or, with 0, as the tag of a deleted set. Idempotent: the first record counts. If the API server refuses it, that is a
 * Warning and the tag stays. Other errors are those of the registry and of kube/client.h. */
CC_YIELDS CC_MUST_USE int op_retention_record(const struct op_retention_policy *policy, const struct cc_kube *kube,
                                              const struct cc_registry *registry, const char *set, const char *vm_name,
                                              const char *tag, int32_t ttl_s, struct cc_err *err);
/* The same for each tag of oci/kept_tags.h. Where tags cannot be listed, they stay. */
CC_YIELDS CC_MUST_USE int op_retention_record_kept(const struct op_retention_policy *policy, const struct cc_kube *kube,
                                                   const struct cc_registry *registry, const char *set,
                                                   const char *vm_name, struct cc_err *err);

struct op_retention_record {
    const char *name, *uid; /* of the ConfigMap */
    const char *set;        /* "namespace/name" */
    const char *vm_name, *tag, *digest;
    struct cc_wall deleted, expires; /* by the operator's clock. Only one is set */
};
/* Strings are borrowed from json. False when it is malformed. */
bool op_retention_record_read(const json_t *json, struct op_retention_record *ret);
/* The namespaces that may start from a snapshot, joined by ',', or "*". Only their uses count, so that a stranger
 * cannot keep what its owner has deleted. In the arena. */
const char *op_readers_of(const struct op_stored *stored, struct cc_arena *arena);

#endif
