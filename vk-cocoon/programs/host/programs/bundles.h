/* The bundles of QEMU on a host: CH_BUNDLES/DIGEST for each, and the link CH_BUNDLES/current for new processes.
 *
 * A bundle is the root directory of the QEMUs that started from it, and their guests cannot be saved once it is
 * deleted. cocoon-qemu holds a shared flock on the bundle's file `id` while any process runs there. A directory has a
 * digest as its name only while it is complete, so each function can be repeated after a crash. */
#ifndef CH_PROGRAMS_BUNDLES_H
#define CH_PROGRAMS_BUNDLES_H

#include "system/host.h"

#define CH_BUNDLE_COLLECT_MS 15000
#define CH_BUNDLE_LOCK_MS 120000 /* for another cocoon-host to finish its change */

/* Adds the image's bundle, makes it the current one if its QEMU runs on this host, and removes the unused ones. */
CC_YIELDS CC_MUST_USE int ch_bundles_install(const struct ch_host *host, struct cc_err *err);
/* Removes the unused bundles of a `const struct ch_host` every CH_BUNDLE_COLLECT_MS, until the fiber is cancelled. */
CC_YIELDS void ch_bundles_collect_loop(void *host);

#endif
