/* A guest's stream to port 443 or, if it begins with a letter or a line end, to port 80. Its names and its first
 * problem do not depend on how it is cut, nor on the bytes that count as opaque. Our own server, which has another
 * parser, finds the same requests as far as both accept them. The same input is also read as a packet and as a reply.
 */
#include <ctype.h>
#include <string.h>

#include "base/alloc.h"
#include "fuzz/fuzz.h"
#include "http/server_parse.h"
#include "names/hello.h"
#include "names/packet.h"
#include "names/requests.h"

/* dice: NULL gives the reader all that is left. Inverts the opaque bytes. */
static void read_stream(uint8_t *bytes, size_t count, struct fuzz_dice *dice, struct cc_buf *ret) {
    struct vk_requests requests = {0};
    struct vk_hello hello = {0};
    bool is_http = count > 0 && (isalpha(bytes[0]) || bytes[0] == '\r' || bytes[0] == '\n'), has_name = false;

    cc_buf_init(ret, SIZE_MAX / 4);
    for (size_t at = 0; at < count;) {
        size_t offered = dice ? fuzz_roll(dice, count - at < 9 ? count - at : 9) : count - at;
        struct vk_reading reading =
            is_http ? vk_requests_read(&requests, bytes + at, offered) : vk_hello_read(&hello, bytes + at, offered);

        if (reading.problem) {
            cc_buf_puts(ret, "refused");
            return;
        }
        fuzz_require(reading.used > 0 && reading.used <= offered);
        fuzz_require(!reading.name || (cc_egress_name_is_valid(reading.name) && !reading.is_opaque));
        for (size_t i = 0; reading.is_opaque && i < reading.used; i++)
            bytes[at + i] ^= UINT8_MAX;
        at += reading.used;
        if (reading.name || reading.ends_message)
            cc_buf_printf(ret, "%zu %s %d\n", at, reading.name ? reading.name : "", reading.ends_message);
        has_name |= reading.name != NULL;
        fuzz_require(!reading.ends_message || has_name);
        has_name &= !reading.ends_message;
    }
}

/* The length of the first request as the server frames it; 0 = it is refused or incomplete. */
static size_t length_for_server(const char *bytes, size_t count) {
    struct cc_http_head head cc_cleanup(cc_http_head_done) = {0};
    struct cc_buf body cc_cleanup(cc_buf_done);
    struct cc_http_chunked chunked = {0};
    struct cc_http_refusal refusal = {0};
    size_t scanned = 0, length;

    cc_buf_init(&body, count);
    if (!cc_http_head_scan(bytes, count, &scanned, &length, &refusal))
        return 0;
    cc_http_head_parse(bytes, length, &head, &refusal);
    if (refusal.status != 0 || (uint64_t)head.content_length > count - length)
        return 0;
    if (!head.is_chunked)
        return length + (size_t)head.content_length;
    length += cc_http_chunked_feed(&chunked, bytes + length, count - length, &body, &refusal);
    return chunked.state == CC_CHUNK_DONE ? length : 0;
}

static void compare_with_server(const uint8_t *bytes, size_t count) {
    struct vk_requests requests = {0};

    for (size_t at = 0, length; (length = length_for_server((const char *)bytes + at, count - at)) > 0;) {
        for (size_t end = at + length; at < end; at++) {
            if (vk_requests_read(&requests, bytes + at, 1).problem)
                return;
            fuzz_require((at + 1 == end) == (!vk_requests_is_partial(&requests) && requests.body_left == 0));
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    uint8_t *bytes cc_cleanup(cc_free_p) = memcpy(cc_xmalloc(size + 1), data, size);
    struct cc_buf whole cc_cleanup(cc_buf_done), cut cc_cleanup(cc_buf_done);
    struct fuzz_dice dice = fuzz_dice_of(data, size);
    struct vk_packet packet;

    read_stream(bytes, size, NULL, &whole);
    read_stream(bytes, size, &dice, &cut);
    fuzz_require(fuzz_same_text(whole.data, cut.data));
    compare_with_server(data, size);
    fuzz_require(vk_hellos_expected(data, size) <= 2);
    if (vk_packet_parse(data, size, &packet) && !packet.is_udp)
        fuzz_require(packet.data >= data + 40 && packet.data + packet.count == data + size);
    return 0;
}
