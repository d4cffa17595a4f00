#include "activator/options.h"

#include <arpa/inet.h>

#include "base/alloc.h"
#include "base/text.h"
#include "base/time.h"
#include "kube/watch_cache.h"
#include "policy/allowance.h"

#define CONNECTIONS_MAX 20000 /* each has a fiber */
#define HOUR_S 3600
#define FIELD(name) offsetof(struct op_activator_options, name)

static const struct flag {
    const char *name;
    enum { TEXT, NUMBER, DURATION, SWITCH, RANGES, ALLOWANCES } kind;
    size_t offset;
    int64_t min, max;
} flags[] = {
    {"--bind-address", TEXT, FIELD(bind_address), 0, 0},
    {"--metrics-bind-address", TEXT, FIELD(metrics_address), 0, 0},
    {"--health-probe-bind-address", TEXT, FIELD(health_address), 0, 0},
    {"--kubeconfig", TEXT, FIELD(kubeconfig), 0, 0},
    {"--max-connections", NUMBER, FIELD(max_connections), 1, CONNECTIONS_MAX},
    {"--max-connections-per-set", NUMBER, FIELD(max_connections_per_set), 1, CONNECTIONS_MAX},
    {"--buffer-bytes", NUMBER, FIELD(buffer_bytes), 4096, INT64_C(16) << 20},
    {"--namespace-cache-mib", NUMBER, FIELD(namespace_cache_mib), 0, CC_CACHE_NAMESPACE_MIB_MAX},
    {"--hold-timeout", DURATION, FIELD(hold_timeout_s), 1, HOUR_S},
    {"--shutdown-delay", DURATION, FIELD(shutdown_delay_s), 0, HOUR_S},
    {"--drain-timeout", DURATION, FIELD(drain_timeout_s), 0, HOUR_S},
    {"--enforce-network-policy", SWITCH, FIELD(enforces_policies), 0, 0},
    {"--guest-cidrs", RANGES, FIELD(guest_ranges), 0, 0},
    {"--guest-allow", ALLOWANCES, FIELD(guest_allow), 0, 0},
};

const char *op_activator_usage(void) {
    return "usage: cocoon-operator activator [flags]\n"
           "Holds connections to the Services of suspended CocoonSets, and wakes the idle ones.\n"
           "  --bind-address IP                    of the holding ports (default 0.0.0.0)\n"
           "  --max-connections N                  held or relayed at once (default 2048)\n"
           "  --max-connections-per-set N          the same for one CocoonSet (default 256)\n"
           "  --buffer-bytes N                     what the kernel buffers of a held connection (default 65536)\n"
           "  --hold-timeout DURATION              for how long a connection waits for the guest (default 2m)\n"
           "  --shutdown-delay DURATION            accepts connections so long after SIGTERM (default 5s)\n"
           "  --drain-timeout DURATION             then waits so long for the open ones (default 2m)\n"
           "  --enforce-network-policy             resets connections that NetworkPolicies or the baseline deny\n"
           "  --guest-cidrs CIDR,...               where only guests have addresses, for the baseline\n"
           "  --guest-allow ENTRY,...              the exceptions to the baseline, as in VK_GUEST_ALLOW\n"
           "  --metrics-bind-address ADDRESS       metrics endpoint, 0 = off (default :8080)\n"
           "  --health-probe-bind-address ADDRESS  /healthz and /readyz, 0 = off (default :8081)\n"
           "  --namespace-cache-mib N              for a namespace's large objects of a kind, 0 = any (default 16)\n"
           "  --kubeconfig FILE                    else KUBECONFIG, in-cluster, ~/.kube/config\n"
           "  --help\n";
}

static const struct flag *find_flag(const char *name, size_t length) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(flags); i++)
        if (strlen(flags[i].name) == length && strncmp(flags[i].name, name, length) == 0)
            return &flags[i];
    return NULL;
}

static int set_ranges(struct op_activator_options *options, const char *list, struct cc_err *err) {
    options->guest_range_count = 0;
    while (*list) {
        int length = (int)strcspn(list, ",");
        char *cidr cc_cleanup(cc_free_p) =
            cc_xasprintf("%.*s%s", length, list, memchr(list, '/', (size_t)length) ? "" : "/32");

        if (options->guest_range_count == OP_GUEST_RANGES_MAX ||
            cc_cidr_parse(cidr, &options->guest_ranges[options->guest_range_count++]) != CC_CIDR_IPV4)
            return cc_err_set(err, CC_INVALID,
                              "--guest-cidrs has \"%.*s\": must be up to %d IPv4 ranges such as 10.90.0.0/16", length,
                              list, OP_GUEST_RANGES_MAX);
        list += length + (list[length] == ',');
    }
    return 0;
}

static int set_allowances(struct op_activator_options *options, const char *list, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (cc_allowances_parse(list, &arena, &(struct cc_allowances){0}, err) != 0)
        return cc_err_wrap(err, "--guest-allow");
    options->guest_allow = list;
    return 0;
}

static int set_flag(struct op_activator_options *options, const struct flag *flag, const char *value,
                    struct cc_err *err) {
    void *member = (char *)options + flag->offset;
    int64_t number = 0;

    if (flag->kind == TEXT) {
        *(const char **)member = value;
        return 0;
    }
    if (flag->kind == RANGES)
        return set_ranges(options, value, err);
    if (flag->kind == ALLOWANCES)
        return set_allowances(options, value, err);
    if (flag->kind == SWITCH) {
        if (cc_parse_bool(value, member))
            return 0;
        return cc_err_set(err, CC_INVALID, "%s is \"%s\": must be true or false", flag->name, value);
    }
    bool is_duration = flag->kind == DURATION;
    bool is_parsed = is_duration ? cc_duration_parse(value, &number) : cc_parse_int64(value, 0, INT64_MAX, &number);
    const char *unit = is_duration ? "s" : "";
    if (!is_parsed || number < flag->min || number > flag->max)
        return cc_err_set(err, CC_INVALID, "%s is \"%s\": must be from %lld%s to %lld%s", flag->name, value,
                          (long long)flag->min, unit, (long long)flag->max, unit);
    *(int64_t *)member = number;
    return 0;
}

int op_activator_options_parse(int argc, char *const *argv, struct op_activator_options *ret, struct cc_err *err) {
    *ret = (struct op_activator_options){.bind_address = "0.0.0.0",
                                         .metrics_address = ":8080",
                                         .health_address = ":8081",
                                         .max_connections = 2048,
                                         .max_connections_per_set = 256,
                                         .buffer_bytes = 65536,
                                         .namespace_cache_mib = CC_CACHE_NAMESPACE_MIB,
                                         .hold_timeout_s = 120,
                                         .shutdown_delay_s = 5,
                                         .drain_timeout_s = 120};
    for (int i = 1; i < argc; i++) {
        const char *argument = argv[i];
        size_t length = strcspn(argument, "=");
        const struct flag *flag = find_flag(argument, length);

        ret->wants_help = cc_text_equal(argument, "--help") || cc_text_equal(argument, "-h");
        if (ret->wants_help)
            return 0;
        if (!flag)
            return cc_err_set(err, CC_INVALID, "unknown flag \"%s\"", argument);
        const char *value = argument[length] ? argument + length + 1 : flag->kind == SWITCH ? "true" : NULL;
        if (!value && i + 1 == argc)
            return cc_err_set(err, CC_INVALID, "%s needs a value", flag->name);
        int rc = set_flag(ret, flag, value ? value : argv[++i], err);
        if (rc != 0)
            return rc;
    }
    struct in_addr address;
    if (inet_pton(AF_INET, ret->bind_address, &address) != 1)
        return cc_err_set(err, CC_INVALID, "--bind-address is \"%s\": must be an IPv4 address", ret->bind_address);
    return 0;
}
