/* What a standby needs to respond as its agent would: the servers, and each guest's rights. The agent rewrites it in a
 * memory file before each change of the rules, and the standby reads it once the agent has ended. Both are the same
 * program, so the format may change freely. Nothing yields. */
#ifndef VK_DNS_TABLE_H
#define VK_DNS_TABLE_H

#include "dns/guests.h"
#include "dns/servers.h"

/* *ret_guests: how many it lists. IO; the file is then empty, because a standby must not serve outdated rights. */
CC_MUST_USE int vk_dns_table_write(int fd, const struct vk_dns_servers *servers, const struct vk_firewall *firewall,
                                   size_t *ret_guests, struct cc_err *err);

struct vk_dns_table;
/* NULL if the file is empty or incomplete. */
struct vk_dns_table *vk_dns_table_read(int fd);
void vk_dns_table_free(struct vk_dns_table *table); /* NULL is fine */
/* Both are borrowed from the table. Its `allow` changes the guest's set in the kernel, and blocks meanwhile. */
const struct vk_dns_servers *vk_dns_table_servers(const struct vk_dns_table *table);
struct vk_dns_guests vk_dns_table_guests(struct vk_dns_table *table);
/* False once the kernel has none of its guests' ports, or no longer has the rules that redirect their queries to that
 * port. */
bool vk_dns_table_is_in_use(const struct vk_dns_table *table, uint16_t port);

#endif
