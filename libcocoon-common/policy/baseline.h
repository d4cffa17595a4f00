/* Makes the baseline of a guest from an inventory. For compile.c. Pure.
 *
 * The private ranges are 10/8, 100.64/10, 172.16/12, 192.168/16, 192.0.0/24, 198.18/15, all from 224.0.0.0,
 * `hosts.nodeCIDRs` and `hosts.podCIDRs`. Port 53 is open on hosts, metadata addresses, the pods of `kube-system`,
 * and the servers in `COCOON_DNS` and `dnsUpstreams`. */
#ifndef CC_POLICY_BASELINE_H
#define CC_POLICY_BASELINE_H

#include "policy/allowance.h"
#include "policy/inventory.h"

/* The addresses of each namespace's pods, so that its guests share one set. Zeroed storage is an empty cache. */
struct cc_baseline_cache {
    struct cc_cached_namespace *namespaces;
};
/* False when it was not cached. */
bool cc_baseline_cache_forget(struct cc_baseline_cache *cache, const char *namespace);
void cc_baseline_cache_done(struct cc_baseline_cache *cache);

/* All borrowed. */
struct cc_baseline_inputs {
    const struct cc_inventory *inventory;
    const struct cc_allowances *allowed;
    const struct cc_addresses *activators;
    const struct cc_peer *served; /* the set whose Service leads to the guest, or NULL */
};
/* The caller calls cc_baseline_done. */
void cc_baseline_compile(struct cc_baseline_cache *cache, const struct cc_baseline_inputs *inputs,
                         const struct cc_peer *guest, struct cc_baseline *ret);

#endif
