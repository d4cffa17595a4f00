#include "options.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "policy/host_table.h"
#include "base/time.h"
#include "kube/watch_cache.h"

#define FIELD(name) offsetof(struct op_options, name)

/* Namespaces and durations are stored as text. */
enum flag_kind { FLAG_TEXT, FLAG_NAMESPACE, FLAG_DURATION, FLAG_BOOL, FLAG_COUNT };

/* Where a flag goes, and the variable that gives its default. */
struct flag {
    const char *name;
    const char *variable;
    enum flag_kind kind;
    size_t offset;
};

static const struct flag flags[] = {
    {"metrics-bind-address", "METRICS_ADDR", FLAG_TEXT, FIELD(metrics_address)},
    {"health-probe-bind-address", "PROBE_ADDR", FLAG_TEXT, FIELD(health_address)},
    {"leader-elect", "LEADER_ELECT", FLAG_BOOL, FIELD(leader_elect)},
    {"lease-namespace", "LEASE_NAMESPACE", FLAG_NAMESPACE, FIELD(lease_namespace)},
    {"cocoonset-concurrency", "COCOONSET_CONCURRENCY", FLAG_COUNT, FIELD(cocoonset_concurrency)},
    {"hibernation-concurrency", "HIBERNATION_CONCURRENCY", FLAG_COUNT, FIELD(hibernation_concurrency)},
    {"cluster-id", "CLUSTER_ID", FLAG_TEXT, FIELD(cluster_id)},
    {"guard-namespace", "GUARD_NAMESPACE", FLAG_NAMESPACE, FIELD(guard_namespace)},
    {"autoscaling", "AUTOSCALING", FLAG_BOOL, FIELD(is_autoscaled)},
    {"activator-namespace", "ACTIVATOR_NAMESPACE", FLAG_NAMESPACE, FIELD(activator_namespace)},
    {"release-namespace", "RELEASE_NAMESPACE", FLAG_NAMESPACE, FIELD(release_namespace)},
    {"discard-retention", "DISCARD_RETENTION", FLAG_DURATION, FIELD(discard_retention)},
    {"endpoints-delay", "ENDPOINTS_DELAY", FLAG_DURATION, FIELD(endpoints_delay)},
    {"late-write-wait", "LATE_WRITE_WAIT", FLAG_DURATION, FIELD(late_write_wait)},
    {"require-guest-firewall", "REQUIRE_GUEST_FIREWALL", FLAG_BOOL, FIELD(requires_firewall)},
    {"require-encryption", "REQUIRE_ENCRYPTION", FLAG_BOOL, FIELD(requires_encryption)},
    {"registry-open", "OCI_REGISTRY_OPEN", FLAG_BOOL, FIELD(accepts_open_registry)},
    {"fail-over-deleted-hosts", "FAIL_OVER_DELETED_HOSTS", FLAG_BOOL, FIELD(fails_over_deleted_hosts)},
    {"namespace-cache-mib", NULL, FLAG_COUNT, FIELD(namespace_cache_mib)},
    {"latest-retention", "LATEST_RETENTION", FLAG_DURATION, FIELD(latest_retention)},
    {"retention-namespace", "RETENTION_NAMESPACE", FLAG_NAMESPACE, FIELD(retention_namespace)},
    {"node-namespace", NULL, FLAG_TEXT, FIELD(node_namespace)},
    {"guest-range", NULL, FLAG_TEXT, FIELD(guest_range)},
    {"guest-mtu", NULL, FLAG_COUNT, FIELD(guest_mtu)},
    {"node-cidrs", NULL, FLAG_TEXT, FIELD(node_cidrs)},
    {"host-labels", NULL, FLAG_TEXT, FIELD(host_labels)},
    {"approve-certificates", NULL, FLAG_TEXT, FIELD(approved_names)},
    {"kubeconfig", NULL, FLAG_TEXT, FIELD(kubeconfig)},
};

const char *op_options_usage(void) {
    return "usage: cocoon-operator [flags]\n"
           "       cocoon-operator apply-crds [--check] [--upgrade FILE [--revision NS/NAME]] [--kubeconfig FILE] "
           "DIRECTORY\n"
           "       cocoon-operator guard\n"
           "       cocoon-operator activator [flags]\n"
           "  --metrics-bind-address ADDRESS       serves /metrics; 0 is off (METRICS_ADDR, default :8080)\n"
           "  --health-probe-bind-address ADDRESS  serves /healthz and /readyz; 0 is off\n"
           "                                       (PROBE_ADDR, default :8081)\n"
           "  --leader-elect[=BOOL]                work only while holding the Lease (LEADER_ELECT, default true)\n"
           "  --lease-namespace NAME               the Lease's namespace (LEASE_NAMESPACE, default the pod's)\n"
           "  --cocoonset-concurrency N            concurrent reconciles of one namespace's sets, 1 to 1000\n"
           "                                       (COCOONSET_CONCURRENCY, default 4)\n"
           "  --hibernation-concurrency N          concurrent reconciles of one namespace's CocoonHibernations, 1\n"
           "                                       to 1000 (HIBERNATION_CONCURRENCY, default 4)\n"
           "  --cluster-id ID                      a label value that snapshots record as their owner\n"
           "                                       (CLUSTER_ID, default the UID of kube-system)\n"
           "  --guard-namespace NAME               the namespace of the pods that make a drain wait for a host's\n"
           "                                       VMs; without it, a drain moves no guest (GUARD_NAMESPACE)\n"
           "  --autoscaling[=BOOL]                 waiting guests request hosts from an autoscaler (AUTOSCALING)\n"
           "  --activator-namespace NAME           the activator's namespace; without it, a connection to a\n"
           "                                       suspended set is refused (ACTIVATOR_NAMESPACE)\n"
           "  --release-namespace NAME             the namespace of the chart's pods that leave VM hosts\n"
           "                                       (RELEASE_NAMESPACE)\n"
           "  --discard-retention DURATION         how long a discarded snapshot stays, up to ten years; 0s keeps\n"
           "                                       none (DISCARD_RETENTION, default 24h)\n"
           "  --endpoints-delay DURATION           how long an idle guest runs after it has left its Service\n"
           "                                       (ENDPOINTS_DELAY, default 15s)\n"
           "  --late-write-wait DURATION           the wait after a pod's create or a tag's write times out; lower\n"
           "                                       it only if no server or proxy can carry a request out that late\n"
           "                                       (LATE_WRITE_WAIT, default 60s)\n"
           "  --require-guest-firewall[=BOOL]      new pods select nodes that can install network rules\n"
           "                                       (REQUIRE_GUEST_FIREWALL, default true)\n"
           "  --require-encryption[=BOOL]          new pods select nodes that have snapshot keys\n"
           "                                       (REQUIRE_ENCRYPTION)\n"
           "  --registry-open[=BOOL]               new guests start although the registry needs no login\n"
           "                                       (OCI_REGISTRY_OPEN)\n"
           "  --fail-over-deleted-hosts[=BOOL]     deleting an unresponsive host's Node starts a failover; it needs\n"
           "                                       the right to get Node Leases (FAIL_OVER_DELETED_HOSTS)\n"
           "  --namespace-cache-mib N              memory for a namespace's large objects of one kind, up to 65536;\n"
           "                                       0 is unlimited (default 16)\n"
           "  --latest-retention DURATION          how long the :latest of a deleted set stays; 0s is for ever\n"
           "                                       (LATEST_RETENTION, default 0s)\n"
           "  --retention-namespace NAME           the namespace that records the tags which are to expire, in\n"
           "                                       which users must not be able to write (RETENTION_NAMESPACE)\n"
           "  --guest-range CIDR                   each VM host gets a subnet of this range\n"
           "  --host-labels KEY=VALUE,...          the Nodes that get a subnet (default all)\n"
           "  --guest-mtu BYTES                    the MTU of all guests; it changes only while no guest exists\n"
           "  --node-cidrs CIDR,...                other addresses that Nodes report are ignored\n"
           "  --approve-certificates PATTERN       approve the serving certificates of virtual Nodes with this\n"
           "                                       name, in which * is their host's\n"
           "  --node-namespace NAME                the node agents' namespace, which subnets and certificates\n"
           "                                       require\n"
           "  --kubeconfig FILE                    replaces KUBECONFIG, the pod's token and ~/.kube/config\n"
           "  --version, --help\n"
           "environment:\n"
           "  OCI_REGISTRY         [http://]host[:port]/path of the snapshots, required; `none` = without a registry\n"
           "  OPERATOR_LOG_LEVEL   debug, info (default), warn, error\n"
           "  LOG_FORMAT           text, json (default text on a terminal, else json)\n";
}

static const char *system_getenv(void *ctx, const char *name) {
    (void)ctx;
    return getenv(name);
}

/* Any int32 is kept: a count below 1 is refused at setup, where the message says what is accepted. */
static int set_flag(struct op_options *options, const struct flag *flag, const char *value, struct cc_err *err) {
    void *member = (char *)options + flag->offset;

    if (flag->kind == FLAG_BOOL) {
        if (!cc_parse_bool(value, member))
            return cc_err_set(err, CC_INVALID, "--%s=%s: not a boolean (true or false)", flag->name, value);
    } else if (flag->kind == FLAG_COUNT) {
        if (!cc_parse_int64(value, INT32_MIN, INT32_MAX, member))
            return cc_err_set(err, CC_INVALID, "--%s=%s: not a number", flag->name, value);
    } else {
        *(const char **)member = value;
    }
    return 0;
}

static int read_variables(op_getenv_fn get_env, void *ctx, struct cc_arena *arena, struct op_options *options,
                          struct cc_err *err) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(flags); i++) {
        const struct flag *flag = &flags[i];
        const char *value = flag->variable ? get_env(ctx, flag->variable) : NULL;
        if (cc_text_is_empty(value))
            continue;
        /* A malformed boolean keeps the default. */
        if (set_flag(options, flag, cc_arena_strdup(arena, value), err) != 0 && flag->kind == FLAG_COUNT)
            return cc_err_set(err, CC_INVALID, "%s=\"%s\" is not a number: accepted is 1..%d", flag->variable, value,
                              OP_CONCURRENCY_MAX);
    }
    return 0;
}

static const struct flag *find_flag(const char *name, size_t length) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(flags); i++)
        if (strlen(flags[i].name) == length && strncmp(flags[i].name, name, length) == 0)
            return &flags[i];
    return NULL;
}

/* One or two dashes; --name=value or --name value; a bare boolean is true. */
static enum op_options_outcome read_flags(int argc, char *const *argv, struct op_options *options, struct cc_err *err) {
    for (int i = 1; i < argc; i++) {
        const char *argument = argv[i];
        if (argument[0] != '-' || argument[1] == '\0' || strcmp(argument, "--") == 0) {
            cc_err_set(err, CC_INVALID, "unexpected argument \"%s\"", argument);
            return OP_OPTIONS_USAGE;
        }
        const char *name = argument + (argument[1] == '-' ? 2 : 1);
        size_t length = strcspn(name, "=");
        const char *value = name[length] == '=' ? name + length + 1 : NULL;
        if (strcmp(name, "help") == 0 || strcmp(name, "h") == 0)
            return OP_OPTIONS_HELP;
        if (strcmp(name, "version") == 0)
            return OP_OPTIONS_VERSION;
        const struct flag *flag = find_flag(name, length);
        if (!flag) {
            cc_err_set(err, CC_INVALID, "unknown flag \"%s\"", argument);
            return OP_OPTIONS_USAGE;
        }
        if (!value && flag->kind == FLAG_BOOL)
            value = "true";
        if (!value && i + 1 < argc)
            value = argv[++i];
        if (!value) {
            cc_err_set(err, CC_INVALID, "--%s needs a value", flag->name);
            return OP_OPTIONS_USAGE;
        }
        if (set_flag(options, flag, value, err) != 0)
            return OP_OPTIONS_USAGE;
    }
    return OP_OPTIONS_RUN;
}

/* `0` turns an endpoint off. */
static const char *address_or_off(const char *address) {
    return cc_text_equal(address, "0") ? "" : address;
}

enum op_options_outcome op_options_parse(int argc, char *const *argv, op_getenv_fn get_env, void *ctx,
                                         struct cc_arena *arena, struct op_options *ret, struct cc_err *err) {
    if (!get_env)
        get_env = system_getenv;
    struct op_options options = {
        .metrics_address = ":8080",
        .health_address = ":8081",
        .leader_elect = true,
        .requires_firewall = true,
        .cocoonset_concurrency = 4,
        .hibernation_concurrency = 4,
        .namespace_cache_mib = CC_CACHE_NAMESPACE_MIB,
        .registry = cc_arena_strdup(arena, cc_text_or(get_env(ctx, "OCI_REGISTRY"), "")),
        .log_level = cc_arena_strdup(arena, cc_text_or(get_env(ctx, "OPERATOR_LOG_LEVEL"), "")),
        .log_format = cc_arena_strdup(arena, cc_text_or(get_env(ctx, "LOG_FORMAT"), "")),
    };
    struct cc_err variable = {0};
    int malformed = read_variables(get_env, ctx, arena, &options, &variable);
    /* Flags first: --help and a usage error do not depend on the environment. */
    enum op_options_outcome outcome = read_flags(argc, argv, &options, err);
    if (outcome != OP_OPTIONS_RUN)
        return outcome;
    if (malformed != 0) {
        if (err)
            *err = variable;
        return OP_OPTIONS_FATAL;
    }
    options.metrics_address = address_or_off(options.metrics_address);
    options.health_address = address_or_off(options.health_address);
    *ret = options;
    return OP_OPTIONS_RUN;
}

static int check_count(const char *flag, const char *variable, int64_t count, struct cc_err *err) {
    if (count >= 1 && count <= OP_CONCURRENCY_MAX)
        return 0;
    return cc_err_set(err, CC_INVALID, "--%s (%s) is %lld: accepted is 1..%d", flag, variable, (long long)count,
                      OP_CONCURRENCY_MAX);
}

/* -1 when it is malformed. */
static int32_t seconds_of(const char *text, const char *fallback) {
    int64_t seconds = -1;
    cc_ignore(cc_duration_parse(cc_text_or(text, fallback), &seconds), "it stays -1");
    return (int32_t)seconds;
}

static int check_text(const struct op_options *options, const struct flag *flag, struct cc_err *err) {
    if (flag->kind != FLAG_NAMESPACE && flag->kind != FLAG_DURATION)
        return 0;
    const char *text = *(const char *const *)((const char *)options + flag->offset);
    bool is_duration = flag->kind == FLAG_DURATION;
    if (is_duration ? seconds_of(text, "0s") >= 0 : cc_name_is_label_value(cc_text_or(text, "")))
        return 0;
    return cc_err_set(err, CC_INVALID, "--%s (%s) is \"%s\": must be %s", flag->name, flag->variable, text,
                      is_duration ? "a duration such as 24h, 90m or 0s, of at most ten years"
                                  : "the name of a namespace");
}

static int check_fleet(const struct op_options *options, struct cc_err *err) {
    bool approves = !cc_text_is_empty(options->approved_names), has_range = !cc_text_is_empty(options->guest_range);
    struct cc_address_range range;

    if (has_range && cc_host_range_parse(options->guest_range, &range, err) != 0)
        return cc_err_wrap(err, "--guest-range");
    if (options->guest_mtu != 0 && (options->guest_mtu < CC_HOST_MTU_MIN || options->guest_mtu > CC_HOST_MTU_MAX))
        return cc_err_set(err, CC_INVALID, "--guest-mtu must be from %d to %d", CC_HOST_MTU_MIN, CC_HOST_MTU_MAX);
    if (cc_host_ranges_parse(options->node_cidrs, &(struct cc_host_ranges){0}, err) != 0)
        return cc_err_wrap(err, "--node-cidrs is \"%s\"", options->node_cidrs);
    if (approves && !cc_text_contains(options->approved_names, "*"))
        return cc_err_set(err, CC_INVALID, "--approve-certificates is \"%s\": must have a * for the name of the host",
                          options->approved_names);
    if ((approves || has_range) && !cc_name_is_dns1123_subdomain(cc_text_or(options->node_namespace, "")))
        return cc_err_set(err, CC_INVALID, "--guest-range and --approve-certificates need --node-namespace=NAME");
    return 0;
}

int op_options_check(const struct op_options *options, struct cc_err *err) {
    int rc = check_count("cocoonset-concurrency", "COCOONSET_CONCURRENCY", options->cocoonset_concurrency, err);
    if (rc == 0)
        rc = check_count("hibernation-concurrency", "HIBERNATION_CONCURRENCY", options->hibernation_concurrency, err);
    if (rc == 0 && (options->namespace_cache_mib < 0 || options->namespace_cache_mib > CC_CACHE_NAMESPACE_MIB_MAX))
        rc = cc_err_set(err, CC_INVALID, "--namespace-cache-mib is %lld: must be from 0 to %d",
                        (long long)options->namespace_cache_mib, CC_CACHE_NAMESPACE_MIB_MAX);
    if (rc == 0 && !cc_name_is_label_value(cc_text_or(options->cluster_id, "")))
        rc = cc_err_set(err, CC_INVALID,
                        "--cluster-id (CLUSTER_ID) is \"%s\": must be at most 63 of A-Z a-z 0-9 - _ . with a letter or "
                        "digit at both ends",
                        options->cluster_id);
    for (size_t i = 0; rc == 0 && i < CC_ARRAY_LENGTH(flags); i++)
        rc = check_text(options, &flags[i], err);
    if (rc == 0 && op_options_latest_retention_s(options) > 0 && cc_text_is_empty(options->retention_namespace))
        rc = cc_err_set(err, CC_INVALID, "--latest-retention needs --retention-namespace (RETENTION_NAMESPACE)");
    if (rc == 0 && options->is_autoscaled && cc_text_is_empty(options->guard_namespace))
        rc = cc_err_set(err, CC_INVALID, "--autoscaling needs --guard-namespace (GUARD_NAMESPACE)");
    return rc != 0 ? rc : check_fleet(options, err);
}

int32_t op_options_discard_retention_s(const struct op_options *options) {
    return seconds_of(options->discard_retention, "24h");
}

int32_t op_options_latest_retention_s(const struct op_options *options) {
    return seconds_of(options->latest_retention, "0s");
}

/* kube-proxy on GKE syncs at most every 10 s. */
int64_t op_options_late_write_ms(const struct op_options *options) {
    return (int64_t)seconds_of(options->late_write_wait, "60s") * 1000;
}

int32_t op_options_endpoints_delay_s(const struct op_options *options) {
    return seconds_of(options->endpoints_delay, "15s");
}

int op_options_registry(const struct op_options *options, bool *ret_none, struct cc_err *err) {
    if (cc_text_is_empty(options->registry))
        return cc_err_set(err, CC_INVALID,
                          "OCI_REGISTRY must be set: host[:port]/path, or `none` to run without a registry");
    *ret_none = cc_text_equal(options->registry, "none");
    return 0;
}
