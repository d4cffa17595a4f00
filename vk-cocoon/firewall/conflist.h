/* Whether a network of the host puts its guests on a bridge. */
#ifndef VK_FIREWALL_CONFLIST_H
#define VK_FIREWALL_CONFLIST_H

#include "base/attributes.h"
#include "base/error.h"

#define VK_CONFLIST_BYTES_MAX 65536

/* UNSUPPORTED when the CNI configuration in that directory starts with another plugin. One that is missing or
 * unreadable is left to the CLI. network: a name, "" for the first file, or "auto". */
CC_MUST_USE int vk_conflist_check(const char *directory, const char *network, struct cc_err *err);

#endif
