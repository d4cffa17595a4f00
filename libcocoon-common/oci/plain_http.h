/* Finds the registries that release 0.7.0 reached by falling back from HTTPS, for the check before an upgrade. */
#ifndef CC_OCI_PLAIN_HTTP_H
#define CC_OCI_PLAIN_HTTP_H

#include <stdbool.h>

#include "aio/fiber.h"

#define CC_PLAIN_HTTP_PING_MS 2500 /* for each of the two schemes */

/* host: host[:port]. True if it is a private address at which a registry responds in plain HTTP, and not in HTTPS. Any
 * other host gets no request. It sends no login, and takes proxies and CAs from the process's environment. */
CC_YIELDS bool cc_registry_needs_plain_http(const char *host);

#endif
