/* The nftables tables cocoon_host: NAT, and the rules against forged addresses. Policies are vk-cocoon's.
 *
 * Guests and ordinary pods cannot forge the tunnel's packets, because nodes drop such packets from them, and accept
 * only those with a key from the Secret. Whether ordinary pods of one node can use each other's addresses depends on
 * the pod network. Traffic continues while `cocoon-network` is down, except for new pods. That DaemonSet undoes
 * other programs' changes every 15 s. After a flush of nftables, the tunnel is closed until then, and a pod with
 * `NET_RAW` on a VM host can forge addresses towards that host's guests. The tunnel uses the packet mark 0x20. */
#ifndef CH_NETWORK_FILTER_H
#define CH_NETWORK_FILTER_H

#include "network/survey.h"

/* False also when nft fails. */
CC_YIELDS bool ch_filter_is_installed(void);
/* One transaction, after the tunnel has been created. *installed is the script of the last call, which is not repeated,
 * or NULL; the caller frees it. */
CC_YIELDS CC_MUST_USE int ch_filter_install(struct ch_plan *plan, const struct ch_survey *survey, char **installed,
                                            struct cc_err *err);
/* with_agents: also the tables that vk-cocoon has left. Missing tables are fine. */
CC_YIELDS CC_MUST_USE int ch_filter_remove(bool with_agents, struct cc_err *err);

#endif
