/* The administrator's settings for the guests' network. Addresses are IPv4, in host byte order. */
#ifndef VK_NETWORK_GUEST_OPTIONS_H
#define VK_NETWORK_GUEST_OPTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"
#include "base/strmap.h"
#include "policy/allowance.h"

#define VK_GUEST_DESTINATIONS_MAX 64 /* in one variable */
#define VK_CREDENTIAL_HEADERS_MAX 16

enum vk_guest_network_mode { VK_GUEST_NETWORK_OFF, VK_GUEST_NETWORK_AUDIT, VK_GUEST_NETWORK_ENFORCE };

struct vk_destination {
    uint32_t first, last; /* inclusive */
    uint16_t port;        /* of a server */
};
struct vk_destinations {
    struct vk_destination *items;
    size_t count;
};

struct vk_guest_network_options {
    enum vk_guest_network_mode mode; /* VK_GUEST_NETWORK; Enforce by default */
    /* VK_GUEST_CIDRS: where the guests of all hosts have their addresses; not empty with Enforce. No ports. */
    struct vk_destinations guest_ranges;
    /* VK_GUEST_NODE_CIDRS and VK_GUEST_POD_CIDRS: the cluster's addresses, which count as private. No ports. */
    struct vk_destinations node_ranges, pod_ranges;
    /* The clouds' metadata addresses, and those of VK_GUEST_METADATA_CIDRS. No ports. */
    struct vk_destinations metadata;
    /* VK_GUEST_ALLOW, and port 53 of the guests' name servers. They open neither the agents' ports nor a policy. */
    struct cc_allowances allowed;
    /* DNS servers are single addresses, and their port is 53 unless given. */
    struct vk_destinations dns_upstreams; /* VK_GUEST_DNS_UPSTREAMS; see dns/servers.h for the defaults */
    struct vk_destinations cluster_dns;   /* VK_GUEST_CLUSTER_DNS; empty = that of the agent's pod */
    uint16_t dns_port;                    /* VK_GUEST_DNS_PORT: where the forwarder listens */
    const char *cluster_domain;           /* VK_GUEST_CLUSTER_DOMAIN; "" = that of the agent's pod */
    const char *activator_namespace;      /* VK_ACTIVATOR_NAMESPACE; "" = there is no activator */
    const char *ca_namespace, *ca_name;   /* VK_EGRESS_CA_SECRET; NULL = guests get no credentials */
    struct cc_strlist credential_headers; /* VK_CREDENTIAL_HEADERS, in lower case */
};

/* Returns a variable's value, "" if it is not set. */
typedef const char *(*vk_variable_fn)(const void *ctx, const char *name);
/* Strings and lists live in the arena. INVALID names the variable and what it accepts. */
CC_MUST_USE int vk_guest_network_options_read(vk_variable_fn variable, const void *ctx, struct cc_arena *arena,
                                              struct vk_guest_network_options *ret, struct cc_err *err);

#endif
