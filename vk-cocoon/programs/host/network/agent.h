/* `cocoon-host network`: keeps a node's network as network/plan.h describes it. Traffic goes on while it is down. */
#ifndef CH_NETWORK_AGENT_H
#define CH_NETWORK_AGENT_H

#include "system/host.h"

#define CH_REPAIR_MS 15000 /* between two comparisons with the kernel, which undo other programs' changes */

/* Until the fiber is cancelled. Only wrong settings and a second process are errors; others go into the status. */
CC_YIELDS CC_MUST_USE int ch_network_run(const struct ch_host *host, struct cc_err *err);

#endif
