/* What libssl alone encrypts and sends, for bench_kubelet: the kubelet API's TLS settings, a blocking socket and full
 * records from memory. They look like a port-forward over WebSocket, so that the same client reads both.
 *
 *   tls-bench MIB < a connected socket */
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/text.h"
#include "http/tls_internal.h"
#include "http/websocket.h"

#define FRAME_BYTES 65536
#define HEAD_BYTES 5 /* with the channel */
#define PORT_BYTES 2

static void send_all(SSL *ssl, const uint8_t *bytes, size_t count) {
    cc_assert(SSL_write(ssl, bytes, (int)count) > 0);
}

static void send_frames(SSL *ssl, size_t left) {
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
    struct cc_tls_pair pair;
    uint8_t request[1024];
    int32_t mib = 0;

    cc_assert(argc == 2 && cc_parse_int32(argv[1], 1, INT32_MAX, &mib));
    cc_assert(cc_tls_self_signed("bench", "", time(NULL), &pair, NULL) == 0);
    cc_assert(cc_tls_server_set_pair(server, pair.certificate, pair.key, NULL) == 0);
    SSL *ssl = SSL_new(cc_tls_server_context(server));

    cc_assert(ssl && SSL_set_fd(ssl, STDIN_FILENO) == 1 && SSL_accept(ssl) == 1);
    cc_assert(SSL_read(ssl, request, sizeof request) > 0);
    send_all(ssl, upgraded, sizeof upgraded - 1);
    send_frames(ssl, ((size_t)mib << 20) + PORT_BYTES);
    return SSL_shutdown(ssl) < 0;
}
