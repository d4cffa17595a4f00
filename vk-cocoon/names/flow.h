/* Decides on each segment of one connection from a guest to port 80 or 443. Pure.
 *
 * A segment passes only if every byte of it has been read in order, or cannot matter. A guest can make a segment get
 * lost behind its host, so what has been read is kept, and compared with retransmissions, until the server has
 * acknowledged it. Whichever copies arrive, the server thus reads the stream that was checked. */
#ifndef VK_NAMES_FLOW_H
#define VK_NAMES_FLOW_H

#include "base/buf.h"
#include "names/hello.h"
#include "names/label.h"
#include "names/packet.h"
#include "names/requests.h"

/* With this much of heads and hellos unacknowledged, new data waits. */
#define VK_FLOW_KEPT_BYTES 65536
#define VK_FLOW_REPLY_BYTES 64

struct vk_flow {
    /* Private. */
    uint16_t port;
    bool is_accepted, is_resumed, is_released, is_refused;
    uint32_t entry;
    uint32_t start, acknowledged, next, message_end; /* the guest's sequence numbers */
    uint32_t reply_start;                            /* the server's */
    uint8_t reply[VK_FLOW_REPLY_BYTES];
    size_t reply_bytes;
    struct cc_buf kept, spans; /* unacknowledged bytes, and where in the stream they belong, in ascending order */
    uint32_t kept_position;    /* that of the first span */
    union {
        struct vk_hello hello;
        struct vk_requests requests;
    };
};

enum vk_verdict {
    VK_PASS,
    VK_DROP, /* an honest sender tries again */
    VK_REFUSE,
};
struct vk_judgement {
    enum vk_verdict verdict;
    /* With VK_REFUSE, at most one of these. */
    const char *unlisted_name; /* borrowed from the flow */
    const char *problem;       /* a literal */
};

/* From the connection's label. If that says too little, the guest's next segment is refused unless it is a SYN. End it
 * with vk_flow_done. port: 80 or 443. */
void vk_flow_resume(struct vk_flow *flow, uint16_t port, struct vk_label label);
void vk_flow_done(struct vk_flow *flow);

/* Any segment of the guest but a reset. A SYN that is no retransmission begins the flow anew. */
struct vk_judgement vk_flow_request(struct vk_flow *flow, const struct vk_packet *packet, const struct cc_egress *list);
/* Likewise, of the server. It never refuses. */
enum vk_verdict vk_flow_reply(struct vk_flow *flow, const struct vk_packet *packet);

/* The connection must have this label before the last segment goes on. */
struct vk_label vk_flow_label(const struct vk_flow *flow);
/* False when vk_flow_resume would restore all that matters from the label. */
bool vk_flow_is_needed(const struct vk_flow *flow);
/* Of the memory that it has allocated. */
size_t vk_flow_bytes(const struct vk_flow *flow);

#endif
