/* What mbedTLS alone encrypts and sends, for the benches: the kubelet API's TLS settings, a blocking socket and full
 * records from memory. They look like a port-forward over WebSocket, so that the same client reads both.
 *
 *   tls-bench MIB < a connected socket */
#include <mbedtls/net_sockets.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/text.h"
#include "http/tls_internal.h"
#include "http/websocket.h"

#define FRAME_BYTES 65536
#define HEAD_BYTES 5 /* with the channel */
#define PORT_BYTES 2

static void send_all(mbedtls_ssl_context *ssl, const uint8_t *bytes, size_t count) {
    for (size_t done = 0; done < count;) {
        int sent = mbedtls_ssl_write(ssl, bytes + done, count - done);
        cc_assert(sent > 0);
        done += (size_t)sent;
    }
}

static void send_frames(mbedtls_ssl_context *ssl, size_t left) {
    static uint8_t frame[FRAME_BYTES];

    while (left > 0) {
        size_t count = left < FRAME_BYTES - HEAD_BYTES ? left : FRAME_BYTES - HEAD_BYTES;
        size_t head = cc_websocket_header(CC_WEBSOCKET_BINARY, count + 1, frame);

        frame[head] = 0;
        send_all(ssl, frame, head + 1 + count);
        left -= count;
    }
}

int main(int argc, char **argv) {
    static const uint8_t upgraded[] = "HTTP/1.1 101 Switching Protocols\r\n\r\n";
    struct cc_tls_server *server = cc_tls_server_new();
    mbedtls_net_context connection = {.fd = STDIN_FILENO};
    mbedtls_ssl_context ssl;
    struct cc_tls_pair pair;
    uint8_t request[1024];
    int32_t mib = 0;

    cc_assert(argc == 2 && cc_parse_int32(argv[1], 1, INT32_MAX, &mib));
    cc_assert(cc_tls_self_signed("bench", "", time(NULL), &pair, NULL) == 0);
    cc_assert(cc_tls_server_set_pair(server, pair.certificate, pair.key, NULL) == 0);
    mbedtls_ssl_init(&ssl);
    cc_assert(mbedtls_ssl_setup(&ssl, &cc_tls_server_context(server)->chacha_config) == 0);
    mbedtls_ssl_set_bio(&ssl, &connection, mbedtls_net_send, mbedtls_net_recv, NULL);
    cc_assert(mbedtls_ssl_read(&ssl, request, sizeof request) > 0);
    send_all(&ssl, upgraded, sizeof upgraded - 1);
    send_frames(&ssl, ((size_t)mib << 20) + PORT_BYTES);
    return mbedtls_ssl_close_notify(&ssl) != 0;
}
