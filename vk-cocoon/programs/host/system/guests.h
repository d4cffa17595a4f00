/* What the host holds of guests, from the layout of the CLI's root directory. It needs no CLI, and does not yield. */
#ifndef CH_SYSTEM_GUESTS_H
#define CH_SYSTEM_GUESTS_H

#include "system/host.h"

/* EXISTS, naming its directory, if a VM is there, running or not. Any other error means that this is unknown. */
CC_MUST_USE int ch_check_no_vms(const struct ch_host *host, struct cc_err *err);
/* The same for local snapshots. */
CC_MUST_USE int ch_check_no_snapshots(const struct ch_host *host, struct cc_err *err);

#endif
