/* The node's present devices, routes and rules, as `ip` reports them. */
#ifndef CH_NETWORK_SURVEY_H
#define CH_NETWORK_SURVEY_H

#include "network/plan.h"

/* Zeroed storage is an empty survey. */
struct ch_survey {
    struct cc_arena arena;
    struct cc_strlist uplinks;  /* the devices with the node's address or a default route */
    bool has_tunnel, has_rules; /* as the plan wants them */
    json_t *routes;             /* through the tunnel, in the form of the plan */
};

/* Replaces *survey. INVALID, with the remedy, if the plan does not fit the node: no device has its address, the MTU is
 * too large, or the guests' range is in use before our rules are there. */
CC_YIELDS CC_MUST_USE int ch_survey_take(struct ch_survey *survey, struct ch_plan *plan, struct cc_err *err);
void ch_survey_done(struct ch_survey *survey);

#endif
