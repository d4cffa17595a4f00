/* What the forwarder keeps for each guest: its parsed domain list and its rate limits. */
#ifndef VK_DNS_CLIENTS_H
#define VK_DNS_CLIENTS_H

#include "dns/guests.h"
#include "kube/event_recorder.h"
#include "meta/egress.h"

#define VK_DNS_QUERY_BURST 500
#define VK_DNS_QUERY_INTERVAL_MS 10
#define VK_DNS_WARNING_BURST 9 /* the recorder would combine the tenth with the others */
#define VK_DNS_WARNING_INTERVAL_MS 60000
#define VK_DNS_WARNING_REPEAT_MS 600000 /* for the same message */

struct vk_dns_client {
    uint32_t source;
    struct vk_firewall_client guest; /* this and the list are valid until the next yield */
    const struct cc_egress *list;    /* NULL = it has none */
    size_t jobs;                     /* the client is not freed while it has any */
    bool is_refreshing;
    size_t refreshed; /* entries of the list */

    /* Private. */
    struct cc_arena arena;
    struct cc_mono queries_refilled, warnings_refilled;
    struct {
        uint64_t hash;
        struct cc_mono until;
    } warned[2 * VK_DNS_WARNING_BURST];
    size_t warning_count;
    struct vk_dns_client *next;
};

struct vk_dns_clients {
    struct cc_loop *loop;
    struct vk_dns_guests guests;
    struct cc_event_recorder *events;
    struct vk_dns_client *first;
};

/* Brings the client up to date. NULL when no guest has that address. */
struct vk_dns_client *vk_dns_clients_find(struct vk_dns_clients *clients, uint32_t source);
void vk_dns_clients_done(struct vk_dns_clients *clients);

/* Counts a query; false when the guest is over its rate. */
bool vk_dns_client_may_query(struct vk_dns_client *client);
/* A Warning on the guest's pod and a line in the log, within the limits above. Nothing without a pod. */
void vk_dns_client_warn(const struct vk_dns_clients *clients, struct vk_dns_client *client, const char *reason,
                        const char *format, ...) CC_PRINTF(4, 5);

#endif
