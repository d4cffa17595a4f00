/* The registries that the cocoon CLI would reach by falling back from HTTPS. */
#ifndef CC_OCI_PLAIN_HTTP_H
#define CC_OCI_PLAIN_HTTP_H

#include <stdbool.h>

#include "aio/fiber.h"

#define CC_PLAIN_HTTP_PING_MS 2500 /* for each of the two schemes */

/* host: host[:port] in lower case. Whether it is a private address or ends in .local, where the CLI falls back. Pure.
 */
bool cc_registry_invites_fallback(const char *host);
/* host: host[:port]. True if it is a private address at which a registry responds in plain HTTP, and not in HTTPS. Any
 * other host gets no request. It sends no login, and takes proxies and CAs from the process's environment. */
CC_YIELDS bool cc_registry_needs_plain_http(const char *host);

#endif
