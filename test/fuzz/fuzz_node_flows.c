/* A guest sends any segments, and decides which of those that pass reach the server. The agent may restart between
 * them. Whatever happens, the stream that the server puts together names only what is listed.
 *
 * The first byte selects the port. Each step is a byte of flags, a signed offset from the end of the last segment, a
 * length, and the data. */
#include <netinet/tcp.h>
#include <string.h>

#include "base/alloc.h"
#include "fuzz/fuzz.h"
#include "names/flows.h"

#define START 0xFFFFFFF0U /* of the guest's stream, which soon wraps */
#define STREAM_BYTES 4096
#define SERVER_HELLO "\x16\x03\x03\x00\x26\x02\x00\x00\x46\x03\x03"
#define RETRY                                                                                                          \
    "\xCF\x21\xAD\x74\xE5\x9A\x61\x11\xBE\x1D\x8C\x02\x1E\x65\xB8\x91\xC2\xA2\x11\x16\x7A\xBB\x8C\x5E\x07\x9E\x09\xE2" \
    "\xC8\xA8\x33\x9C"

enum { LOST = 1, REPLY = 2, RESTART = 4, FIN = 8, URGENT = 16, OVERWRITE = 32, RETRIES = 64 };

static struct cc_egress_domain listed = {.name = "a.example", .ports = {80, 443}, .port_count = 2};
static const struct cc_egress list = {&listed, 1};

struct world {
    struct vk_flows flows;
    struct vk_label label;
    struct vk_ends ends;
    /* The server. */
    uint8_t stream[STREAM_BYTES];
    bool has_byte[STREAM_BYTES];
    uint32_t read, sent, hellos_expected;
    struct vk_hello hello;
    struct vk_requests requests;
};

CC_NO_YIELD static int read_label(void *world, struct vk_ends ends CC_UNUSED, struct vk_label *ret) {
    *ret = ((struct world *)world)->label;
    return 0;
}

CC_NO_YIELD static int write_label(void *world, struct vk_ends ends CC_UNUSED, struct vk_label label) {
    ((struct world *)world)->label = label;
    return 0;
}

/* With the shortcuts of firewall/render_names.c. */
static bool passes(struct world *world, struct vk_packet packet, bool is_from_guest) {
    uint32_t flags = world->label.flags;
    char denial[VK_DENIAL_BYTES];

    packet.ends = is_from_guest ? world->ends : vk_ends_reversed(world->ends);
    if (flags & (VK_LABEL_FLAG(VK_LABEL_RELEASED) | (is_from_guest ? 0 : VK_LABEL_FLAG(VK_LABEL_SETTLED))))
        return true;
    return !(flags & VK_LABEL_FLAG(VK_LABEL_REFUSED)) &&
           vk_flows_judge(&world->flows, &packet, is_from_guest, &list, denial) == VK_PASS;
}

static bool is_http(const struct world *world) {
    return world->ends.destination_port == VK_HTTP_PORT;
}

static bool is_encrypted(const struct world *world) {
    return world->hellos_expected > 0 && world->hello.count >= world->hellos_expected;
}

static void receive(struct world *world, const struct vk_packet *packet, bool overwrites) {
    for (size_t i = 0; i < packet->count; i++) {
        uint32_t at = packet->sequence + (uint32_t)i - START;

        if (at < STREAM_BYTES && at >= world->read && (overwrites || !world->has_byte[at])) {
            world->stream[at] = packet->data[i];
            world->has_byte[at] = true;
        }
    }
    for (; world->read < STREAM_BYTES && world->has_byte[world->read] && !is_encrypted(world); world->read++) {
        const uint8_t *byte = &world->stream[world->read];
        struct vk_reading reading =
            is_http(world) ? vk_requests_read(&world->requests, byte, 1) : vk_hello_read(&world->hello, byte, 1);

        fuzz_require(!reading.problem && (!reading.name || fuzz_same_text(reading.name, listed.name)));
    }
    if ((packet->flags & TH_FIN) && packet->sequence + packet->count - START == world->read)
        fuzz_require(!vk_requests_is_in_head(&world->requests));
    fuzz_require(!(packet->flags & TH_URG) || is_encrypted(world));
}

static void reply(struct world *world, bool retries) {
    struct vk_packet packet = {.flags = TH_ACK, .sequence = 1 + world->sent, .acknowledged = START + world->read};

    if (world->hello.count > 0 && world->hellos_expected == 0) {
        world->hellos_expected = retries ? 2 : 1;
        packet.data = (const uint8_t *)(retries ? SERVER_HELLO RETRY : SERVER_HELLO "................................");
        packet.count = sizeof SERVER_HELLO RETRY - 1;
        world->sent += packet.count;
    }
    passes(world, packet, false);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct world *world cc_cleanup(cc_free_p) = CC_NEW(struct world);
    uint32_t end = START;

    world->flows.store = (struct vk_label_store){read_label, write_label, world};
    world->ends = (struct vk_ends){1, 2, 40000, size > 0 && data[0] % 2 ? VK_HTTP_PORT : VK_HTTPS_PORT};
    fuzz_require(passes(world, (struct vk_packet){.flags = TH_SYN, .sequence = START - 1}, true));
    fuzz_require(passes(world, (struct vk_packet){.flags = TH_SYN | TH_ACK, .acknowledged = START}, false));
    for (size_t at = 1; at + 3 <= size && at + 3 + data[at + 2] <= size; at += 3 + data[at + 2]) {
        uint8_t step = data[at];
        struct vk_packet packet = {.flags = TH_ACK | (step & FIN ? TH_FIN : 0) | (step & URGENT ? TH_URG : 0),
                                   .sequence = end + (uint32_t)(int8_t)data[at + 1],
                                   .data = data + at + 3,
                                   .count = data[at + 2]};

        end = packet.sequence + (uint32_t)packet.count;
        if (passes(world, packet, true) && !(step & LOST))
            receive(world, &packet, step & OVERWRITE);
        if (step & REPLY)
            reply(world, step & RETRIES);
        if (step & RESTART)
            vk_flows_done(&world->flows);
        fuzz_require(world->flows.bytes <= VK_FLOWS_BYTES_MAX);
    }
    vk_flows_done(&world->flows);
    return 0;
}
