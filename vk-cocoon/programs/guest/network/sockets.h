/* The connected TCP and UDP sockets, and the addresses, of all network namespaces in the guest. It needs root.
 * An IPv4 address is always held in its mapped form, ::ffff:a.b.c.d. */
#ifndef CG_NETWORK_SOCKETS_H
#define CG_NETWORK_SOCKETS_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>

#include <linux/inet_diag.h>

struct cg_flow {
    struct in6_addr local, peer;
    in_port_t local_port, peer_port;
    int protocol;
};
struct cg_socket {
    struct cg_flow flow;
    int diag; /* the netlink socket of its namespace, which the list owns */
    struct inet_diag_req_v2 handle;
};
/* A list that grows. `items` is NULL while it is empty. */
struct cg_addresses {
    struct in6_addr *items;
    size_t count;
};
struct cg_sockets {
    struct cg_socket *items; /* sorted by flow */
    size_t count;
    struct cg_addresses present; /* sorted */
    struct cg_addresses former;  /* see network/former.h */
    int *diags;                  /* one for each namespace; the first is the caller's */
    size_t namespace_count;
};

/* A namespace is found if a process is in it, or if it has a name in /run/netns. A failure is printed, and leaves an
 * incomplete list. Release *ret in either case. */
bool cg_sockets_list(struct cg_sockets *ret);
void cg_sockets_done(struct cg_sockets *sockets);
bool cg_sockets_have_flow(const struct cg_sockets *sockets, const struct cg_flow *flow);
/* Whether it is a loopback address, or that of an interface in any namespace. Former addresses do not count. */
bool cg_sockets_have_address(const struct cg_sockets *sockets, const struct in6_addr *address);
/* Calls on the socket fail with ECONNABORTED, also those that are blocked. TCP sends a reset if it has a route from its
 * address. A socket that has been closed meanwhile is no failure. A failure sets errno. */
bool cg_socket_abort(const struct cg_socket *socket);

#endif
