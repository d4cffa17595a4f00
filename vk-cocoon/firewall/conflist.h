/* Whether a network of the host puts its guests on a bridge. */
#ifndef VK_FIREWALL_CONFLIST_H
#define VK_FIREWALL_CONFLIST_H

#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"
#include "base/strmap.h"

#define VK_CONFLIST_BYTES_MAX 65536

/* UNSUPPORTED when the CNI configuration in that directory starts with another plugin. One that is missing or
 * unreadable is left to the CLI. network: a name, "" for the first file, or "auto". */
CC_MUST_USE int vk_conflist_check(const char *directory, const char *network, struct cc_err *err);
/* A snapshot may name any network of the host. If one is no bridge, this is the name that `network` stands for, in the
 * arena; else "". */
const char *vk_conflist_for_clone(const char *directory, const char *network, struct cc_arena *arena);

/* The bridges on which a guest may get a port. They need not exist yet. Zeroed storage has none. */
struct vk_guest_bridges {
    struct cc_arena arena;
    struct cc_strlist names; /* safe between quotes in a rule */
    bool is_all;             /* the directory lacks the default network, so guests may be on any bridge */
};
/* Replaces *bridges by those of these networks, and of every network of the plugin `bridge`, which a snapshot may name.
 * The first of the networks is the default. */
void vk_conflist_find_bridges(const char *directory, const struct cc_strlist *networks,
                              struct vk_guest_bridges *bridges);

#endif
