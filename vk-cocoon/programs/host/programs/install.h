/* Copies the programs from the image to the host. */
#ifndef CH_PROGRAMS_INSTALL_H
#define CH_PROGRAMS_INSTALL_H

#include "system/host.h"

/* Each directory appears whole or not at all, so it can be repeated after a crash. An installed hypervisor stays: a
 * snapshot may not open in another version, and those in the registry are not known here. EXISTS, with nothing changed,
 * on a host whose guests or snapshots were made with other programs.
 *
 * A prepared host keeps its runtime; an image without it is NOT_FOUND. If the host already has programs, a failure to
 * replace them is only logged, and marked with CC_OLD_PROGRAMS_FILE. A host that fails cocoon-qemu's
 * `host check` is not prepared; if it already is, the failure is only logged. */
CC_YIELDS CC_MUST_USE int ch_programs_install(const struct ch_host *host, struct cc_err *err);
/* Whether the host has a runtime from the chart, which makes its data the chart's too. */
bool ch_is_prepared(const struct ch_host *host);

#endif
