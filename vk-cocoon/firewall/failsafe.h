/* Drops the guests' traffic while the main tables are missing, as after another program's `nft flush ruleset`.
 *
 * Since Linux 5.12 a table can belong to a netlink socket: a flush skips it, no other socket can change it, and it ends
 * with its socket. The main tables cannot, since they must outlive the agent. So they stamp the
 * guests' packets, and two small tables of that kind drop those without a stamp. Nothing yields. */
#ifndef VK_FIREWALL_FAILSAFE_H
#define VK_FIREWALL_FAILSAFE_H

#include "firewall/model.h"

/* Zeroed storage has no tables. */
struct vk_failsafe {
    int fd;       /* owns the tables; valid if is_open */
    bool is_open; /* the last update has installed the tables */
    bool has_warned;
    struct cc_buf installed; /* the last transaction */
};

/* Whether the kernel lets this process own a table; a refusal is logged. Leaves no table behind. */
bool vk_failsafe_is_supported(void);
/* Call it when the main tables match the model. A failure is logged once and removes the tables, because outdated ones
 * would drop allowed traffic. The next call tries again. */
void vk_failsafe_update(struct vk_failsafe *failsafe, const struct vk_model *model);
/* Removes the tables. */
void vk_failsafe_done(struct vk_failsafe *failsafe);

#endif
