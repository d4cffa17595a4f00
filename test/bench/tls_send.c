/* What mbedTLS alone encrypts and sends, for bench_calls: the kubelet API's TLS settings, a blocking socket and full
 * records from memory. It begins when the client has sent something.
 *
 *   tls-bench MIB < a connected socket */
#include <mbedtls/net_sockets.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/text.h"
#include "http/tls_internal.h"

static void send_all(mbedtls_ssl_context *ssl, const uint8_t *bytes, size_t count) {
    for (size_t done = 0; done < count;) {
        int sent = mbedtls_ssl_write(ssl, bytes + done, count - done);
        cc_assert(sent > 0);
        done += (size_t)sent;
    }
}

int main(int argc, char **argv) {
    static const uint8_t zeros[1 << 20];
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
    for (int32_t sent = 0; sent < mib; sent++)
        send_all(&ssl, zeros, sizeof zeros);
    return mbedtls_ssl_close_notify(&ssl) != 0;
}
