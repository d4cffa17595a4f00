#include "http/client_upgrade.h"

#include <llhttp.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/text.h"
#include "http/websocket.h"

#define READ_BYTES ((size_t)16 * 1024)

struct cc_http_upgrade {
    CURL *easy;
    curl_socket_t fd;
    struct cc_buf unread; /* what came after the head */
    bool is_refused;
};

CC_DEFINE_CLEANUP(struct cc_http_upgrade, cc_http_upgrade_free)

/* --- bytes -------------------------------------------------------------------------------------------------------- */

CC_YIELDS static int receive(struct cc_http_upgrade *upgrade, void *bytes, size_t capacity, size_t *ret_count,
                             struct cc_err *err) {
    int rc = cc_yield_if_due(err);

    while (rc == 0) {
        CURLcode result = curl_easy_recv(upgrade->easy, bytes, capacity, ret_count);

        if (result != CURLE_AGAIN)
            return result == CURLE_OK ? 0 : cc_err_set(err, CC_UNAVAILABLE, "the connection has broken");
        rc = cc_io_wait(upgrade->fd, CC_IO_READ, err);
    }
    return rc;
}

int cc_http_upgrade_read(struct cc_http_upgrade *upgrade, void *bytes, size_t capacity, size_t *ret_count,
                         struct cc_err *err) {
    if (upgrade->unread.len == 0 && !upgrade->is_refused)
        return receive(upgrade, bytes, capacity, ret_count, err);
    *ret_count = MIN(capacity, upgrade->unread.len);
    memcpy(bytes, upgrade->unread.data, *ret_count);
    cc_buf_consume(&upgrade->unread, *ret_count);
    return 0;
}

int cc_http_upgrade_write(struct cc_http_upgrade *upgrade, const void *bytes, size_t count, struct cc_err *err) {
    int rc = cc_yield_if_due(err);

    for (size_t at = 0; rc == 0 && at < count;) {
        size_t sent = 0;
        CURLcode result = curl_easy_send(upgrade->easy, (const char *)bytes + at, count - at, &sent);

        if (result == CURLE_OK)
            at += sent;
        else if (result == CURLE_AGAIN)
            rc = cc_io_wait(upgrade->fd, CC_IO_WRITE, err);
        else
            rc = cc_err_set(err, CC_UNAVAILABLE, "the connection has broken");
    }
    return rc;
}

void cc_http_upgrade_free(struct cc_http_upgrade *upgrade) {
    if (upgrade)
        cc_buf_done(&upgrade->unread);
    free(upgrade);
}

/* --- the handshake ------------------------------------------------------------------------------------------------ */

/* For libcurl, "Name:" leaves a header out, and "Name;" gives it an empty value. */
static void add_header(struct cc_buf *head, const char *line) {
    int name_bytes = (int)strcspn(line, ":;");

    if (line[name_bytes] == ';')
        cc_buf_printf(head, "%.*s:\r\n", name_bytes, line);
    else if (line[name_bytes + 1])
        cc_buf_printf(head, "%s\r\n", line);
}

CC_YIELDS static int send_request(struct cc_http_upgrade *upgrade, const struct cc_http_upgrade_request *request,
                                  const char *key, struct cc_err *err) {
    struct cc_buf head cc_cleanup(cc_buf_done);

    cc_buf_init(&head, CC_HTTP_UPGRADE_REQUEST_BYTES_MAX);
    if (strpbrk(request->target, " \r\n"))
        return cc_err_set(err, CC_INVALID, "the query is not encoded");
    cc_buf_printf(&head, "GET %s HTTP/1.1\r\n", request->target);
    for (const struct curl_slist *line = request->headers; line; line = line->next)
        add_header(&head, line->data);
    if (request->user_agent)
        cc_buf_printf(&head, "User-Agent: %s\r\n", request->user_agent);
    cc_buf_printf(&head,
                  "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
                  "Sec-WebSocket-Key: %s\r\nSec-WebSocket-Protocol: %s\r\n\r\n",
                  key, request->protocols);
    int rc = cc_buf_check(&head, "the request", err);

    if (rc == 0)
        rc = cc_http_upgrade_write(upgrade, head.data, head.len, err);
    explicit_bzero(head.data, head.len); /* it has the credential */
    return rc;
}

/* Appends to `received`. */
CC_YIELDS static int receive_more(struct cc_http_upgrade *upgrade, struct cc_buf *received, struct cc_err *err) {
    char *room = cc_buf_reserve(received, READ_BYTES);
    size_t count = 0;

    if (!room)
        return cc_err_set(err, CC_LIMIT, "response headers larger than %d bytes", CC_HTTP_HEADERS_BYTES_MAX);
    int rc = receive(upgrade, room, READ_BYTES, &count, err);

    cc_buf_commit(received, rc == 0 ? count : 0);
    if (rc == CC_UNAVAILABLE || (rc == 0 && count == 0))
        return cc_err_set(err, CC_OUTCOME_UNKNOWN, "the connection ended before the response");
    return rc;
}

CC_YIELDS static int receive_head(struct cc_http_upgrade *upgrade, const struct cc_http_upgrade_request *request,
                                  struct cc_buf *received, size_t *ret_head_bytes, struct cc_err *err) {
    for (size_t at = 0;;) {
        const char *end = memchr(received->data + at, '\n', received->len - at);
        int rc = end ? 0 : receive_more(upgrade, received, err);

        if (rc != 0)
            return rc;
        if (!end)
            continue;
        size_t bytes = (size_t)(end + 1 - received->data) - at;

        if (!request->take_head_line(request->response, received->data + at, bytes))
            return cc_err_set(err, CC_LIMIT, "response headers larger than %d bytes", CC_HTTP_HEADERS_BYTES_MAX);
        at += bytes;
        int status = cc_http_status(request->response);

        if (status < 100)
            return cc_err_set(err, CC_PROTOCOL, "the response is not HTTP");
        if (bytes <= strlen("\r\n") && status > 100) {
            *ret_head_bytes = at;
            return 0;
        }
    }
}

static int take_body(llhttp_t *parser, const char *bytes, size_t count) {
    struct cc_buf *body = parser->data;

    cc_buf_append(body, bytes, MIN(count, CC_HTTP_UPGRADE_REFUSAL_BYTES_MAX - body->len));
    return body->len < CC_HTTP_UPGRADE_REFUSAL_BYTES_MAX ? HPE_OK : -1;
}

static int stop_parsing(llhttp_t *parser CC_UNUSED) {
    return HPE_PAUSED;
}

/* The status is known, so a body that cannot be read costs only the message. */
CC_YIELDS static void receive_refusal(struct cc_http_upgrade *upgrade, struct cc_buf *received) {
    const llhttp_settings_t settings = {.on_body = take_body, .on_message_complete = stop_parsing};
    llhttp_t parser;

    upgrade->is_refused = true;
    llhttp_init(&parser, HTTP_RESPONSE, &settings);
    parser.data = &upgrade->unread;
    while (llhttp_execute(&parser, received->data, received->len) == HPE_OK) {
        cc_buf_clear(received);
        if (receive_more(upgrade, received, nullptr) != 0)
            return;
    }
}

CC_YIELDS static int receive_response(struct cc_http_upgrade *upgrade, const struct cc_http_upgrade_request *request,
                                      const char *key, struct cc_err *err) {
    struct cc_buf received cc_cleanup(cc_buf_done);
    char *accept cc_cleanup(cc_free_p) = cc_websocket_accept(key);
    size_t head_bytes = 0;

    cc_buf_init(&received, (size_t)CC_HTTP_HEADERS_BYTES_MAX + READ_BYTES);
    int rc = receive_head(upgrade, request, &received, &head_bytes, err);

    if (rc != 0)
        return rc;
    if (cc_http_status(request->response) != 101)
        receive_refusal(upgrade, &received);
    else if (cc_text_equal(cc_http_header(request->response, "Sec-WebSocket-Accept"), accept))
        cc_buf_append(&upgrade->unread, received.data + head_bytes, received.len - head_bytes);
    else
        return cc_err_set(err, CC_PROTOCOL, "the response has a wrong Sec-WebSocket-Accept");
    return 0;
}

int cc_http_upgrade_open(const struct cc_http_upgrade_request *request, struct cc_http_upgrade **ret,
                         struct cc_err *err) {
    struct cc_http_upgrade *upgrade cc_cleanup(cc_http_upgrade_free_p) = CC_NEW(struct cc_http_upgrade);
    const uint64_t nonce[2] = {cc_random(), cc_random()};
    char *key cc_cleanup(cc_free_p) = cc_base64_encode((const uint8_t *)nonce, sizeof nonce);

    upgrade->easy = request->easy;
    cc_buf_init(&upgrade->unread, CC_HTTP_UPGRADE_REFUSAL_BYTES_MAX);
    if (curl_easy_getinfo(upgrade->easy, CURLINFO_ACTIVESOCKET, &upgrade->fd) != CURLE_OK || upgrade->fd < 0)
        return cc_err_set(err, CC_UNAVAILABLE, "the connection ended before the request");
    /* The engine's limit would also end a connection whose peer merely reads nothing for a while. */
    (void)setsockopt(upgrade->fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){0}, sizeof(int));
    int rc = send_request(upgrade, request, key, err);

    if (rc == 0)
        rc = receive_response(upgrade, request, key, err);
    if (rc == 0)
        *ret = cc_take(upgrade);
    return rc;
}
