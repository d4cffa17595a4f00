/* Flags and environment of the operator. A flag beats its variable beats
 * the default. Pure but for the text that it gives back. */
#ifndef OP_OPTIONS_H
#define OP_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"

#define OP_CONCURRENCY_MAX 1000

struct op_options {
    const char *metrics_address; /* "" = off */
    const char *health_address;  /* "" = off */
    bool leader_elect;
    bool requires_firewall;
    bool requires_encryption;
    bool accepts_open_registry;
    bool fails_over_deleted_hosts;
    const char *lease_namespace;   /* NULL or "": that of the pod's service account */
    int64_t cocoonset_concurrency; /* as given, also below 1: op_options_check refuses that */
    int64_t hibernation_concurrency;
    int64_t namespace_cache_mib;     /* 0 = no limit */
    const char *cluster_id;          /* NULL or "" = the UID of namespace kube-system */
    const char *guard_namespace;     /* NULL or "" = drains of hosts are not guarded */
    bool is_autoscaled;              /* waiting guests request hosts */
    const char *activator_namespace; /* NULL or "" = no activator holds connections */
    const char *release_namespace;   /* NULL or "" = no pod is moved off a VM host */
    const char *discard_retention;   /* NULL or "" = the default */
    const char *endpoints_delay;     /* likewise */
    const char *late_write_wait;     /* likewise */
    const char *latest_retention;    /* NULL or "" = for ever */
    const char *retention_namespace; /* required with that */
    const char *node_namespace, *guest_range, *host_labels, *approved_names; /* as in fleet/context.h */
    const char *node_cidrs;
    int64_t guest_mtu;
    const char *kubeconfig;                /* --kubeconfig, NULL when not given */
    const char *registry;                  /* OCI_REGISTRY as set, "" when unset */
    const char *log_level, *log_format;    /* "" = default */
    const char *service_account_directory; /* NULL = that of a pod; tests have their own */
};

enum op_options_outcome {
    OP_OPTIONS_RUN,
    OP_OPTIONS_VERSION, /* print the version on stdout, exit 0 */
    OP_OPTIONS_HELP,    /* print the usage on stdout, exit 0 */
    OP_OPTIONS_USAGE,   /* err, then the usage on stderr, exit 2 */
    OP_OPTIONS_FATAL,   /* err on stderr, exit 1: a malformed variable */
};
typedef const char *(*op_getenv_fn)(void *ctx, const char *name);

/* Texts live in the arena or are borrowed from argv. get_env NULL = getenv(3). err says what is wrong for USAGE and
 * FATAL. */
CC_MUST_USE enum op_options_outcome op_options_parse(int argc, char *const *argv, op_getenv_fn get_env, void *ctx,
                                                     struct cc_arena *arena, struct op_options *ret,
                                                     struct cc_err *err);
/* Concurrencies within 1..OP_CONCURRENCY_MAX, and a cluster id and a namespace that are label values; INVALID names the
 * flag. */
CC_MUST_USE int op_options_check(const struct op_options *options, struct cc_err *err);
/* -1 when it is malformed. */
int32_t op_options_discard_retention_s(const struct op_options *options);
int32_t op_options_latest_retention_s(const struct op_options *options);
int32_t op_options_endpoints_delay_s(const struct op_options *options);
int64_t op_options_late_write_ms(const struct op_options *options);
/* Whole text, with a final line end. */
const char *op_options_usage(void);

/* OCI_REGISTRY: unset is INVALID ("OCI_REGISTRY must be set"); *ret_none for the value `none`. */
CC_MUST_USE int op_options_registry(const struct op_options *options, bool *ret_none, struct cc_err *err);

#endif
