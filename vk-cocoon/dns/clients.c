#include "dns/clients.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/guest_network.h"
#include "obs/log.h"

/* A token bucket, kept as the time at which it is full again. */
static bool take_token(struct cc_mono *refilled, struct cc_mono now, int64_t burst, int64_t interval_ms) {
    struct cc_mono next = cc_mono_add_ms(cc_mono_is_before(*refilled, now) ? now : *refilled, interval_ms);

    if (cc_mono_diff_ms(next, now) > burst * interval_ms)
        return false;
    *refilled = next;
    return true;
}

bool vk_dns_client_may_query(struct vk_dns_client *client) {
    return take_token(&client->queries_refilled, cc_now_mono(), VK_DNS_QUERY_BURST, VK_DNS_QUERY_INTERVAL_MS);
}

static bool may_warn(struct vk_dns_client *client, uint64_t hash, struct cc_mono now) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(client->warned); i++)
        if (client->warned[i].hash == hash && cc_mono_is_before(now, client->warned[i].until))
            return false;
    if (!take_token(&client->warnings_refilled, now, VK_DNS_WARNING_BURST, VK_DNS_WARNING_INTERVAL_MS))
        return false;
    size_t slot = client->warning_count++ % CC_ARRAY_LENGTH(client->warned);
    client->warned[slot].hash = hash;
    client->warned[slot].until = cc_mono_add_ms(now, VK_DNS_WARNING_REPEAT_MS);
    return true;
}

void vk_dns_client_warn(const struct vk_dns_clients *clients, struct vk_dns_client *client, const char *reason,
                        const char *format, ...) {
    if (!client->guest.pod)
        return;
    const struct cc_object_meta *pod = &client->guest.pod->base.meta;
    va_list arguments;

    va_start(arguments, format);
    char *message cc_cleanup(cc_free_p) = cc_xvasprintf(format, arguments);
    va_end(arguments);
    if (!may_warn(client, cc_text_hash(message, 0), cc_loop_now_mono(clients->loop)))
        return;
    struct cc_event_object object = {&cc_pod_resource, pod->namespace, pod->name, pod->uid, pod->resource_version};
    cc_event_record(clients->events, &object, CC_EVENT_WARNING, reason, "%s", message);
    cc_log_info("guest egress", CC_KV("namespace", pod->namespace), CC_KV("pod", pod->name), CC_KV("detail", message));
}

/* The address has another guest, or its guest has another list. */
static void reset(const struct vk_dns_clients *clients, struct vk_dns_client *client) {
    const char *annotation = client->guest.domains;
    struct cc_err err;

    cc_arena_done(&client->arena);
    client->list = NULL;
    client->queries_refilled = client->warnings_refilled = (struct cc_mono){0};
    memset(client->warned, 0, sizeof client->warned);
    if (!annotation)
        return;
    struct cc_egress *list = CC_ARENA_NEW(&client->arena, struct cc_egress);
    /* Event EgressInvalid (Warning, Pod): The domain list of a pod, or an entry of it, cannot be parsed and so allows
     * nothing. */
    if (cc_egress_parse(annotation, &client->arena, list, &err) != 0)
        vk_dns_client_warn(clients, client, "EgressInvalid", "annotation %s: %s; the invalid part allows nothing",
                           CC_KEY_EGRESS, err.msg);
    client->list = list;
}

static void free_client(struct vk_dns_client *client) {
    cc_arena_done(&client->arena);
    free(client);
}

static void remove_departed(struct vk_dns_clients *clients) {
    struct vk_firewall_client guest;

    for (struct vk_dns_client **link = &clients->first; *link;) {
        struct vk_dns_client *client = *link;
        if (client->jobs > 0 || clients->guests.ops->find(clients->guests.ctx, client->source, &guest)) {
            link = &client->next;
        } else {
            *link = client->next;
            free_client(client);
        }
    }
}

struct vk_dns_client *vk_dns_clients_find(struct vk_dns_clients *clients, uint32_t source) {
    struct vk_firewall_client guest;
    struct vk_dns_client *client = clients->first;

    if (!clients->guests.ops->find(clients->guests.ctx, source, &guest))
        return NULL;
    while (client && client->source != source)
        client = client->next;
    bool is_current = client && client->guest.serial == guest.serial;
    if (!client) {
        remove_departed(clients);
        client = CC_NEW(struct vk_dns_client);
        client->source = source;
        client->next = clients->first;
        clients->first = client;
    }
    client->guest = guest;
    if (!is_current)
        reset(clients, client);
    return client;
}

void vk_dns_clients_done(struct vk_dns_clients *clients) {
    while (clients->first) {
        struct vk_dns_client *client = clients->first;
        clients->first = client->next;
        free_client(client);
    }
}
