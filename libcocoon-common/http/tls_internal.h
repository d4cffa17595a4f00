/* What the files of tls_server.h share. */
#ifndef CC_HTTP_TLS_INTERNAL_H
#define CC_HTTP_TLS_INTERNAL_H

#include <mbedtls/pk.h>
#include <mbedtls/ssl.h>
#include <mbedtls/version.h>
#include <mbedtls/x509_crt.h>

#include "http/tls_server.h"

#if MBEDTLS_VERSION_MAJOR >= 3 && defined(MBEDTLS_SSL_PROTO_TLS1_3)
#define CC_TLS_HAS_1_3 1
#else
#define CC_TLS_HAS_1_3 0
#endif

/* A server's keys and settings at one time, counted by the server and its connections. */
struct cc_tls_context {
    unsigned references;
    mbedtls_ssl_config config;
    mbedtls_ssl_config chacha_config; /* the same, but its only suite of TLS 1.3 is ChaCha20 */
    mbedtls_x509_crt certificate, authorities;
    mbedtls_pk_context key;
};
/* The texts are those of cc_tls_server_set_pair and cc_tls_server_set_client_authorities, and so are the errors.
 * Without a certificate, the result serves nobody. The caller unrefs it. */
CC_MUST_USE int cc_tls_context_new(const char *certificate, const char *key, const char *authorities,
                                   struct cc_tls_context **ret, struct cc_err *err);
void cc_tls_context_unref(struct cc_tls_context *context); /* NULL is fine */
/* The settings for a client that begins with these bytes, which may be incomplete or no hello at all. Borrowed. */
const mbedtls_ssl_config *cc_tls_context_config(const struct cc_tls_context *context, const uint8_t *hello,
                                                size_t count);
/* The present context, borrowed; NULL before the first pair. */
struct cc_tls_context *cc_tls_server_context(const struct cc_tls_server *tls);

/* Sets "<what>: <mbedTLS's text for the result>". */
int cc_tls_error(struct cc_err *err, enum cc_code code, int result, const char *what);

/* Who the client of a finished handshake is. NULL when it showed no certificate. */
struct cc_tls_peer *cc_tls_peer_new(const mbedtls_ssl_context *ssl);
void cc_tls_peer_free(struct cc_tls_peer *peer); /* NULL is fine */

/* The `open` of struct cc_http_security. The stream holds its own reference to the context. */
CC_YIELDS CC_MUST_USE int cc_tls_stream_open(struct cc_tls_context *context, int fd, void **ret_stream,
                                             const struct cc_tls_peer **ret_peer, struct cc_err *err);
/* Its other functions. */
CC_YIELDS int cc_tls_stream_read(void *stream, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err);
CC_YIELDS int cc_tls_stream_write(void *stream, const void *bytes, size_t count, struct cc_err *err);
void cc_tls_stream_finish(void *stream);
void cc_tls_stream_close(void *stream);
/* The protocol of an open stream, such as "TLSv1.3"; static. */
const char *cc_tls_stream_version(const void *stream);

#endif
