/* Reads the hosts that a stream of HTTP/1 requests names, in Host headers and in absolute targets. Pure.
 *
 * Whether a request is acceptable is for its server to decide. This refuses only what could hide a host, or let the
 * server find the end of a request elsewhere. Its memory is fixed, so nothing that it does not interpret has a limit.
 */
#ifndef VK_NAMES_REQUESTS_H
#define VK_NAMES_REQUESTS_H

#include <stdint.h>

#include "names/reading.h"

#define VK_REQUEST_WORD_BYTES 320 /* for a host with its scheme and port, and any other value that is interpreted */

enum vk_request_part {
    VK_REQUEST_METHOD, /* or an empty line before it */
    VK_REQUEST_TARGET, /* until it is known whether it names a host */
    VK_REQUEST_PATH,
    VK_REQUEST_VERSION,
    VK_REQUEST_FIELD_NAME, /* of a header or a trailer; or the empty line after them */
    VK_REQUEST_FIELD_VALUE,
    VK_REQUEST_CHUNK_SIZE,
    VK_REQUEST_CHUNK_BLANKS,
    VK_REQUEST_CHUNK_EXTENSION,
    VK_REQUEST_CHUNK_QUOTED,
    VK_REQUEST_CHUNK_ESCAPED,
    VK_REQUEST_CHUNK_END, /* its data, and the line end after that */
};
enum vk_request_field { VK_FIELD_OTHER, VK_FIELD_HOST, VK_FIELD_LENGTH, VK_FIELD_ENCODING, VK_FIELD_UPGRADE };

/* Zeroed storage is at the start of a request. */
struct vk_requests {
    bool begins_websocket; /* the first request asks for it, and for no other protocol */
    uint64_t body_left;    /* of a body with a Content-Length, or of a chunk */

    /* Private. */
    enum vk_request_part part;
    enum vk_request_field field;
    bool is_after_cr, is_after_first_head;
    struct vk_request_head {
        bool is_http_11, has_host, states_length, is_chunked, offers_websocket, offers_other;
        bool is_complete; /* its chunks and trailers follow */
        uint64_t length;
    } head;
    size_t word_bytes; /* VK_REQUEST_WORD_BYTES = it has at least that many */
    char word[VK_REQUEST_WORD_BYTES + 1];
    char name[VK_NAME_BYTES];
};

/* count > 0. After a problem, it must not be called again. */
struct vk_reading vk_requests_read(struct vk_requests *requests, const uint8_t *bytes, size_t count);
/* It has read a part of a head or of a chunked body, and so does not know where the next request begins. */
bool vk_requests_is_partial(const struct vk_requests *requests);
bool vk_requests_is_in_head(const struct vk_requests *requests);

#endif
