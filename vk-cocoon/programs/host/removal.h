/* Takes all that the chart has put on a node off it again.
 *
 * If the last component of the root directory does not contain `cocoon`, as with `/data`, only the agent's files and
 * the snapshots that the CLI lists are deleted. While a removal is refused, the host keeps its agent and its
 * network, and accepts guests unless it is cordoned. */
#ifndef CH_REMOVAL_H
#define CH_REMOVAL_H

#include "system/host.h"

#define CH_REMOVAL_WAIT_MS 120000 /* for the agent and `cocoon-host network` to end */

/* CONFLICT while a prepared host may have a guest, or the only copy of a snapshot or an image. It changes nothing, and
 * the agent may be running. */
CC_YIELDS CC_MUST_USE int ch_removal_check(const struct ch_host *host, struct cc_err *err);
/* Changes nothing while that check fails, or the agent runs (EXISTS). It can be repeated after a crash. The data of a
 * host that the chart has not prepared is left alone. */
CC_YIELDS CC_MUST_USE int ch_remove(const struct ch_host *host, struct cc_err *err);

#endif
