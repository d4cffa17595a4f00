/* The settings and the key of a server with pinned keys. */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <sys/param.h>

#include "http/tls_pinned_internal.h"
#include "http/x509.h"

#define SUITES "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"
#define SECURITY_LEVEL 2 /* no RSA key below 2,048 bits, and no SHA-1 */
#define READ_AHEAD_BYTES (4 * (size_t)SSL3_RT_MAX_PLAIN_LENGTH)

static bool use_pair(SSL_CTX *context, const struct cc_tls_pair *pair) {
    BIO *certificate_text = BIO_new_mem_buf(pair->certificate, -1), *key_text = BIO_new_mem_buf(pair->key, -1);
    X509 *certificate =
        certificate_text ? PEM_read_bio_X509(certificate_text, nullptr, cc_x509_no_password, nullptr) : nullptr;
    EVP_PKEY *key = key_text ? PEM_read_bio_PrivateKey(key_text, nullptr, cc_x509_no_password, nullptr) : nullptr;
    bool is_used = certificate && key && SSL_CTX_use_cert_and_key(context, certificate, key, nullptr, 1) == 1;

    EVP_PKEY_free(key);
    X509_free(certificate);
    BIO_free(key_text);
    BIO_free(certificate_text);
    return is_used;
}

static bool configure(SSL_CTX *context) {
    SSL_CTX_set_security_level(context, MAX(SSL_CTX_get_security_level(context), SECURITY_LEVEL));
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET | SSL_OP_CIPHER_SERVER_PREFERENCE);
    SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN | SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_read_ahead(context, 1);
    SSL_CTX_set_default_read_buffer_len(context, READ_AHEAD_BYTES);
    return SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1 && SSL_CTX_set_num_tickets(context, 0) == 1 &&
           SSL_CTX_set_ciphersuites(context, SUITES) == 1;
}

SSL_CTX *cc_tls_pinned_context_new(const struct cc_tls_pair *pair) {
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());
    bool is_ready = context && configure(context) && use_pair(context, pair);

    ERR_clear_error();
    if (is_ready)
        return context;
    SSL_CTX_free(context);
    return nullptr;
}
