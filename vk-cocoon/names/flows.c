#include "names/flows.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <uthash.h>

#include "base/alloc.h"

/* The table's order is that of the last use. */
struct vk_tracked_flow {
    UT_hash_handle hh;
    struct vk_ends ends;
    struct vk_label stored;
    size_t bytes;
    struct vk_flow flow;
};

static void take_out(struct vk_flows *flows, struct vk_tracked_flow *tracked) {
    /* NOLINTNEXTLINE(clang-analyzer-*): the analyzer cannot follow the links of uthash */
    HASH_DEL(flows->table, tracked);
    flows->bytes -= tracked->bytes;
}

static void free_flow(struct vk_tracked_flow *tracked) {
    vk_flow_done(&tracked->flow);
    free(tracked);
}

static void shrink(struct vk_flows *flows, size_t bytes) {
    while (flows->table && flows->bytes > bytes) {
        struct vk_tracked_flow *oldest = flows->table;

        take_out(flows, oldest); /* NOLINT(clang-analyzer-unix.Malloc): HASH_DEL has moved the table's head on */
        free_flow(oldest);
    }
}

static void put_back(struct vk_flows *flows, struct vk_tracked_flow *tracked) {
    tracked->bytes = sizeof *tracked + vk_flow_bytes(&tracked->flow);
    shrink(flows, VK_FLOWS_BYTES_MAX - tracked->bytes);
    flows->bytes += tracked->bytes;
    HASH_ADD(hh, flows->table, ends, sizeof tracked->ends, tracked);
}

/* Not in the table. NULL if the connection is no longer tracked. */
static struct vk_tracked_flow *take_flow(struct vk_flows *flows, struct vk_ends ends, bool is_opening) {
    struct vk_tracked_flow *tracked = NULL;
    struct vk_label label = {0};

    HASH_FIND(hh, flows->table, &ends, sizeof ends, tracked);
    if (tracked) {
        take_out(flows, tracked);
        return tracked;
    }
    if (!is_opening && flows->store.read_label(flows->store.ctx, ends, &label) != 0)
        return NULL;
    tracked = CC_NEW(struct vk_tracked_flow);
    tracked->ends = ends;
    vk_flow_resume(&tracked->flow, ends.destination_port, label);
    tracked->stored = vk_flow_label(&tracked->flow);
    return tracked;
}

/* A SYN may reuse the entry of a released connection. A new entry is stored only after its SYN has passed. */
static bool store_label(const struct vk_flows *flows, struct vk_tracked_flow *tracked, bool is_opening) {
    struct vk_label label = vk_flow_label(&tracked->flow);

    if (!is_opening && memcmp(&label, &tracked->stored, sizeof label) == 0)
        return true;
    int rc = flows->store.write_label(flows->store.ctx, tracked->ends, label);

    tracked->stored = label;
    return rc == 0 || (is_opening && rc == CC_NOT_FOUND);
}

static void describe(struct vk_ends ends, struct vk_judgement judgement, char ret[VK_DENIAL_BYTES]) {
    uint16_t port = ends.destination_port;
    char server[INET_ADDRSTRLEN];

    if (judgement.problem)
        inet_ntop(AF_INET, &(uint32_t){htonl(ends.destination)}, server, sizeof server);
    if (judgement.unlisted_name)
        snprintf(ret, VK_DENIAL_BYTES,
                 "denied a connection to \"%s\": spec.egress.domains does not list it with port %u",
                 judgement.unlisted_name, port);
    else if (judgement.problem)
        snprintf(ret, VK_DENIAL_BYTES,
                 "denied a connection to port %u of %s, which cannot be checked against spec.egress.domains: %s", port,
                 server, judgement.problem);
}

enum vk_verdict vk_flows_judge(struct vk_flows *flows, const struct vk_packet *packet, bool is_from_guest,
                               const struct cc_egress *list, char ret_denial[VK_DENIAL_BYTES]) {
    struct vk_ends ends = is_from_guest ? packet->ends : vk_ends_reversed(packet->ends);
    bool is_syn = is_from_guest && (packet->flags & TH_SYN);

    ret_denial[0] = '\0';
    if (packet->is_udp) {
        describe(ends, (struct vk_judgement){.problem = "it uses UDP, as HTTP/3 does"}, ret_denial);
        return VK_REFUSE;
    }
    struct vk_tracked_flow *tracked = take_flow(flows, ends, is_syn);

    if (!tracked)
        return VK_DROP;
    struct vk_judgement judgement = is_from_guest
                                        ? vk_flow_request(&tracked->flow, packet, list)
                                        : (struct vk_judgement){.verdict = vk_flow_reply(&tracked->flow, packet)};
    bool is_stored = store_label(flows, tracked, is_syn && judgement.verdict == VK_PASS);

    describe(ends, judgement, ret_denial);
    /* A flow that is ahead of its label has read bytes that did not pass. */
    if (is_stored && vk_flow_is_needed(&tracked->flow))
        put_back(flows, tracked);
    else
        free_flow(tracked);
    return is_stored ? judgement.verdict : VK_DROP;
}

void vk_flows_done(struct vk_flows *flows) {
    shrink(flows, 0);
}
