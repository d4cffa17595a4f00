#include "http/tls_pinned.h"

#include <stdlib.h>
#include <string.h>

#include "aio/fiber.h"
#include "base/alloc.h"
#include "base/codec.h"
#include "http/tls_pinned_internal.h"

#define FINGERPRINT_DIGITS 43 /* and one byte of padding */

struct cc_tls_pinned {
    SSL_CTX *context;
    struct cc_tls_pair pair;
    char *fingerprint;
    cc_tls_key_check trusts;
    void *ctx;
};

bool cc_tls_fingerprint_is_valid(const char *text) {
    size_t digits = strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/");

    return digits == FINGERPRINT_DIGITS && strcmp(text + digits, "=") == 0;
}

/* NULL without a certificate or a key. The caller frees it. */
static char *fingerprint_of(const X509 *certificate) {
    unsigned char *der = NULL;
    uint8_t hash[CC_SHA256_BYTES];
    int bytes = certificate ? i2d_X509_PUBKEY(X509_get_X509_PUBKEY(certificate), &der) : 0;

    if (bytes <= 0)
        return NULL;
    cc_sha256_of(der, (size_t)bytes, hash);
    OPENSSL_free(der);
    return cc_base64_encode(hash, sizeof hash);
}

/* Replaces only the validation of the chain. OpenSSL still verifies that the client holds the private key. */
static int verify_client(X509_STORE_CTX *store, void *arg) {
    const struct cc_tls_pinned *tls = arg;
    char *fingerprint = fingerprint_of(X509_STORE_CTX_get0_cert(store));
    bool is_trusted = fingerprint && tls->trusts(tls->ctx, fingerprint);

    free(fingerprint);
    X509_STORE_CTX_set_error(store, is_trusted ? X509_V_OK : X509_V_ERR_CERT_REJECTED);
    return is_trusted;
}

static bool configure(struct cc_tls_pinned *tls) {
    tls->context = cc_tls_pinned_context_new(&tls->pair);
    if (!tls->context)
        return false;
    SSL_CTX_set_verify(tls->context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    SSL_CTX_set_cert_verify_callback(tls->context, verify_client, tls);
    SSL_CTX_set_max_cert_list(tls->context, CC_TLS_PINNED_CERTIFICATE_BYTES_MAX);
    tls->fingerprint = fingerprint_of(SSL_CTX_get0_certificate(tls->context));
    return tls->fingerprint != NULL;
}

int cc_tls_pinned_new(cc_tls_key_check trusts, void *ctx, struct cc_tls_pinned **ret, struct cc_err *err) {
    struct cc_tls_pinned *tls = CC_NEW(struct cc_tls_pinned);
    int rc = cc_tls_self_signed("peer", "", 0, &tls->pair, err);

    tls->trusts = trusts;
    tls->ctx = ctx;
    if (rc == 0 && !configure(tls))
        rc = cc_err_set(err, CC_UNSUPPORTED, "OpenSSL's configuration rules out TLS 1.3 with an ECDSA P-256 key");
    if (rc == 0)
        *ret = tls;
    else
        cc_tls_pinned_free(tls);
    return rc;
}

void cc_tls_pinned_free(struct cc_tls_pinned *tls) {
    if (!tls)
        return;
    SSL_CTX_free(tls->context);
    cc_tls_pair_done(&tls->pair);
    free(tls->fingerprint);
    free(tls);
}

const char *cc_tls_pinned_fingerprint(const struct cc_tls_pinned *tls) {
    return tls->fingerprint;
}

const struct cc_tls_pair *cc_tls_pinned_pair(const struct cc_tls_pinned *tls) {
    return &tls->pair;
}

/* The handshake has failed for every key that is not trusted. */
static void identify(const SSL *ssl, struct cc_tls_peer *peer) {
    peer->common_name = fingerprint_of(SSL_get0_peer_certificate(ssl));
    peer->is_trusted = peer->common_name != NULL;
}

static int stream_open(void *ctx, int fd, void **ret_stream, const struct cc_tls_peer **ret_peer, struct cc_err *err) {
    const struct cc_tls_pinned *tls = ctx;
    const struct cc_tls_peer *peer = NULL;
    void *stream = NULL;
    int rc = cc_tls_pinned_stream_open(tls->context, identify, fd, &stream, &peer, err);

    if (rc != 0)
        return rc;
    if (!peer || !peer->is_trusted) {
        cc_tls_pinned_stream_close(stream);
        return cc_err_set(err, CC_PROTOCOL, "TLS handshake: the client has no key");
    }
    *ret_stream = stream;
    *ret_peer = peer;
    return 0;
}

/* A transfer whose socket never fills must not hold up the other fibers. */
static int stream_write(void *stream, const void *bytes, size_t count, struct cc_err *err) {
    int rc = cc_yield_if_due(err);

    return rc != 0 ? rc : cc_tls_pinned_stream_write(stream, bytes, count, err);
}

struct cc_http_security cc_tls_pinned_port(struct cc_tls_pinned *tls) {
    return (struct cc_http_security){.open = stream_open,
                                     .read = cc_tls_pinned_stream_read,
                                     .write = stream_write,
                                     .finish = cc_tls_pinned_stream_finish,
                                     .close = cc_tls_pinned_stream_close,
                                     .ctx = tls,
                                     .admits = true};
}
