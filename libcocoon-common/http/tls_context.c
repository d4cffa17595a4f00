/* The settings and keys of a TLS server. */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/text.h"
#include "http/tls_internal.h"
#include "http/x509.h"

#define SUITES_1_3 "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"
#define SUITES_1_2 "ECDHE+AES128+AESGCM:ECDHE+AESGCM:ECDHE+CHACHA20"
#define SECURITY_LEVEL 2 /* no RSA key below 2,048 bits, and no SHA-1 */
#define READ_AHEAD_BYTES (4 * (size_t)SSL3_RT_MAX_PLAIN_LENGTH)

int cc_tls_take_error(struct cc_err *err, enum cc_code code, const char *what) {
    const char *reason = ERR_reason_error_string(ERR_peek_error());

    ERR_clear_error();
    return cc_err_set(err, code, "%s: %s", what, cc_text_or(reason, "the connection was closed"));
}

SSL_CTX *cc_tls_context_new(int oldest_version) {
    ERR_clear_error();
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());

    if (!context)
        return nullptr;
    SSL_CTX_set_security_level(context, MAX(SSL_CTX_get_security_level(context), SECURITY_LEVEL));
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION | SSL_OP_CIPHER_SERVER_PREFERENCE);
    SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN | SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_read_ahead(context, 1);
    SSL_CTX_set_default_read_buffer_len(context, READ_AHEAD_BYTES);
    if (SSL_CTX_set_min_proto_version(context, oldest_version) == 1 && SSL_CTX_set_num_tickets(context, 0) == 1 &&
        SSL_CTX_set_ciphersuites(context, SUITES_1_3) == 1 && SSL_CTX_set_cipher_list(context, SUITES_1_2) == 1)
        return context;
    SSL_CTX_free(context);
    return nullptr;
}

STACK_OF(X509) * cc_tls_read_certificates(const char *text, int *ret_unreadable) {
    STACK_OF(X509) *certificates = sk_X509_new_null();
    BIO *pem = BIO_new_mem_buf(text, -1);

    cc_assert(certificates && pem);
    *ret_unreadable = 0;
    for (size_t left = SIZE_MAX; BIO_ctrl_pending(pem) < left;) {
        left = BIO_ctrl_pending(pem);
        ERR_clear_error();
        X509 *certificate = PEM_read_bio_X509(pem, nullptr, cc_x509_no_password, nullptr);

        if (certificate)
            cc_assert(sk_X509_push(certificates, certificate) > 0);
        else if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE)
            ++*ret_unreadable;
    }
    ERR_clear_error();
    BIO_free(pem);
    return certificates;
}

static int use_key(SSL_CTX *context, X509 *certificate, STACK_OF(X509) * chain, const char *text, struct cc_err *err) {
    BIO *pem = BIO_new_mem_buf(text, -1);
    EVP_PKEY *key = pem ? PEM_read_bio_PrivateKey(pem, nullptr, cc_x509_no_password, nullptr) : nullptr;
    int rc = 0;

    if (!key)
        rc = cc_err_set(err, CC_INVALID, "the key of the serving certificate is not an unencrypted PEM key");
    else if (X509_check_private_key(certificate, key) != 1)
        rc = cc_err_set(err, CC_INVALID, "the serving certificate and its key do not belong together");
    else if (SSL_CTX_use_cert_and_key(context, certificate, key, chain, 1) != 1)
        rc = cc_tls_take_error(err, CC_INVALID, "the serving certificate");
    ERR_clear_error();
    EVP_PKEY_free(key);
    BIO_free(pem);
    return rc;
}

int cc_tls_context_use_pair(SSL_CTX *context, const char *certificate, const char *key, struct cc_err *err) {
    int unreadable = 0;
    STACK_OF(X509) *chain = cc_tls_read_certificates(certificate, &unreadable);
    X509 *own = sk_X509_shift(chain);
    int rc =
        own && unreadable == 0
            ? use_key(context, own, chain, key, err)
            : cc_err_set(err, CC_INVALID, "the serving certificate or its chain is not a readable PEM certificate");

    X509_free(own);
    sk_X509_pop_free(chain, X509_free);
    return rc;
}
