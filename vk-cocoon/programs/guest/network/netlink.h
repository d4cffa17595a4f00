/* Requests to the kernel over netlink. Everything blocks, and a failure sets errno. */
#ifndef CG_NETWORK_NETLINK_H
#define CG_NETWORK_NETLINK_H

#include <linux/netlink.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Gets the payload of one message of a dump, which is valid only during the call. */
typedef void cg_netlink_visitor(const void *payload, size_t bytes, void *context);

/* The socket stays in the caller's present network namespace. Returns -1 after a failure. */
int cg_netlink_open(int protocol);
/* Sends a request, and waits for its result. `flags` are added to NLM_F_REQUEST and NLM_F_ACK. */
bool cg_netlink_call(int fd, uint16_t type, uint16_t flags, const void *payload, size_t bytes);
bool cg_netlink_dump(int fd, uint16_t type, const void *payload, size_t bytes, cg_netlink_visitor *visit,
                     void *context);

#endif
