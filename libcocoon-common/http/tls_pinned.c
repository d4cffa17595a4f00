#include "http/tls_pinned.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <string.h>

#include "aio/fiber.h"
#include "aio/io.h"
#include "base/alloc.h"
#include "base/codec.h"
#include "base/text.h"

#define FINGERPRINT_DIGITS 43 /* and one byte of padding */
#define CIPHER_SUITES "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"

struct cc_tls_pinned {
    SSL_CTX *context;
    struct cc_tls_pair pair;
    char *fingerprint;
    cc_tls_key_check trusts;
    void *ctx;
};

struct pinned_stream {
    SSL *ssl;
    struct cc_tls_peer peer;
    bool can_write; /* false after an error, or after a record that was sent in part */
};

/* OpenSSL's error queue belongs to the thread, so all fibers and libcurl share it. It is cleared before each call whose
 * result depends on it, and after each failure. */
static int take_error(struct cc_err *err, enum cc_code code, const char *what) {
    const char *reason = ERR_reason_error_string(ERR_peek_error());

    ERR_clear_error();
    return cc_err_set(err, code, "%s: %s", what, cc_text_or(reason, "the connection was closed"));
}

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

static bool load_pair(struct cc_tls_pinned *tls) {
    BIO *certificate_pem = BIO_new_mem_buf(tls->pair.certificate, -1), *key_pem = BIO_new_mem_buf(tls->pair.key, -1);
    X509 *certificate = certificate_pem ? PEM_read_bio_X509(certificate_pem, NULL, NULL, NULL) : NULL;
    EVP_PKEY *key = key_pem ? PEM_read_bio_PrivateKey(key_pem, NULL, NULL, NULL) : NULL;

    if (certificate && key && SSL_CTX_use_cert_and_key(tls->context, certificate, key, NULL, 1) == 1)
        tls->fingerprint = fingerprint_of(certificate);
    EVP_PKEY_free(key);
    X509_free(certificate);
    BIO_free(key_pem);
    BIO_free(certificate_pem);
    return tls->fingerprint != NULL;
}

static bool configure(struct cc_tls_pinned *tls) {
    tls->context = SSL_CTX_new(TLS_server_method());
    if (!tls->context)
        return false;
    SSL_CTX_set_verify(tls->context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    SSL_CTX_set_cert_verify_callback(tls->context, verify_client, tls);
    SSL_CTX_set_max_cert_list(tls->context, CC_TLS_PINNED_CERTIFICATE_BYTES_MAX);
    SSL_CTX_set_session_cache_mode(tls->context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_options(tls->context, SSL_OP_NO_TICKET | SSL_OP_CIPHER_SERVER_PREFERENCE);
    return SSL_CTX_set_min_proto_version(tls->context, TLS1_3_VERSION) == 1 &&
           SSL_CTX_set_ciphersuites(tls->context, CIPHER_SUITES) == 1 &&
           SSL_CTX_set_num_tickets(tls->context, 0) == 1 && load_pair(tls);
}

int cc_tls_pinned_new(cc_tls_key_check trusts, void *ctx, struct cc_tls_pinned **ret, struct cc_err *err) {
    struct cc_tls_pinned *tls = CC_NEW(struct cc_tls_pinned);
    int rc = cc_tls_self_signed("peer", "", 0, &tls->pair, err);

    tls->trusts = trusts;
    tls->ctx = ctx;
    ERR_clear_error();
    if (rc == 0 && !configure(tls))
        rc = take_error(err, CC_UNSUPPORTED, "set up TLS 1.3 with an ECDSA P-256 key");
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

/* After an OpenSSL call that did not succeed: 0 when it can be repeated. */
static int await_socket(struct pinned_stream *stream, int result, const char *what, struct cc_err *err) {
    int reason = SSL_get_error(stream->ssl, result);

    if (reason == SSL_ERROR_WANT_READ || reason == SSL_ERROR_WANT_WRITE)
        return cc_io_wait(SSL_get_fd(stream->ssl), reason == SSL_ERROR_WANT_READ ? CC_IO_READ : CC_IO_WRITE, err);
    stream->can_write = false;
    return take_error(err, reason == SSL_ERROR_SSL ? CC_PROTOCOL : CC_UNAVAILABLE, what);
}

static void stream_finish(void *arg) {
    struct pinned_stream *stream = arg;

    if (stream->can_write && SSL_shutdown(stream->ssl) < 0)
        ERR_clear_error();
    stream->can_write = false;
}

static void stream_close(void *arg) {
    struct pinned_stream *stream = arg;

    stream_finish(stream);
    SSL_free(stream->ssl);
    free(stream->peer.common_name);
    free(stream);
}

static int handshake(struct pinned_stream *stream, int fd, struct cc_err *err) {
    CC_DEADLINE_MS(CC_TLS_HANDSHAKE_MS);

    if (!stream->ssl || SSL_set_fd(stream->ssl, fd) != 1)
        return take_error(err, CC_LIMIT, "TLS handshake");
    for (;;) {
        ERR_clear_error();
        int result = SSL_accept(stream->ssl);
        if (result == 1)
            break;
        int rc = await_socket(stream, result, "TLS handshake", err);
        if (rc != 0)
            return rc;
    }
    stream->peer.common_name = fingerprint_of(SSL_get0_peer_certificate(stream->ssl));
    return stream->peer.common_name ? 0 : cc_err_set(err, CC_PROTOCOL, "TLS handshake: the client has no key");
}

static int stream_open(void *ctx, int fd, void **ret_stream, const struct cc_tls_peer **ret_peer, struct cc_err *err) {
    const struct cc_tls_pinned *tls = ctx;
    struct pinned_stream *stream = CC_NEW(struct pinned_stream);

    stream->ssl = SSL_new(tls->context);
    int rc = handshake(stream, fd, err);
    if (rc != 0) {
        stream_close(stream);
        return rc;
    }
    stream->can_write = true;
    stream->peer.is_trusted = true;
    *ret_stream = stream;
    *ret_peer = &stream->peer;
    return 0;
}

static int stream_read(void *arg, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    struct pinned_stream *stream = arg;
    int rc = cc_yield_if_due(err);

    *ret_count = 0;
    while (rc == 0) {
        ERR_clear_error();
        int result = SSL_read_ex(stream->ssl, bytes, capacity, ret_count);
        if (result == 1 || SSL_get_error(stream->ssl, result) == SSL_ERROR_ZERO_RETURN)
            break;
        rc = await_socket(stream, result, "TLS read", err);
    }
    return rc;
}

static int stream_write(void *arg, const void *bytes, size_t count, struct cc_err *err) {
    struct pinned_stream *stream = arg;
    int rc = stream->can_write ? cc_yield_if_due(err) : cc_err_set(err, CC_UNAVAILABLE, "the TLS connection is closed");

    while (rc == 0) {
        size_t written;

        ERR_clear_error();
        int result = SSL_write_ex(stream->ssl, bytes, count, &written);
        if (result == 1)
            return 0;
        rc = await_socket(stream, result, "TLS write", err);
    }
    stream->can_write = false;
    return rc;
}

struct cc_http_security cc_tls_pinned_port(struct cc_tls_pinned *tls) {
    return (struct cc_http_security){.open = stream_open,
                                     .read = stream_read,
                                     .write = stream_write,
                                     .finish = stream_finish,
                                     .close = stream_close,
                                     .ctx = tls};
}
