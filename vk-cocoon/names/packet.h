/* The fields of an IPv4 packet between a guest and a server. Conntrack has joined its fragments. Pure. */
#ifndef VK_NAMES_PACKET_H
#define VK_NAMES_PACKET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* In host byte order, and without padding. */
struct vk_ends {
    uint32_t source, destination;
    uint16_t source_port, destination_port;
};

struct vk_packet {
    struct vk_ends ends;
    bool is_udp; /* then the rest is zero */
    uint8_t flags;
    uint32_t sequence, acknowledged;
    const uint8_t *data; /* borrowed */
    size_t count;
};

/* False unless the bytes are one whole packet of TCP or UDP. */
bool vk_packet_parse(const uint8_t *bytes, size_t count, struct vk_packet *ret);
struct vk_ends vk_ends_reversed(struct vk_ends ends);

#endif
