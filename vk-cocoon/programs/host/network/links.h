/* The bridge, the tunnel and their routes, set with `ip` and `bridge`. Each call can be repeated after an error. */
#ifndef CH_NETWORK_LINKS_H
#define CH_NETWORK_LINKS_H

#include "network/survey.h"

/* Replaces the tunnel with one that is down, so that its filter can be installed before it receives anything. */
CC_YIELDS CC_MUST_USE int ch_links_create_tunnel(struct ch_plan *plan, struct cc_err *err);
/* All but the routes through the tunnel. */
CC_YIELDS CC_MUST_USE int ch_links_set_up(struct ch_plan *plan, const struct ch_survey *survey, struct cc_err *err);
/* Changes the routes in which the survey differs from the plan, and records the result in the survey. */
CC_YIELDS CC_MUST_USE int ch_links_set_routes(struct ch_plan *plan, struct ch_survey *survey, struct cc_err *err);

/* EXISTS while a device is attached to the bridge. */
CC_YIELDS CC_MUST_USE int ch_links_check_no_ports(struct cc_err *err);
/* A missing device is fine. */
CC_YIELDS CC_MUST_USE int ch_links_delete(const char *device, struct cc_err *err);
/* Both devices, the routes and the rules. Forwarding stays on, because the node's pods need it. */
CC_YIELDS CC_MUST_USE int ch_links_remove(struct cc_err *err);

#endif
