#include "runtime/image_proxy.h"

#include <inttypes.h>
#include <string.h>

#include "aio/sync.h"
#include "base/alloc.h"
#include "base/codec.h"
#include "base/text.h"
#include "http/tls_server.h"
#include "oci/media_types.h"

#define CONNECTIONS_MAX 16
#define STALL_MS 3600000 /* cocoon holds its connection while it waits for another image */
#define CLOCK_MARGIN_S 86400

struct vk_image_proxy {
    struct cc_arena arena;
    const struct vk_tar_source *tar;
    struct cc_mutex reading;
    struct cc_err error;
    struct cc_sha256 *hash;
    int64_t layer_bytes;
    char layer_digest[CC_DIGEST_BYTES], config_digest[CC_DIGEST_BYTES];
    const char *manifest, *config, *url, *authorization;
    struct cc_tls_pair pair;
    struct cc_tls_server *tls;
    struct cc_http_server *http;
};

CC_NO_YIELD static int measure(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct vk_image_proxy *proxy = ctx;

    (void)err;
    cc_sha256_update(proxy->hash, bytes, count);
    proxy->layer_bytes += (int64_t)count;
    return 0;
}

/* The layer is not compressed, so cocoon stores it under the digest that an import gives, which snapshots refer to. */
CC_YIELDS static int describe(struct vk_image_proxy *proxy, struct cc_err *err) {
    uint8_t sum[CC_SHA256_BYTES];
    int rc = proxy->tar->copy(proxy->tar->ctx, &(struct cc_writer){measure, proxy}, err);

    if (rc != 0)
        return rc;
    cc_sha256_final(proxy->hash, sum);
    cc_digest_format(sum, proxy->layer_digest);
    proxy->config = cc_arena_printf(
        &proxy->arena,
        "{\"architecture\":\"amd64\",\"os\":\"linux\",\"rootfs\":{\"type\":\"layers\",\"diff_ids\":[\"%s\"]}}",
        proxy->layer_digest);
    cc_digest_of(proxy->config, strlen(proxy->config), proxy->config_digest);
    proxy->manifest = cc_arena_printf(
        &proxy->arena,
        "{\"schemaVersion\":2,\"mediaType\":\"" CC_TYPE_OCI_MANIFEST "\","
        "\"config\":{\"mediaType\":\"application/vnd.oci.image.config.v1+json\",\"digest\":\"%s\",\"size\":%zu},"
        "\"layers\":[{\"mediaType\":\"application/vnd.oci.image.layer.v1.tar\",\"digest\":\"%s\",\"size\":%" PRId64
        "}]}",
        proxy->config_digest, strlen(proxy->config), proxy->layer_digest, proxy->layer_bytes);
    return 0;
}

CC_YIELDS static int send_part(void *response, const void *bytes, size_t count, struct cc_err *err) {
    return cc_http_server_write(response, bytes, count, err);
}

CC_YIELDS static void send_layer(struct vk_image_proxy *proxy, struct cc_http_server_response *response) {
    response->content_type = "application/octet-stream";
    if (cc_http_server_stream(response, proxy->layer_bytes, NULL) != 0 || cc_mutex_lock(&proxy->reading, NULL) != 0)
        return;
    if (proxy->tar->copy(proxy->tar->ctx, &(struct cc_writer){send_part, response}, &proxy->error) != 0)
        cc_http_server_abort(response);
    cc_mutex_unlock(&proxy->reading);
}

CC_YIELDS static void serve(void *ctx, const struct cc_http_server_request *request,
                            struct cc_http_server_response *response) {
    struct vk_image_proxy *proxy = ctx;

    if (cc_text_contains(request->path, "/manifests/")) {
        response->content_type = CC_TYPE_OCI_MANIFEST;
        cc_buf_puts(&response->body, proxy->manifest);
    } else if (cc_text_ends_with(request->path, proxy->config_digest)) {
        cc_buf_puts(&response->body, proxy->config);
    } else if (cc_text_ends_with(request->path, proxy->layer_digest)) {
        send_layer(proxy, response);
    } else if (!cc_text_equal(request->path, "/v2/")) {
        response->status = 404;
    }
}

/* Only the password of the CONNECT request matters: the tunnel ends here, whichever host it names. */
CC_YIELDS static int open_tunnel(void *ctx, int fd, void **ret_stream, const struct cc_tls_peer **ret_peer,
                                 struct cc_err *err) {
    static const char accepted[] = "HTTP/1.1 200 OK\r\n\r\n";
    const struct vk_image_proxy *proxy = ctx;
    struct cc_http_security tls = cc_tls_server_port(proxy->tls);
    char head[VK_PROXY_REQUEST_BYTES_MAX + 1] = "";
    size_t length = 0, count = 1;
    int rc = 0;
    CC_DEADLINE_MS(CC_TLS_HANDSHAKE_MS);

    for (; rc == 0 && count > 0 && length < VK_PROXY_REQUEST_BYTES_MAX && !strstr(head, "\r\n\r\n"); length += count)
        rc = cc_io_read(fd, head + length, VK_PROXY_REQUEST_BYTES_MAX - length, &count, err);
    if (rc == 0 && !strstr(head, proxy->authorization))
        rc = cc_err_set(err, CC_DENIED, "the client lacks the proxy's password");
    if (rc == 0)
        rc = cc_io_write_all(fd, accepted, strlen(accepted), err);
    return rc != 0 ? rc : tls.open(tls.ctx, fd, ret_stream, ret_peer, err);
}

static int listen_locally(struct vk_image_proxy *proxy, struct cc_err *err) {
    const char *login = cc_arena_printf(&proxy->arena, "%016" PRIx64 ":%016" PRIx64, cc_random(), cc_random());
    char *encoded cc_cleanup(cc_free_p) = cc_base64_encode(login, strlen(login));
    struct cc_http_security security = cc_tls_server_port(proxy->tls);

    proxy->authorization = cc_arena_printf(&proxy->arena, "\r\nProxy-Authorization: Basic %s\r\n", encoded);
    security.open = open_tunnel;
    security.ctx = proxy;
    security.admits = true;
    proxy->http = cc_http_server_new(
        cc_loop_current(), &(struct cc_http_server_limits){.connections = CONNECTIONS_MAX, .idle_ms = STALL_MS});
    cc_http_server_secure(proxy->http, &security);
    cc_http_server_route(proxy->http, "GET", "/v2/", serve, proxy);
    int rc = cc_http_server_listen(proxy->http, "127.0.0.1:0", err);

    if (rc == 0)
        proxy->url = cc_arena_printf(&proxy->arena, "http://%s@127.0.0.1:%d", login, cc_http_server_port(proxy->http));
    return rc;
}

int vk_image_proxy_start(const char *host, const struct vk_tar_source *tar, struct vk_image_proxy **ret,
                         struct cc_err *err) {
    struct vk_image_proxy *proxy = *ret = CC_NEW(struct vk_image_proxy);

    proxy->tar = tar;
    proxy->hash = cc_sha256_new();
    proxy->tls = cc_tls_server_new();
    int rc = describe(proxy, err);

    if (rc == 0)
        rc = cc_tls_self_signed(host, "", cc_now_wall().ns / CC_NS_PER_S - CLOCK_MARGIN_S, &proxy->pair, err);
    if (rc == 0)
        rc = cc_tls_server_set_pair(proxy->tls, proxy->pair.certificate, proxy->pair.key, err);
    return rc != 0 ? rc : listen_locally(proxy, err);
}

void vk_image_proxy_free(struct vk_image_proxy *proxy) {
    cc_http_server_free(proxy->http);
    cc_tls_server_free(proxy->tls);
    cc_tls_pair_done(&proxy->pair);
    cc_sha256_free(proxy->hash);
    cc_arena_done(&proxy->arena);
    free(proxy);
}

const char *vk_image_proxy_url(const struct vk_image_proxy *proxy) {
    return proxy->url;
}

const char *vk_image_proxy_certificate(const struct vk_image_proxy *proxy) {
    return proxy->pair.certificate;
}

const struct cc_err *vk_image_proxy_error(const struct vk_image_proxy *proxy) {
    return &proxy->error;
}
