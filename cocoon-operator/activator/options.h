/* The flags of `cocoon-operator activator`. */
#ifndef OP_ACTIVATOR_OPTIONS_H
#define OP_ACTIVATOR_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/attributes.h"
#include "base/error.h"
#include "policy/addresses.h"

#define OP_GUEST_RANGES_MAX 64

/* Texts are borrowed from argv. */
struct op_activator_options {
    const char *bind_address;
    const char *metrics_address, *health_address;     /* "0" = off */
    const char *kubeconfig;                           /* NULL = not given */
    int64_t max_connections, max_connections_per_set; /* held or relayed */
    int64_t buffer_bytes, namespace_cache_mib;
    int64_t hold_timeout_s, shutdown_delay_s, drain_timeout_s;
    bool enforces_policies;
    struct cc_address_range guest_ranges[OP_GUEST_RANGES_MAX];
    size_t guest_range_count;
    const char *guest_allow; /* cc_allowances_parse accepts it */
    bool wants_help;
};

/* argv[0] is the subcommand. INVALID names the flag and what it accepts. */
CC_MUST_USE int op_activator_options_parse(int argc, char *const *argv, struct op_activator_options *ret,
                                           struct cc_err *err);
/* With a final line end. */
const char *op_activator_usage(void);

#endif
