#include "names/packet.h"

#include <netinet/ip.h>
#include <netinet/tcp.h>
#include <netinet/udp.h>
#include <string.h>

#define WORD_BYTES ((size_t)4)

bool vk_packet_parse(const uint8_t *bytes, size_t count, struct vk_packet *ret) {
    struct iphdr ip;
    struct tcphdr tcp = {0};

    if (count < sizeof ip)
        return false;
    memcpy(&ip, bytes, sizeof ip);
    bool is_udp = ip.protocol == IPPROTO_UDP;
    size_t at = ip.ihl * WORD_BYTES, least = is_udp ? sizeof(struct udphdr) : sizeof tcp;

    if (ip.version != IPVERSION || (!is_udp && ip.protocol != IPPROTO_TCP) || ntohs(ip.tot_len) != count ||
        (ntohs(ip.frag_off) & (IP_MF | IP_OFFMASK)) != 0 || at < sizeof ip || at + least > count)
        return false;
    memcpy(&tcp, bytes + at, least); /* both begin with the ports */
    *ret = (struct vk_packet){.ends = {ntohl(ip.saddr), ntohl(ip.daddr), ntohs(tcp.th_sport), ntohs(tcp.th_dport)},
                              .is_udp = is_udp};
    if (is_udp)
        return true;
    size_t header_bytes = tcp.th_off * WORD_BYTES;

    if (header_bytes < sizeof tcp || at + header_bytes > count)
        return false;
    ret->flags = tcp.th_flags;
    ret->sequence = ntohl(tcp.th_seq);
    ret->acknowledged = ntohl(tcp.th_ack);
    ret->data = bytes + at + header_bytes;
    ret->count = count - at - header_bytes;
    return true;
}

struct vk_ends vk_ends_reversed(struct vk_ends ends) {
    return (struct vk_ends){ends.destination, ends.source, ends.destination_port, ends.source_port};
}
