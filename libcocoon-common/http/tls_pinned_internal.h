/* What the files of tls_pinned.h share. They use OpenSSL, which encrypts bulk data many times as fast as mbedTLS.
 *
 * OpenSSL's error queue belongs to the thread, so all fibers and libcurl share it. It is cleared before each call whose
 * result depends on it, and after each failure. */
#ifndef CC_HTTP_TLS_PINNED_INTERNAL_H
#define CC_HTTP_TLS_PINNED_INTERNAL_H

#include <openssl/ssl.h>

#include "http/tls_server.h"

/* A TLS 1.3 server with that pair. It never resumes a session, so each connection's key is checked by the rules of that
 * moment. NULL when OpenSSL's configuration rules it out. The caller frees it. */
SSL_CTX *cc_tls_pinned_context_new(const struct cc_tls_pair *pair);

/* Fills the zeroed identity of a client that has shown a certificate. The stream frees its common_name. */
typedef CC_NO_YIELD void (*cc_tls_identify)(const SSL *ssl, struct cc_tls_peer *peer);
/* The `open` of struct cc_http_security. The stream holds its own reference to the context. */
CC_YIELDS CC_MUST_USE int cc_tls_pinned_stream_open(SSL_CTX *context, cc_tls_identify identify, int fd,
                                                    void **ret_stream, const struct cc_tls_peer **ret_peer,
                                                    struct cc_err *err);
/* Its other functions. */
CC_YIELDS int cc_tls_pinned_stream_read(void *stream, void *bytes, size_t capacity, size_t *ret_count,
                                        struct cc_err *err);
CC_YIELDS int cc_tls_pinned_stream_write(void *stream, const void *bytes, size_t count, struct cc_err *err);
void cc_tls_pinned_stream_finish(void *stream);
void cc_tls_pinned_stream_close(void *stream);

#endif
