/* Finds local snapshots and images whose deletion could lose a guest. */
#ifndef CH_PROGRAMS_ONLY_COPIES_H
#define CH_PROGRAMS_ONLY_COPIES_H

#include "system/host.h"

/* 0 if each local snapshot is a working copy of the agent, is complete in the registry (OCI_REGISTRY), or belongs to a
 * guest that runs elsewhere or was deleted. EXISTS names one that is none of these; any other error means that this is
 * unknown. */
CC_YIELDS CC_MUST_USE int ch_check_no_only_copies(const struct ch_host *host, struct cc_err *err);
/* 0 if the registry has each prepared image that the agent has put on this host, or if there is no registry. EXISTS
 * names one that it has lost, which hibernated guests may need; any other error means that this is unknown. */
CC_YIELDS CC_MUST_USE int ch_check_no_only_images(const struct ch_host *host, struct cc_err *err);

#endif
