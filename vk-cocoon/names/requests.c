#include "names/requests.h"

#include <strings.h>

#include "base/text.h"

#define NOT_HTTP "it is not a well-formed HTTP/1 request"
#define VERSION " HTTP/1."
#define SCHEME "http://"
#define HOST "Host:"

static bool begins_with(const char *text, size_t count, const char *prefix) {
    return count >= strlen(prefix) && strncasecmp(text, prefix, strlen(prefix)) == 0;
}

static void read_authority(struct vk_requests *requests, const char *text, size_t count, struct vk_reading *reading) {
    const char *colon = memchr(text, ':', count);
    size_t name_bytes = colon ? (size_t)(colon - text) : count;

    if ((!colon || name_bytes + 1 + strspn(colon + 1, "0123456789") == count) &&
        vk_name_read(text, name_bytes, requests->name))
        reading->name = requests->name;
    else
        reading->problem = "its HTTP host is not a valid name";
}

/* A server answers a line without a version at once, as HTTP/0.9. */
static void read_request_line(struct vk_requests *requests, const char *line, size_t count,
                              struct vk_reading *reading) {
    const char *blank = memchr(line, ' ', count), *last = memrchr(line, ' ', count);

    if (blank == last || (size_t)(line + count - last) != sizeof VERSION || !cc_text_starts_with(last, VERSION) ||
        memchr(blank + 1, ' ', (size_t)(last - blank - 1)))
        reading->problem = NOT_HTTP;
    else if (begins_with(line, count, "CONNECT "))
        reading->problem = "its HTTP method is CONNECT";
    else if (begins_with(blank + 1, (size_t)(last - blank - 1), SCHEME))
        read_authority(requests, blank + sizeof SCHEME, strcspn(blank + sizeof SCHEME, "/? "), reading);
    else if (blank[1] != '/' && !cc_text_starts_with(blank, " * "))
        reading->problem = NOT_HTTP;
}

static void read_header_line(struct vk_requests *requests, const char *line, size_t count, struct vk_reading *reading) {
    size_t name_bytes = strcspn(line, ": \t\r");

    if (name_bytes == 0 || line[name_bytes] != ':') {
        reading->problem = NOT_HTTP;
    } else if (begins_with(line, count, HOST)) {
        size_t first = strlen(HOST) + strspn(line + strlen(HOST), " \t");

        while (count > first && (line[count - 1] == ' ' || line[count - 1] == '\t'))
            count--;
        read_authority(requests, line + first, count - first, reading);
    }
}

/* A server may switch to any protocol that is offered, and others, such as h2c and TLS, can name further hosts. */
static bool offers_only_websocket(const struct cc_http_server_request_headers *headers) {
    bool offers = false;

    for (size_t i = 0; i < headers->count; i++) {
        if (!cc_text_equal_fold(headers->items[i].name, "Upgrade"))
            continue;
        if (!cc_text_equal_fold(headers->items[i].value, "websocket"))
            return false;
        offers = true;
    }
    return offers;
}

static void end_head(struct vk_requests *requests, struct vk_reading *reading) {
    struct cc_http_head head cc_cleanup(cc_http_head_done);
    struct cc_http_refusal refusal;

    cc_http_head_parse(requests->head.data, requests->head.len, &head, &refusal);
    if (refusal.status != 0)
        reading->problem = refusal.why;
    else if (!cc_http_head_field(&head.headers, "Host"))
        reading->problem = "its HTTP request has no Host header";
    if (requests->count++ == 0)
        requests->begins_websocket = offers_only_websocket(&head.headers);
    requests->body_left = (uint64_t)head.content_length;
    requests->is_chunked = head.is_chunked;
    requests->chunked = (struct cc_http_chunked){0};
    reading->ends_message = true;
    vk_requests_done(requests);
}

/* Each line is judged when it ends, because servers choose a site, and log there, before the head is complete. */
static struct vk_reading read_head(struct vk_requests *requests, const char *bytes, size_t count) {
    const char *newline = memchr(bytes, '\n', count);
    struct vk_reading reading = {.used = newline ? (size_t)(newline - bytes) + 1 : count};
    struct cc_http_refusal refusal = {0};
    struct cc_buf *head = &requests->head;
    size_t head_bytes;

    for (size_t i = 0; i < reading.used; i++) {
        if ((unsigned char)bytes[i] < ' ' && bytes[i] != '\t' && bytes[i] != '\r' && bytes[i] != '\n')
            return (struct vk_reading){.problem = NOT_HTTP};
    }
    if (head->limit == 0)
        cc_buf_init(head, VK_REQUEST_HEAD_BYTES_MAX);
    if (cc_buf_append(head, bytes, reading.used) != 0)
        return (struct vk_reading){.problem = "the head of its HTTP request has more than 64 KiB"};
    if (cc_http_head_scan(head->data, head->len, &requests->scanned, &head_bytes, &refusal)) {
        end_head(requests, &reading);
    } else if (refusal.status != 0) {
        reading.problem = NOT_HTTP;
    } else if (newline) {
        size_t start = requests->line_start;

        requests->line_start = head->len;
        if (start == 0)
            read_request_line(requests, head->data, head->len - 2, &reading);
        else
            read_header_line(requests, head->data + start, head->len - start - 2, &reading);
    }
    return reading;
}

static struct vk_reading skip(uint64_t *left, size_t count) {
    struct vk_reading reading = {.used = count < *left ? count : (size_t)*left, .is_opaque = true};

    *left -= reading.used;
    return reading;
}

/* The decoder gets only the bytes between the chunks' data, so it stores nothing. */
static struct vk_reading read_chunks(struct vk_requests *requests, const char *bytes, size_t count) {
    struct cc_http_chunked *chunked = &requests->chunked;
    struct cc_http_refusal refusal = {0};
    struct vk_reading reading = {0};

    if (chunked->state == CC_CHUNK_DATA) {
        reading = skip(&chunked->left, count);
        chunked->state = chunked->left > 0 ? CC_CHUNK_DATA : CC_CHUNK_DATA_CR;
        return reading;
    }
    while (reading.used < count && refusal.status == 0 && chunked->state != CC_CHUNK_DATA &&
           chunked->state != CC_CHUNK_DONE)
        reading.used +=
            cc_http_chunked_feed(chunked, bytes + reading.used, 1, &(struct cc_buf){.limit = SIZE_MAX}, &refusal);
    requests->is_chunked = chunked->state != CC_CHUNK_DONE;
    reading.problem = refusal.why;
    return reading;
}

struct vk_reading vk_requests_read(struct vk_requests *requests, const uint8_t *bytes, size_t count) {
    if (requests->is_chunked)
        return read_chunks(requests, (const char *)bytes, count);
    return requests->body_left > 0 ? skip(&requests->body_left, count)
                                   : read_head(requests, (const char *)bytes, count);
}

bool vk_requests_is_partial(const struct vk_requests *requests) {
    return requests->head.len > 0 || requests->is_chunked;
}

void vk_requests_done(struct vk_requests *requests) {
    cc_buf_done(&requests->head);
    requests->head = (struct cc_buf){0};
    requests->line_start = requests->scanned = 0;
}
