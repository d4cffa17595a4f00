/* IP addresses in one form: a.b.c.d is ::ffff:a.b.c.d, so that no spelling escapes a comparison. */
#ifndef VK_NETWORK_IP_ADDRESS_H
#define VK_NETWORK_IP_ADDRESS_H

#include <netinet/in.h>
#include <stdbool.h>

#include "base/error.h"

/* As inet_pton: no zone, and no octal, hexadecimal or shortened IPv4. */
bool vk_ip_parse(const char *text, struct in6_addr *ret);
/* The form that a pod's status has. Returns `into`. */
const char *vk_ip_format(const struct in6_addr *address, char into[INET6_ADDRSTRLEN]);
/* range: an address or a CIDR. False when either string is malformed. */
bool vk_ip_is_in(const char *range, const char *ip);
/* Whether an interface of this network namespace has the address now. An error means that this is unknown. */
CC_MUST_USE int vk_ip_is_local(const char *ip, bool *ret, struct cc_err *err);

#endif
