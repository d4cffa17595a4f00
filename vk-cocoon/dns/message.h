/* DNS messages, parsed by libresolv. No message is relayed as it came: only a query's name and type leave the host, so
 * that its other fields cannot carry data out. Names are in presentation format, without a final dot. No I/O. */
#ifndef VK_DNS_MESSAGE_H
#define VK_DNS_MESSAGE_H

#include <arpa/nameser.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/buf.h"

#define VK_DNS_UDP_BYTES_MAX 1232 /* also of a guest's query over TCP */
#define VK_DNS_TCP_BYTES_MAX 16384
#define VK_DNS_RECORDS_MAX 128 /* further records of a response are ignored */
#define VK_DNS_ALIASES_MAX 16

struct vk_dns_query {
    uint16_t id, type;
    const char *name;     /* lower case */
    const char *spelling; /* as the guest wrote it */
    bool wants_recursion, has_edns;
    size_t udp_bytes; /* the largest datagram that the guest accepts */
};

struct vk_dns_record {
    const char *owner;
    uint16_t type;
    uint32_t ttl_s;
    const uint8_t *data; /* without compression */
    size_t bytes;
};

struct vk_dns_response {
    int code; /* ns_rcode */
    bool is_truncated;
    /* The CNAME chain from the query's name, then the records of the query's type at its end. */
    struct vk_dns_record *records;
    size_t count;
};

/* False unless it is a standard query with one question of class IN. Results live in the arena. */
bool vk_dns_query_parse(const void *bytes, size_t count, struct cc_arena *arena, struct vk_dns_query *ret);
/* Appends a recursive query with the id, name and type. False when the name is too long. */
bool vk_dns_query_write(const struct vk_dns_query *query, struct cc_buf *into);

/* False when it is malformed, or not the response to this query. Results live in the arena. */
bool vk_dns_response_parse(const void *bytes, size_t count, const struct vk_dns_query *query, struct cc_arena *arena,
                           struct vk_dns_response *ret);
/* Removes the CNAME chain, and gives the other records the query's name and a TTL of at most ttl_s. */
void vk_dns_response_flatten(struct vk_dns_response *response, const struct vk_dns_query *query, uint32_t ttl_s);
/* into: empty, with a limit of at least NS_PACKETSZ. A response beyond that limit is written as truncated. */
void vk_dns_response_write(const struct vk_dns_query *query, const struct vk_dns_response *response,
                           struct cc_buf *into);
/* Of an A record, in host byte order. */
uint32_t vk_dns_record_address(const struct vk_dns_record *record);

#endif
