/* Decides from the headers of Ethernet frames whether a guest's connections carry data. The guest may have written any
 * byte of them, and can affect only its own idleness. Pure. */
#ifndef VK_NETWORK_FRAMES_H
#define VK_NETWORK_FRAMES_H

#include <net/ethernet.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define VK_FRAME_HEADER_BYTES 96 /* no more of a frame is needed */
#define VK_FRAME_FLOWS_MAX 32    /* unanswered UDP flows that are remembered; the oldest is replaced */

struct vk_flow {
    uint8_t peer[sizeof(struct in6_addr)];
    uint16_t guest_port, peer_port;
    bool is_outgoing, is_ipv6;
};

/* The guest's ports that this host probes; 0 = none. */
struct vk_probed_ports {
    int liveness, readiness; /* probePort, and that of the readinessProbe */
    bool has_request;        /* the frames may include a request of the latter */
};

/* For one NIC and one sample. The caller sets the first three fields and zeroes the rest. */
struct vk_frames {
    struct ether_addr mac;
    struct vk_probed_ports probed;
    bool (*is_host)(struct in_addr address);
    struct vk_flow flows[VK_FRAME_FLOWS_MAX];
    size_t flows_seen;
};

/* True for a TCP segment with data, and for a UDP datagram that answers an earlier one. Not for keepalives, the
 * host's probes and their responses, multicast, link-local peers, or the guest's requests for names, addresses and the
 * time. */
bool vk_frame_carries_data(struct vk_frames *frames, const uint8_t *bytes, size_t count);

#endif
