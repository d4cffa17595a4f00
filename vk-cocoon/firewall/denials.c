#include "firewall/denials.h"

#include <netinet/in.h>

#include "firewall/denial_cause.h"
#include "firewall/nft.h"
#include "firewall/render.h"

enum { SOURCE_AT = 0, DESTINATION_AT = 4, PROTOCOL_AT = 8, PORT_AT = 12, KEY_BYTES = 16 };

struct reading {
    struct vk_firewall *firewall;
    enum vk_counter counter;
};

static uint64_t number_of(struct vk_flow flow) {
    return (uint64_t)flow.peer << 24 | (uint64_t)flow.protocol << 16 | flow.port;
}

static bool may_report(const struct vk_denial_history *history, struct vk_flow flow, struct cc_mono now) {
    for (size_t i = 0; i < VK_DENIALS_REMEMBERED; i++) {
        if (history->recent[i].flow == number_of(flow) && cc_mono_is_before(now, history->recent[i].until))
            return false;
    }
    return cc_mono_diff_ms(history->paid_until, now) <=
           (int64_t)(VK_DENIAL_EVENTS_BURST - 1) * VK_DENIAL_EVENT_INTERVAL_MS;
}

static void note_reported(struct vk_denial_history *history, struct vk_flow flow, struct cc_mono now) {
    history->recent[history->next].flow = number_of(flow);
    history->recent[history->next].until = cc_mono_add_ms(now, VK_DENIAL_REPEAT_MS);
    history->next = (history->next + 1) % VK_DENIALS_REMEMBERED;
    history->paid_until = cc_mono_add_ms(cc_mono_is_before(history->paid_until, now) ? now : history->paid_until,
                                         VK_DENIAL_EVENT_INTERVAL_MS);
}

static const char *port_protocol(uint8_t protocol) {
    if (protocol == CC_IP_TCP)
        return "TCP";
    if (protocol == CC_IP_UDP)
        return "UDP";
    return protocol == CC_IP_SCTP ? "SCTP" : NULL;
}

static const char *describe(struct vk_flow flow, struct cc_arena *arena) {
    const char *peer = cc_arena_printf(arena, VK_DOTTED, VK_OCTETS(flow.peer)), *name = port_protocol(flow.protocol);

    if (name && flow.direction == CC_EGRESS)
        return cc_arena_printf(arena, "%s to %s:%u", name, peer, flow.port);
    if (name)
        return cc_arena_printf(arena, "%s from %s to port %u", name, peer, flow.port);
    name = flow.protocol == IPPROTO_ICMP ? "ICMP" : cc_arena_printf(arena, "IP protocol %u", flow.protocol);
    return cc_arena_printf(arena, "%s %s %s", name, flow.direction == CC_EGRESS ? "to" : "from", peer);
}

static void report(const struct reading *reading, struct vk_firewall_guest *guest, struct vk_flow flow) {
    struct vk_denial_history *history = &guest->denials[flow.direction];
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_mono now = cc_now_mono();
    const char *cause =
        may_report(history, flow, now) ? vk_denial_cause(&reading->firewall->model, guest, flow, &arena) : NULL;

    if (!cause)
        return;
    const struct cc_object_meta *pod = &guest->pod->base.meta;
    struct cc_event_object object = {&cc_pod_resource, pod->namespace, pod->name, pod->uid, pod->resource_version};

    note_reported(history, flow, now);
    /* Event OutboundDenied, InboundDenied (Warning, Pod): The network rules denied a packet from or to the guest. Each
     * direction has at most 10 events at once, and then one a minute. */
    cc_event_record(reading->firewall->options.events, &object, CC_EVENT_WARNING,
                    flow.direction == CC_EGRESS ? "OutboundDenied" : "InboundDenied", "%s %s: %s",
                    reading->counter >= VK_AUDITED_INGRESS ? "Enforce would deny" : "denied", describe(flow, &arena),
                    cause);
}

static uint32_t part_of(struct vk_bytes key, size_t offset, size_t count) {
    return (uint32_t)vk_bytes_big_endian((struct vk_bytes){key.data + offset, count});
}

/* A flow that is older than the guest's hold on its address may be of another tenant's guest. */
static bool is_own_flow(const struct vk_firewall_guest *guest, uint32_t address, int64_t age_ms) {
    VK_EACH_BINDING (binding, guest) {
        if (binding->address == address)
            return age_ms <= cc_mono_diff_ms(cc_now_mono(), binding->addressed_at);
    }
    return false;
}

CC_NO_YIELD static void read_flow(void *ctx, const struct vk_nft_element *element) {
    const struct reading *reading = ctx;
    enum cc_direction direction = (enum cc_direction)(reading->counter % CC_DIRECTIONS);

    if (element->key.count != KEY_BYTES)
        return;
    uint32_t own = part_of(element->key, direction == CC_EGRESS ? SOURCE_AT : DESTINATION_AT, sizeof(uint32_t));
    struct vk_firewall_guest *guest = vk_model_guest_at(&reading->firewall->model, own);
    uint8_t protocol = element->key.data[PROTOCOL_AT];
    struct vk_flow flow = {
        .direction = direction,
        .peer = part_of(element->key, direction == CC_EGRESS ? DESTINATION_AT : SOURCE_AT, sizeof(uint32_t)),
        .protocol = protocol,
        .port = port_protocol(protocol) ? (uint16_t)part_of(element->key, PORT_AT, sizeof(uint16_t)) : 0,
    };

    if (guest && guest->pod && guest->policy == CC_POLICY_KNOWN &&
        is_own_flow(guest, own, VK_DENIAL_KEPT_S * INT64_C(1000) - element->remaining_ms))
        report(reading, guest, flow);
}

void vk_denials_report(struct vk_firewall *firewall) {
    enum vk_counter end = vk_model_enforces(&firewall->model) ? VK_AUDITED_INGRESS : VK_FORGED;

    for (enum vk_counter counter = 0; counter < end && firewall->model.guests; counter++)
        cc_ignore(vk_nft_read_set(firewall->nft_fd, VK_TABLE_INET, vk_denial_sets[counter], read_flow,
                                  &(struct reading){firewall, counter}, NULL),
                  "the flows stay for several readings");
}
