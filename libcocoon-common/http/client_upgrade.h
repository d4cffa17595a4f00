/* The opening handshake of a WebSocket, and its bytes, on a connection that libcurl has made with CURLOPT_CONNECT_ONLY.
 * Private to http/client.c. */
#ifndef CC_HTTP_CLIENT_UPGRADE_H
#define CC_HTTP_CLIENT_UPGRADE_H

#include <curl/curl.h>

#include "http/client.h"

#define CC_HTTP_UPGRADE_REQUEST_BYTES_MAX ((size_t)1 << 20)
#define CC_HTTP_UPGRADE_REFUSAL_BYTES_MAX ((size_t)64 * 1024) /* the rest of a refusal's body is dropped */

/* All is borrowed, and `easy` until the upgrade is freed. */
struct cc_http_upgrade_request {
    CURL *easy;
    const char *target;               /* path and query */
    const struct curl_slist *headers; /* as for CURLOPT_HTTPHEADER */
    const char *user_agent;           /* may be NULL */
    const char *protocols;
    /* Stores a line of the response's head in `response`. False if the head is too large. */
    bool (*take_head_line)(void *response, char *line, size_t bytes);
    struct cc_http_response *response;
};

struct cc_http_upgrade;
/* Sends the request, and reads the head of the response, with the body if it is a refusal. Errors as cc_http_open. */
CC_YIELDS CC_MUST_USE int cc_http_upgrade_open(const struct cc_http_upgrade_request *request,
                                               struct cc_http_upgrade **ret, struct cc_err *err);
/* The server's frames, or a refusal's body; *ret_count 0 = the end. UNAVAILABLE if the connection has broken. */
CC_YIELDS CC_MUST_USE int cc_http_upgrade_read(struct cc_http_upgrade *upgrade, void *bytes, size_t capacity,
                                               size_t *ret_count, struct cc_err *err);
CC_YIELDS CC_MUST_USE int cc_http_upgrade_write(struct cc_http_upgrade *upgrade, const void *bytes, size_t count,
                                                struct cc_err *err);
void cc_http_upgrade_free(struct cc_http_upgrade *upgrade); /* NULL is fine */

#endif
