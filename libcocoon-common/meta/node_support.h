/* Which agents this release works with. Pure. */
#ifndef CC_META_NODE_SUPPORT_H
#define CC_META_NODE_SUPPORT_H

#include "api/node.h"

#define CC_OLDEST_AGENT "0.7.0"

/* Whether the agent of a virtual Node is vk-cocoon CC_OLDEST_AGENT or later. The Go agent is unsupported whatever
 * version it reports, and so is NULL. A build of vk-cocoon from a tag that is no version, such as "prod", counts as
 * supported, because no upgrade could ever start from it otherwise. Readiness plays no part. */
bool cc_node_is_supported(const struct cc_node *node);

#endif
