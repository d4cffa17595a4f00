/* The CNI configuration of the host's guests, and the state of the network for vk-cocoon and the pod's probe. */
#ifndef CH_NETWORK_CONFLIST_H
#define CH_NETWORK_CONFLIST_H

#include "network/plan.h"
#include "system/host.h"

/* While the host has guests, puts its installed subnet and MTU into the plan. *ret_kept then says why, if they differ
 * from the planned ones; otherwise it is not written. EXISTS if that subnet is outside the guests' range. */
CC_YIELDS CC_MUST_USE int ch_conflist_keep(const struct ch_host *host, struct ch_plan *plan, struct cc_err *ret_kept,
                                           struct cc_err *err);
/* Removes a configuration with another subnet or MTU, and its bridge. EXISTS instead while the host has guests. */
CC_YIELDS CC_MUST_USE int ch_conflist_retire(const struct ch_host *host, struct ch_plan *plan, struct cc_err *err);
/* Call it last: vk-cocoon starts when the file appears. Does nothing without a subnet. */
CC_MUST_USE int ch_conflist_write(const struct ch_host *host, struct ch_plan *plan, struct cc_err *err);

/* problem: NULL when the network is set up. */
CC_MUST_USE int ch_status_write(const struct ch_host *host, const char *problem, struct cc_err *err);
/* UNAVAILABLE with the problem, also if no status has been written yet. */
CC_MUST_USE int ch_status_read(const struct ch_host *host, struct cc_err *err);

#endif
