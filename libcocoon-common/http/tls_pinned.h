/* Mutual TLS 1.3 between parties that know each other's public keys. Certificates only carry the keys: no CA, name or
 * date is checked. This is the server side; the client side is cc_http_tls.pinned_key.
 *
 * A fingerprint is the SHA-256 of a key's DER SubjectPublicKeyInfo, in padded base64. */
#ifndef CC_HTTP_TLS_PINNED_H
#define CC_HTTP_TLS_PINNED_H

#include <stdbool.h>

#include "base/attributes.h"
#include "base/error.h"
#include "http/server.h"
#include "http/tls_server.h"

#define CC_TLS_PINNED_CERTIFICATE_BYTES_MAX 4096 /* of all certificates that a client sends */

struct cc_tls_pinned;
/* Asked in every handshake; sessions are never resumed. */
typedef CC_NO_YIELD bool (*cc_tls_key_check)(void *ctx, const char *fingerprint);

/* Generates a key that exists only in memory. ctx is borrowed. UNSUPPORTED when OpenSSL's configuration rules out TLS
 * 1.3 or ECDSA P-256. */
CC_MUST_USE int cc_tls_pinned_new(cc_tls_key_check trusts, void *ctx, struct cc_tls_pinned **ret, struct cc_err *err);
/* All connections must have ended. NULL is fine. */
void cc_tls_pinned_free(struct cc_tls_pinned *tls);

/* Of the generated key; borrowed. The pair is for the connections that this party opens as a client. */
const char *cc_tls_pinned_fingerprint(const struct cc_tls_pinned *tls);
const struct cc_tls_pair *cc_tls_pinned_pair(const struct cc_tls_pinned *tls);

/* `open` succeeds only for a client that holds a trusted key, and the peer's common_name is then that key's
 * fingerprint. A handshake takes at most CC_TLS_HANDSHAKE_MS. */
struct cc_http_security cc_tls_pinned_port(struct cc_tls_pinned *tls);

bool cc_tls_fingerprint_is_valid(const char *text);

#endif
