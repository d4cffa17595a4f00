/* The nftables tables cocoon_host: NAT, and the rules against forged addresses. Policies are vk-cocoon's. */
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
