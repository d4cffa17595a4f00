/* IPv4 addresses that a NIC has lost while connections within the guest still use them.
 *
 * Another machine may have such an address now, usually the source of a fork, and the guest must be able to reach it.
 * So the address is put on lo, which lets sockets send from it, but without its route in the local table. A routing
 * rule delivers packets for it locally only if they come from the other end of one of those connections.
 * Addresses and ports are in network byte order. A failure sets errno. */
#ifndef CG_NETWORK_FORMER_H
#define CG_NETWORK_FORMER_H

#include <netinet/in.h>
#include <stdbool.h>

/* The interface name under which getifaddrs lists these addresses. */
#define CG_FORMER_LABEL "lo:former"

/* Keeps `address` working for connections with `peer`. It may be repeated. */
bool cg_former_keep(in_addr_t address, in_addr_t peer);
/* Also for the responses to its UDP socket at `port`, which a server without a connection sends from no given address.
 */
bool cg_former_keep_port(in_addr_t address, in_port_t port);
/* Removes the address with all its rules. */
bool cg_former_drop(in_addr_t address);

#endif
