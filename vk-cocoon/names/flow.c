#include "names/flow.h"

#include <netinet/tcp.h>
#include <string.h>

#include "base/assert.h"

/* Sequence numbers wrap, and a server's window has up to 2^30 of them. With these limits, none that counts as old here
 * can be new to the server. */
#define IN_FLIGHT_MAX (1 << 28)
#define SETTLED_BODY_MAX (1 << 29)
#define OLD_MAX (1 << 30)
/* One segment of the smallest chunks adds less than four times its size. */
#define KEPT_LIMIT_BYTES (VK_FLOW_KEPT_BYTES + (size_t)4 * UINT16_MAX)
#define SWITCHING "HTTP/1.1 101"

/* Consecutive bytes of the stream. In `kept`, they end where those of the next span begin. */
struct span {
    uint32_t sequence;
    uint32_t position; /* how many bytes were kept before them; it may wrap */
};

static int32_t distance(uint32_t from, uint32_t to) {
    return (int32_t)(to - from);
}

static bool is_http(const struct vk_flow *flow) {
    return flow->port == VK_HTTP_PORT;
}

static bool has(struct vk_label label, enum vk_label_bit bit) {
    return (label.flags & VK_LABEL_FLAG(bit)) != 0;
}

static void begin(struct vk_flow *flow, uint16_t port, uint32_t sequence) {
    memset(flow, 0, sizeof *flow);
    flow->port = port;
    flow->start = flow->acknowledged = flow->next = sequence + 1;
}

void vk_flow_resume(struct vk_flow *flow, uint16_t port, struct vk_label label) {
    begin(flow, port, label.boundary - 1);
    flow->is_resumed = true;
    flow->is_accepted = is_http(flow) && has(label, VK_LABEL_SETTLED);
    flow->is_released = has(label, VK_LABEL_RELEASED);
    flow->is_refused = has(label, VK_LABEL_REFUSED);
    flow->entry = label.entry;
}

void vk_flow_done(struct vk_flow *flow) {
    cc_buf_done(&flow->kept);
    cc_buf_done(&flow->spans);
}

/* --- the bytes that the server has not acknowledged --------------------------------------------------------------- */

static size_t span_count(const struct vk_flow *flow) {
    return flow->spans.len / sizeof(struct span);
}

static struct span span_at(const struct vk_flow *flow, size_t index) {
    struct span span;

    memcpy(&span, flow->spans.data + index * sizeof span, sizeof span);
    return span;
}

/* In `kept`. The index may be span_count. */
static size_t offset_of(const struct vk_flow *flow, size_t index) {
    return index < span_count(flow) ? span_at(flow, index).position - flow->kept_position : flow->kept.len;
}

static uint32_t end_of(const struct vk_flow *flow, size_t index) {
    return span_at(flow, index).sequence + (uint32_t)(offset_of(flow, index + 1) - offset_of(flow, index));
}

/* The first span that has bytes from `sequence` on, or span_count. A guest can have thousands, so it bisects. */
static size_t find_span(const struct vk_flow *flow, uint32_t sequence) {
    size_t low = 0, high = span_count(flow);

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (distance(end_of(flow, middle), sequence) >= 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void keep(struct vk_flow *flow, uint32_t sequence, const uint8_t *bytes, size_t count) {
    struct span span = {sequence, flow->kept_position + (uint32_t)flow->kept.len};

    if (count == 0)
        return;
    if (flow->kept.limit == 0) {
        cc_buf_init(&flow->kept, KEPT_LIMIT_BYTES);
        cc_buf_init(&flow->spans, KEPT_LIMIT_BYTES);
    }
    cc_buf_append(&flow->spans, &span, sizeof span);
    cc_buf_append(&flow->kept, bytes, count);
    cc_assert(!flow->kept.overflown && !flow->spans.overflown);
}

/* It visits only the spans that the packet overlaps, so its work is bounded by the packet's own length. */
static bool equals_kept(const struct vk_flow *flow, const struct vk_packet *packet) {
    int64_t count = (int64_t)packet->count;

    for (size_t i = find_span(flow, packet->sequence); i < span_count(flow); i++) {
        int64_t start = distance(packet->sequence, span_at(flow, i).sequence), first = start > 0 ? start : 0;
        int64_t end = distance(packet->sequence, end_of(flow, i));

        if (first >= count)
            break;
        if (memcmp(packet->data + first, flow->kept.data + offset_of(flow, i) + (first - start),
                   (size_t)((end < count ? end : count) - first)) != 0)
            return false;
    }
    return true;
}

static void acknowledge(struct vk_flow *flow, uint32_t sequence) {
    /* A FIN takes one number. */
    if (sequence == flow->next + 1)
        sequence = flow->next;
    if (distance(flow->acknowledged, sequence) <= 0 || distance(sequence, flow->next) < 0)
        return;
    flow->acknowledged = sequence;
    size_t spans = find_span(flow, sequence), bytes = offset_of(flow, spans);

    if (spans == 0)
        return;
    cc_buf_consume(&flow->spans, spans * sizeof(struct span));
    cc_buf_consume(&flow->kept, bytes);
    flow->kept_position += (uint32_t)bytes;
}

/* --- the guest's segments ----------------------------------------------------------------------------------------- */

static struct vk_judgement refuse(struct vk_flow *flow, const char *unlisted_name, const char *problem) {
    flow->is_refused = true;
    return (struct vk_judgement){VK_REFUSE, unlisted_name, problem};
}

static struct vk_judgement read_new(struct vk_flow *flow, const uint8_t *bytes, size_t count,
                                    const struct cc_egress *list) {
    size_t unkept = 0;

    for (size_t at = 0; at < count;) {
        struct vk_reading reading = is_http(flow) ? vk_requests_read(&flow->requests, bytes + at, count - at)
                                                  : vk_hello_read(&flow->hello, bytes + at, count - at);
        uint32_t entry = reading.name ? vk_label_entry_for(list, reading.name, flow->port) : VK_NO_ENTRY;

        if (reading.problem)
            return refuse(flow, NULL, reading.problem);
        if (reading.name && entry == VK_NO_ENTRY)
            return refuse(flow, reading.name, NULL);
        if (reading.name)
            flow->entry = flow->entry == VK_NO_ENTRY || flow->entry == entry ? entry : VK_SEVERAL_ENTRIES;
        if (reading.is_opaque)
            keep(flow, flow->next - (uint32_t)unkept, bytes + at - unkept, unkept);
        unkept = reading.is_opaque ? 0 : unkept + reading.used;
        at += reading.used;
        flow->next += (uint32_t)reading.used;
        if (reading.ends_message)
            flow->message_end = flow->next;
    }
    keep(flow, flow->next - (uint32_t)unkept, bytes + count - unkept, unkept);
    return (struct vk_judgement){.verdict = VK_PASS};
}

/* A server may read data in a SYN at once. Clients that use TCP Fast Open repeat the SYN without it. */
static struct vk_judgement judge_syn(struct vk_flow *flow, const struct vk_packet *packet) {
    bool is_repeated = !flow->is_resumed && !flow->is_refused && flow->entry == VK_NO_ENTRY &&
                       flow->next == flow->start && packet->sequence + 1 == flow->start;

    if (packet->count > 0 || (packet->flags & (TH_ACK | TH_FIN | TH_URG)) != 0)
        return (struct vk_judgement){.verdict = VK_DROP};
    if (!is_repeated) {
        vk_flow_done(flow);
        begin(flow, flow->port, packet->sequence);
    }
    return (struct vk_judgement){.verdict = VK_PASS};
}

/* Some servers take the end of the stream for the end of a head, in which a FIN could then cut a name short. */
static struct vk_judgement judge_fin(struct vk_flow *flow, uint32_t sequence) {
    if (is_http(flow) ? vk_requests_is_in_head(&flow->requests) : vk_hello_is_partial(&flow->hello))
        return refuse(flow, NULL, NULL);
    return (struct vk_judgement){.verdict = sequence == flow->next || flow->kept.len == 0 ? VK_PASS : VK_DROP};
}

struct vk_judgement vk_flow_request(struct vk_flow *flow, const struct vk_packet *packet,
                                    const struct cc_egress *list) {
    if (packet->flags & TH_SYN)
        return judge_syn(flow, packet);
    if (flow->is_refused || flow->is_released)
        return (struct vk_judgement){.verdict = flow->is_refused ? VK_REFUSE : VK_PASS};
    if (flow->is_resumed && !flow->is_accepted)
        return refuse(flow, NULL,
                      packet->count > 0 ? "the node's agent has restarted during its check, or the guest has too many "
                                          "unfinished connections"
                                        : NULL);
    /* The server would take the urgent byte out of the stream. */
    if (packet->flags & TH_URG)
        return refuse(flow, NULL, "it has urgent data");
    int64_t old = distance(packet->sequence, flow->next);
    bool has_new = old < (int64_t)packet->count;

    if (!flow->is_accepted || old < 0 || old > OLD_MAX ||
        (has_new && (flow->kept.len + flow->spans.len >= VK_FLOW_KEPT_BYTES ||
                     distance(flow->acknowledged, flow->next) >= IN_FLIGHT_MAX)))
        return (struct vk_judgement){.verdict = VK_DROP};
    /* Not refused: a keepalive may have any byte. */
    if (!equals_kept(flow, packet))
        return (struct vk_judgement){.verdict = VK_DROP};
    struct vk_judgement judgement = has_new ? read_new(flow, packet->data + old, packet->count - (size_t)old, list)
                                            : (struct vk_judgement){.verdict = VK_PASS};

    if (judgement.verdict == VK_PASS && (packet->flags & TH_FIN))
        return judge_fin(flow, packet->sequence + (uint32_t)packet->count);
    return judgement;
}

/* --- the server's segments ---------------------------------------------------------------------------------------- */

static void note_reply(struct vk_flow *flow, const struct vk_packet *packet) {
    for (size_t at = flow->reply_start + (uint32_t)flow->reply_bytes - packet->sequence;
         at < packet->count && flow->reply_bytes < sizeof flow->reply; at++)
        flow->reply[flow->reply_bytes++] = packet->data[at];
}

/* Only the response to a connection's first request can be found without reading all responses. */
static bool asks_for_websocket(const struct vk_flow *flow) {
    return !flow->is_resumed && flow->requests.begins_websocket;
}

static bool is_beyond_names(const struct vk_flow *flow) {
    if (is_http(flow))
        return asks_for_websocket(flow) && memcmp(flow->reply, SWITCHING, strlen(SWITCHING)) == 0;
    uint32_t expected = vk_hellos_expected(flow->reply, flow->reply_bytes);

    return expected > 0 && flow->hello.count >= expected;
}

enum vk_verdict vk_flow_reply(struct vk_flow *flow, const struct vk_packet *packet) {
    if (packet->flags & TH_SYN) {
        /* Only this shows at which of the guest's SYNs the server's stream begins. */
        if (flow->is_resumed || !(packet->flags & TH_ACK) || packet->acknowledged != flow->start ||
            (flow->is_accepted && packet->sequence + 1 != flow->reply_start))
            return VK_DROP;
        flow->is_accepted = true;
        flow->reply_start = packet->sequence + 1;
    } else if (flow->is_accepted && (packet->flags & TH_ACK)) {
        acknowledge(flow, packet->acknowledged);
        note_reply(flow, packet);
        flow->is_released |= is_beyond_names(flow) && distance(flow->message_end, flow->acknowledged) >= 0;
    }
    return VK_PASS;
}

/* --- the label ---------------------------------------------------------------------------------------------------- */

static bool is_settled(const struct vk_flow *flow) {
    const struct vk_requests *requests = &flow->requests;

    return is_http(flow) && flow->is_accepted && flow->entry != VK_NO_ENTRY && flow->kept.len == 0 &&
           !vk_requests_is_partial(requests) && requests->body_left <= SETTLED_BODY_MAX &&
           !(asks_for_websocket(flow) && flow->reply_bytes < strlen(SWITCHING));
}

struct vk_label vk_flow_label(const struct vk_flow *flow) {
    struct vk_label label = {.entry = flow->entry, .flags = VK_LABEL_FLAG(VK_LABEL_WATCHED)};

    if (flow->is_refused) {
        label.flags |= VK_LABEL_FLAG(VK_LABEL_REFUSED);
    } else if (flow->is_released) {
        label.flags |= VK_LABEL_FLAG(VK_LABEL_RELEASED);
    } else if (is_settled(flow)) {
        label.flags |= VK_LABEL_FLAG(VK_LABEL_SETTLED);
        label.boundary = flow->next + (uint32_t)flow->requests.body_left;
    }
    return label;
}

bool vk_flow_is_needed(const struct vk_flow *flow) {
    return vk_flow_label(flow).flags == VK_LABEL_FLAG(VK_LABEL_WATCHED) && (flow->is_accepted || !flow->is_resumed);
}

size_t vk_flow_bytes(const struct vk_flow *flow) {
    return flow->kept.capacity + flow->spans.capacity;
}
