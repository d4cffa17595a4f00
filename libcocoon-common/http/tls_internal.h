/* What the two TLS servers share: tls_server.h and tls_pinned.h.
 *
 * OpenSSL's error queue belongs to the thread, so all fibers and libcurl share it. It is cleared before each call whose
 * result depends on it, and after each failure. */
#ifndef CC_HTTP_TLS_INTERNAL_H
#define CC_HTTP_TLS_INTERNAL_H

#include <openssl/ssl.h>

#include "http/tls_server.h"

/* Sets "<what>: <OpenSSL's reason>", and clears the error queue. */
int cc_tls_take_error(struct cc_err *err, enum cc_code code, const char *what);

/* A server with ECDHE and AES-GCM or ChaCha20 only. It never resumes a session, so each connection's certificate is
 * checked by the rules of that moment. NULL with OpenSSL's error queued. The caller frees it. */
SSL_CTX *cc_tls_context_new(int oldest_version);
/* PEM texts; the certificate may be followed by its chain. INVALID when they cannot be used or do not belong together.
 */
CC_MUST_USE int cc_tls_context_use_pair(SSL_CTX *context, const char *certificate, const char *key, struct cc_err *err);
/* The readable certificates of a PEM text, which the caller frees. *ret_unreadable: the number of the others. */
STACK_OF(X509) * cc_tls_read_certificates(const char *text, int *ret_unreadable);
/* The present settings, borrowed; NULL before the first pair. */
SSL_CTX *cc_tls_server_context(const struct cc_tls_server *tls);

/* Fills the zeroed identity of a client that has shown a certificate. The stream frees its fields. */
typedef CC_NO_YIELD void (*cc_tls_identify)(const SSL *ssl, struct cc_tls_peer *peer);
/* The `open` of struct cc_http_security. The stream holds its own reference to the context. */
CC_YIELDS CC_MUST_USE int cc_tls_stream_open(SSL_CTX *context, cc_tls_identify identify, int fd, void **ret_stream,
                                             const struct cc_tls_peer **ret_peer, struct cc_err *err);
/* Its other functions. */
CC_YIELDS int cc_tls_stream_read(void *stream, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err);
CC_YIELDS int cc_tls_stream_write(void *stream, const void *bytes, size_t count, struct cc_err *err);
void cc_tls_stream_finish(void *stream);
void cc_tls_stream_close(void *stream);
/* The protocol of an open stream, such as "TLSv1.3"; static. */
const char *cc_tls_stream_version(const void *stream);

#endif
