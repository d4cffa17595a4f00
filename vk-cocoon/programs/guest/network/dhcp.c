#include "network/dhcp.h"

#include <netinet/ip.h>
#include <netinet/udp.h>
#include <string.h>
#include <sys/param.h>

#define SERVER_PORT 67
#define COOKIE 0x63825363
#define FIRST_RETRY_MS 500
#define DOUBLINGS_MAX 4u
#define REQUEST_ATTEMPTS 4
#define MTU_MIN 576

enum { BOOT_REQUEST = 1, BOOT_REPLY };
enum { DISCOVER = 1, OFFER, REQUEST, ACK = 5, NAK };
enum {
    PAD,
    MASK,
    ROUTER = 3,
    RESOLVERS = 6,
    MTU = 26,
    REQUESTED_IP = 50,
    LEASE_TIME,
    TYPE = 53,
    SERVER,
    PARAMETERS,
    RENEWAL_TIME = 58,
    CLIENT_ID = 61,
    END = 255,
};

struct message {
    struct udphdr udp;
    uint8_t operation, hardware_type, hardware_bytes, hops;
    uint32_t transaction;
    uint16_t seconds, flags;
    in_addr_t client_ip, your_ip, next_server, relay;
    struct ether_addr mac;
    uint8_t unused[10 + 64 + 128];
    uint32_t cookie;
};

static uint16_t checksum(const struct iphdr *header) {
    uint16_t words[sizeof *header / 2];
    uint32_t sum = 0;

    memcpy(words, header, sizeof words);
    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        sum += words[i];
    sum = (sum & 0xffff) + (sum >> 16);
    return (uint16_t)~(sum + (sum >> 16));
}

static uint8_t *put_option(uint8_t *to, uint8_t code, const void *value, uint8_t bytes) {
    *to++ = code;
    *to++ = bytes;
    return mempcpy(to, value, bytes);
}

static void build(const struct cg_dhcp *client, uint8_t *to) {
    static const uint8_t parameters[] = {MASK, ROUTER, RESOLVERS, MTU, LEASE_TIME, RENEWAL_TIME};
    uint8_t type = client->state == CG_DHCP_SELECTING ? DISCOVER : REQUEST, id[1 + ETH_ALEN] = {1};
    in_addr_t own = client->state == CG_DHCP_RENEWING ? client->lease.address.ip : 0;
    struct iphdr ip = {.version = 4,
                       .ihl = sizeof ip / 4,
                       .tot_len = htons(CG_DHCP_REQUEST_BYTES),
                       .ttl = IPDEFTTL,
                       .protocol = IPPROTO_UDP,
                       .saddr = own,
                       .daddr = INADDR_BROADCAST};
    struct message message = {.udp = {.source = htons(CG_DHCP_CLIENT_PORT),
                                      .dest = htons(SERVER_PORT),
                                      .len = htons(CG_DHCP_REQUEST_BYTES - sizeof ip)},
                              .operation = BOOT_REQUEST,
                              .hardware_type = 1,
                              .hardware_bytes = ETH_ALEN,
                              .transaction = client->transaction,
                              .client_ip = own,
                              .mac = client->mac,
                              .cookie = htonl(COOKIE)};

    ip.check = checksum(&ip);
    memcpy(id + 1, &client->mac, ETH_ALEN);
    memset(to, 0, CG_DHCP_REQUEST_BYTES);
    to = mempcpy(mempcpy(to, &ip, sizeof ip), &message, sizeof message);
    to = put_option(to, TYPE, &type, sizeof type);
    to = put_option(to, CLIENT_ID, id, sizeof id);
    to = put_option(to, PARAMETERS, parameters, sizeof parameters);
    if (client->state == CG_DHCP_REQUESTING) {
        to = put_option(to, REQUESTED_IP, &client->lease.address.ip, sizeof(in_addr_t));
        to = put_option(to, SERVER, &client->lease.server, sizeof(in_addr_t));
    }
    *to = END;
}

static void enter(struct cg_dhcp *client, enum cg_dhcp_state state, int64_t due_ms) {
    client->state = state;
    client->attempts = 0;
    client->due_ms = due_ms;
    if (state != CG_DHCP_REQUESTING)
        client->transaction++;
}

enum cg_dhcp_change cg_dhcp_send(struct cg_dhcp *client, int64_t now_ms, uint8_t ret[CG_DHCP_REQUEST_BYTES]) {
    if (client->state == CG_DHCP_BOUND)
        enter(client, CG_DHCP_RENEWING, now_ms);
    bool has_expired = client->state == CG_DHCP_RENEWING && now_ms >= client->expiry_ms;

    if (has_expired || (client->state == CG_DHCP_REQUESTING && client->attempts >= REQUEST_ATTEMPTS))
        enter(client, CG_DHCP_SELECTING, now_ms);
    client->due_ms = now_ms + (FIRST_RETRY_MS << MIN(client->attempts, DOUBLINGS_MAX));
    client->attempts++;
    if (client->state == CG_DHCP_RENEWING)
        client->due_ms = MIN(client->due_ms, client->expiry_ms);
    build(client, ret);
    return has_expired ? CG_DHCP_LOST : CG_DHCP_UNCHANGED;
}

static void read_option(uint8_t code, const uint8_t *value, size_t bytes, struct cg_lease *lease) {
    uint32_t first;

    if (code == MTU && bytes == 2 && (value[0] << 8 | value[1]) >= MTU_MIN)
        lease->mtu = value[0] << 8 | value[1];
    if (bytes < sizeof first)
        return;
    memcpy(&first, value, sizeof first);
    if (code == MASK)
        lease->address.mask = first;
    else if (code == ROUTER)
        lease->address.gateway = first;
    else if (code == SERVER)
        lease->server = first;
    else if (code == LEASE_TIME)
        lease->seconds = ntohl(first);
    else if (code == RENEWAL_TIME)
        lease->renew_seconds = ntohl(first);
    else if (code == RESOLVERS)
        memcpy(lease->resolvers, value, MIN(bytes - bytes % sizeof first, sizeof lease->resolvers));
}

/* Returns the message's type, or 0. The UDP checksum is not verified, since virtio leaves it unfinished. */
static int parse(const struct cg_dhcp *client, const uint8_t *packet, size_t bytes, struct cg_lease *ret) {
    size_t at = bytes > 0 ? (size_t)(packet[0] & 15) * 4 : 0;
    struct message message;
    int type = 0;

    if (at < sizeof(struct iphdr) || bytes < at + sizeof message)
        return 0;
    memcpy(&message, packet + at, sizeof message);
    if (message.udp.source != htons(SERVER_PORT) || message.operation != BOOT_REPLY ||
        message.cookie != htonl(COOKIE) || message.transaction != client->transaction ||
        !cg_mac_equal(&message.mac, &client->mac))
        return 0;
    *ret = (struct cg_lease){.address = {.ip = message.your_ip, .mask = INADDR_BROADCAST}};
    for (at += sizeof message; at < bytes && packet[at] != END;) {
        uint8_t code = packet[at++];

        if (code == PAD)
            continue;
        if (at == bytes || packet[at] >= bytes - at)
            return 0;
        size_t length = packet[at++];

        if (code == TYPE && length == 1)
            type = packet[at];
        read_option(code, packet + at, length, ret);
        at += length;
    }
    return type;
}

enum cg_dhcp_change cg_dhcp_receive(struct cg_dhcp *client, int64_t now_ms, const uint8_t *packet, size_t bytes) {
    struct cg_lease lease = {0};
    int type = parse(client, packet, bytes, &lease);
    bool is_renewing = client->state == CG_DHCP_RENEWING;
    bool is_awaited =
        is_renewing || (client->state == CG_DHCP_REQUESTING && (!lease.server || lease.server == client->lease.server));

    if (type == OFFER && client->state == CG_DHCP_SELECTING && lease.address.ip) {
        client->lease = lease;
        enter(client, CG_DHCP_REQUESTING, now_ms);
    } else if (type == NAK && is_awaited) {
        enter(client, CG_DHCP_SELECTING, now_ms + FIRST_RETRY_MS);
        return is_renewing ? CG_DHCP_LOST : CG_DHCP_UNCHANGED;
    } else if (type == ACK && is_awaited && lease.address.ip && lease.seconds > 0) {
        int64_t life_ms = (int64_t)lease.seconds * 1000, renew_ms = (int64_t)lease.renew_seconds * 1000;

        client->lease = lease;
        client->expiry_ms = now_ms + life_ms;
        enter(client, CG_DHCP_BOUND, now_ms + (renew_ms > 0 && renew_ms < life_ms ? renew_ms : life_ms / 2));
        return CG_DHCP_LEASED;
    }
    return CG_DHCP_UNCHANGED;
}
