/* Linux's IPv4 tables, as /proc/net prints them. Nothing here yields. */
#ifndef VK_NETWORK_KERNEL_TABLES_H
#define VK_NETWORK_KERNEL_TABLES_H

#include <stdbool.h>

/* Whether this host has resolved the address to that MAC. False also if that is unknown. */
bool vk_is_neighbor(const char *ip, const char *mac);
/* Whether the text of a /proc/net/route, which may be hostile, has a route that covers the address. Pure. */
bool vk_routes_cover(const char *routes, const char *ip);

#endif
