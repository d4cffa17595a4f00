/* Whether a network of the host puts its guests on a bridge. */
#ifndef VK_FIREWALL_CONFLIST_H
#define VK_FIREWALL_CONFLIST_H

#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"

#define VK_CONFLIST_BYTES_MAX 65536

/* UNSUPPORTED when the CNI configuration in that directory starts with another plugin. One that is missing or
 * unreadable is left to the CLI. network: a name, "" for the first file, or "auto". */
CC_MUST_USE int vk_conflist_check(const char *directory, const char *network, struct cc_err *err);
/* A snapshot may name any network of the host. If one is no bridge, this is the name that `network` stands for, in the
 * arena; else "". */
const char *vk_conflist_for_clone(const char *directory, const char *network, struct cc_arena *arena);

#endif
