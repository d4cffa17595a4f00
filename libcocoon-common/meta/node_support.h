/* Which agents this release works with. Pure. */
#ifndef CC_META_NODE_SUPPORT_H
#define CC_META_NODE_SUPPORT_H

#include "api/node.h"

#define CC_OLDEST_AGENT "0.8.0"
#define CC_OLDEST_QEMU_RUNTIME "0.8.0" /* of cocoon-qemu, beside this release's agent */

/* Whether a program's version, such as "v0.7.0-gabcdef1", is that of an earlier release. A build from a tag that is no
 * version, such as "prod", is not, because no upgrade could ever start from it otherwise. */
bool cc_release_is_before(const char *version, const char *release);

/* Whether the agent of a virtual Node is vk-cocoon CC_OLDEST_AGENT or later. The Go agent is unsupported whatever
 * version it reports, and so is NULL. Readiness plays no part. */
bool cc_node_is_supported(const struct cc_node *node);

#endif
