#include "network/frames.h"

#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <netinet/tcp.h>
#include <netinet/udp.h>
#include <string.h>

#include "base/attributes.h"

struct packet {
    struct vk_flow flow;
    int protocol;
    size_t header_bytes, total_bytes; /* as the IP header states them */
};

static bool read_ipv4(const uint8_t *bytes, size_t count, struct packet *packet) {
    struct ip header;

    if (count < sizeof header)
        return false;
    memcpy(&header, bytes, sizeof header);
    memcpy(packet->flow.peer, packet->flow.is_outgoing ? &header.ip_dst : &header.ip_src, sizeof header.ip_src);
    packet->protocol = header.ip_p;
    packet->header_bytes = (size_t)header.ip_hl * 4;
    packet->total_bytes = ntohs(header.ip_len);
    bool is_link_local = packet->flow.peer[0] == 169 && packet->flow.peer[1] == 254;

    return packet->header_bytes >= sizeof header && packet->header_bytes <= count &&
           (ntohs(header.ip_off) & IP_OFFMASK) == 0 && !is_link_local;
}

static bool read_ipv6(const uint8_t *bytes, size_t count, struct packet *packet) {
    struct ip6_hdr header;

    if (count < sizeof header)
        return false;
    memcpy(&header, bytes, sizeof header);
    const struct in6_addr *peer = packet->flow.is_outgoing ? &header.ip6_dst : &header.ip6_src;

    memcpy(packet->flow.peer, peer, sizeof *peer);
    packet->flow.is_ipv6 = true;
    packet->protocol = header.ip6_nxt;
    packet->header_bytes = sizeof header;
    packet->total_bytes = sizeof header + ntohs(header.ip6_plen);
    return !IN6_IS_ADDR_LINKLOCAL(peer);
}

static bool is_background_service(uint16_t port) {
    /* DNS, DHCP, NTP, NetBIOS, DHCPv6, DNS over TLS, SSDP, NTS, mDNS, LLMNR */
    static const uint16_t ports[] = {53, 67, 123, 137, 138, 547, 853, 1900, 4460, 5353, 5355};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(ports); i++)
        if (port == ports[i])
            return true;
    return false;
}

/* Clients may have the host's address too, and their requests count. A server such as sshd greets a TCP probe. */
static bool is_of_probe(const struct vk_frames *frames, const struct vk_flow *flow) {
    bool is_readiness = flow->guest_port == frames->probed.readiness;
    bool is_expected = flow->is_outgoing ? is_readiness || flow->guest_port == frames->probed.liveness
                                         : is_readiness && frames->probed.has_request;
    struct in_addr peer;

    memcpy(&peer, flow->peer, sizeof peer);
    return is_expected && !flow->is_ipv6 && frames->is_host(peer);
}

static bool has_tcp_data(const struct packet *packet, const uint8_t *bytes, size_t count) {
    struct tcphdr header;

    if (count < sizeof header)
        return false;
    memcpy(&header, bytes, sizeof header);
    /* A keepalive may repeat one byte, which is not pushed as a keystroke is. */
    size_t keepalive_bytes = header.psh ? 0 : 1;

    return !header.rst && packet->total_bytes > packet->header_bytes + (size_t)header.doff * 4 + keepalive_bytes;
}

static bool is_udp_response(struct vk_frames *frames, const struct vk_flow *flow) {
    for (size_t i = 0; i < frames->flows_seen && i < VK_FRAME_FLOWS_MAX; i++) {
        const struct vk_flow *known = &frames->flows[i];

        if (known->guest_port == flow->guest_port && known->peer_port == flow->peer_port &&
            memcmp(known->peer, flow->peer, sizeof flow->peer) == 0)
            return known->is_outgoing != flow->is_outgoing;
    }
    frames->flows[frames->flows_seen++ % VK_FRAME_FLOWS_MAX] = *flow;
    return false;
}

static bool carries_data(struct vk_frames *frames, struct packet *packet, const uint8_t *bytes, size_t count) {
    struct vk_flow *flow = &packet->flow;
    struct udphdr ports; /* TCP has them in the same place */

    if (count < sizeof ports)
        return false;
    memcpy(&ports, bytes, sizeof ports);
    flow->guest_port = ntohs(flow->is_outgoing ? ports.source : ports.dest);
    flow->peer_port = ntohs(flow->is_outgoing ? ports.dest : ports.source);
    if (is_background_service(flow->peer_port))
        return false;
    if (packet->protocol == IPPROTO_TCP)
        return has_tcp_data(packet, bytes, count) && !is_of_probe(frames, flow);
    return packet->protocol == IPPROTO_UDP && is_udp_response(frames, flow);
}

bool vk_frame_carries_data(struct vk_frames *frames, const uint8_t *bytes, size_t count) {
    struct ether_header header;

    if (count < sizeof header)
        return false;
    memcpy(&header, bytes, sizeof header);
    bytes += sizeof header;
    count -= sizeof header;
    struct packet packet = {.flow.is_outgoing = memcmp(header.ether_shost, &frames->mac, ETH_ALEN) == 0};
    bool is_multicast = header.ether_dhost[0] & 1;
    uint16_t type = ntohs(header.ether_type);

    /* A bridge also floods frames for other guests to this one. */
    if (is_multicast || (!packet.flow.is_outgoing && memcmp(header.ether_dhost, &frames->mac, ETH_ALEN) != 0))
        return false;
    bool is_ip = type == ETHERTYPE_IP ? read_ipv4(bytes, count, &packet)
                                      : type == ETHERTYPE_IPV6 && read_ipv6(bytes, count, &packet);

    return is_ip && carries_data(frames, &packet, bytes + packet.header_bytes, count - packet.header_bytes);
}
