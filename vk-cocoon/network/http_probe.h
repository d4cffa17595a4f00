/* The request of an httpGet probe. */
#ifndef VK_NETWORK_HTTP_PROBE_H
#define VK_NETWORK_HTTP_PROBE_H

#include "meta/program.h"

/* Connects to that address only: no name is resolved, no proxy used and no redirect followed. 0 for a status from 200
 * to 399. The body is not read, and no message has any text of the response. Ends with the scope's deadline. */
CC_YIELDS CC_MUST_USE int vk_http_probe(const char *ip, const struct cc_readiness_probe *probe, struct cc_err *err);

#endif
