/* Reads the hosts that a stream of HTTP/1 requests names, in Host headers and in absolute targets. Pure. */
#ifndef VK_NAMES_REQUESTS_H
#define VK_NAMES_REQUESTS_H

#include <stdint.h>

#include "http/server_parse.h"
#include "names/reading.h"

#define VK_REQUEST_HEAD_BYTES_MAX 65536

/* Zeroed storage is at the start of a request. */
struct vk_requests {
    uint32_t count;        /* of complete heads */
    bool begins_websocket; /* the first request asks for it, and for no other protocol */
    uint64_t body_left;    /* of a body with a Content-Length */
    struct cc_buf head;    /* the part that has been read */

    /* Private. */
    size_t line_start, scanned;
    bool is_chunked;
    struct cc_http_chunked chunked;
    char name[VK_NAME_BYTES];
};

/* count > 0. After a problem, only vk_requests_done may follow. */
struct vk_reading vk_requests_read(struct vk_requests *requests, const uint8_t *bytes, size_t count);
/* It has read a part of a head or of a chunked body, and so does not know where the next request begins. */
bool vk_requests_is_partial(const struct vk_requests *requests);
void vk_requests_done(struct vk_requests *requests);

#endif
