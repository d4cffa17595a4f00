/* The process cocoon-dns, which responds to guests' queries while no agent does. It is this program, started with
 * VK_DNS_STANDBY_ARGUMENT. It sleeps until its agent has ended, in whatever way. It then serves the agent's last table
 * until the next agent has its own, or until the guests or their rules are gone. It writes no events and no log. */
#ifndef VK_DNS_STANDBY_H
#define VK_DNS_STANDBY_H

#include "aio/loop.h"
#include "dns/sockets.h"
#include "runtime/host_namespaces.h"

#define VK_DNS_STANDBY_ARGUMENT "--dns-standby"
#define VK_DNS_STANDBY_RETRY_MS 5000

/* All is borrowed until the standby is released. */
struct vk_dns_standby_options {
    struct cc_loop *loop;
    struct vk_dns_sockets sockets;
    int table;                                           /* the file of dns/table.h */
    const struct vk_host_namespaces_options *namespaces; /* to leave a container's cgroup; NULL = it stays in ours */
};

struct vk_dns_standby;
/* Starts the process in the background, and again whenever it ends. A failure is logged. */
struct vk_dns_standby *vk_dns_standby_new(const struct vk_dns_standby_options *options);
/* The process begins to serve, and outlives this one. NULL is fine. */
CC_YIELDS void vk_dns_standby_release(struct vk_dns_standby *standby);

/* The process's main function. words: the arguments after VK_DNS_STANDBY_ARGUMENT. Returns the exit status. */
int vk_dns_standby_main(int count, char **words);

#endif
