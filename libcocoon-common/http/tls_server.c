#include "http/tls_server.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "http/tls_internal.h"

/* Each exec needs a handshake, so the cheapest come first. */
#define CURVES "X25519:P-256:P-384:P-521"

struct cc_tls_server {
    SSL_CTX *context; /* NULL before the first pair. It is never changed, only replaced */
    char *certificate, *key, *authorities;
};

/* NULL for a name that is too long or has a NUL. */
static char *name_text(const X509_NAME_ENTRY *entry) {
    const ASN1_STRING *value = X509_NAME_ENTRY_get_data(entry);
    const char *bytes = (const char *)ASN1_STRING_get0_data(value);
    size_t count = (size_t)ASN1_STRING_length(value);

    return count > CC_TLS_NAME_BYTES_MAX || memchr(bytes, 0, count) ? NULL : cc_xstrndup(bytes, count);
}

static bool take_name(struct cc_tls_peer *peer, const X509_NAME_ENTRY *entry) {
    int kind = OBJ_obj2nid(X509_NAME_ENTRY_get_object(entry));

    if (kind == NID_commonName) {
        /* Go takes the last of several common names. */
        free(peer->common_name);
        peer->common_name = name_text(entry);
        return peer->common_name != NULL;
    }
    if (kind != NID_organizationName)
        return true;
    char *organization = peer->organization_count < CC_TLS_ORGANIZATIONS_MAX ? name_text(entry) : NULL;
    if (organization)
        peer->organizations[peer->organization_count++] = organization;
    return organization != NULL;
}

/* contract/08 4.3.1 */
static void identify(const SSL *ssl, struct cc_tls_peer *peer) {
    const X509_NAME *subject = X509_get_subject_name(SSL_get0_peer_certificate(ssl));

    peer->is_trusted = SSL_get_verify_result(ssl) == X509_V_OK;
    peer->organizations = cc_xcalloc(CC_TLS_ORGANIZATIONS_MAX, sizeof *peer->organizations);
    for (int i = 0; i < X509_NAME_entry_count(subject); i++)
        if (!take_name(peer, X509_NAME_get_entry(subject, i)))
            peer->is_trusted = false;
    if (!peer->common_name)
        peer->common_name = cc_xstrdup("");
}

/* As for a kubelet, anyExtendedKeyUsage includes clients, and an issuer of version 3 must say that it is a CA. */
static int judge_certificate(int is_valid, X509_STORE_CTX *store) {
    X509 *certificate = X509_STORE_CTX_get_current_cert(store);

    if (!is_valid)
        return X509_STORE_CTX_get_error(store) == X509_V_ERR_INVALID_PURPOSE &&
               (X509_get_extension_flags(certificate) & EXFLAG_XKUSAGE) &&
               (X509_get_extended_key_usage(certificate) & XKU_ANYEKU);
    return X509_STORE_CTX_get_error_depth(store) == 0 ||
           (X509_get_extension_flags(certificate) & (EXFLAG_CA | EXFLAG_V1));
}

/* A client with a bad certificate gets a 401 instead of a failed handshake, so the result is only recorded. OpenSSL
 * still verifies that the client holds the private key. */
static int verify_client(X509_STORE_CTX *store, void *arg CC_UNUSED) {
    X509_STORE_CTX_set_verify_cb(store, judge_certificate);
    X509_STORE_CTX_set_error(store, X509_verify_cert(store) == 1 ? X509_V_OK : X509_V_ERR_CERT_UNTRUSTED);
    ERR_clear_error();
    return 1;
}

/* As in Go's certificate pools, one that cannot be read does not spoil the others, and each is a root even if it is not
 * self-signed. */
static int use_authorities(SSL_CTX *context, const char *bundle, struct cc_err *err) {
    X509_STORE *store = SSL_CTX_get_cert_store(context);
    int unreadable = 0;
    STACK_OF(X509) *authorities = cc_tls_read_certificates(bundle, &unreadable);
    int count = sk_X509_num(authorities);
    int rc = count > 0 ? 0 : cc_err_set(err, CC_INVALID, "the client authorities have no readable PEM certificate");

    for (int i = 0; rc == 0 && i < count; i++)
        if (X509_STORE_add_cert(store, sk_X509_value(authorities, i)) != 1 ||
            SSL_CTX_add_client_CA(context, sk_X509_value(authorities, i)) != 1)
            rc = cc_tls_take_error(err, CC_INVALID, "the client authorities");
    sk_X509_pop_free(authorities, X509_free);
    X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_cert_verify_callback(context, verify_client, NULL);
    SSL_CTX_set_max_cert_list(context, CC_TLS_CHAIN_BYTES_MAX);
    return rc;
}

static void replace(char **text, const char *value) {
    char *copy = value ? cc_xstrdup(value) : NULL;
    free(*text);
    *text = copy;
}

/* Changes nothing if it fails. Without a certificate, it only checks and keeps the authorities. */
static int configure(struct cc_tls_server *tls, const char *certificate, const char *key, const char *authorities,
                     struct cc_err *err) {
    SSL_CTX *context = cc_tls_context_new(TLS1_2_VERSION);

    if (!context || SSL_CTX_set1_groups_list(context, CURVES) != 1) {
        SSL_CTX_free(context);
        return cc_tls_take_error(err, CC_INVALID, "set up TLS");
    }
    /* HTTP and the sessions mark their own ends. */
    SSL_CTX_set_options(context, SSL_OP_IGNORE_UNEXPECTED_EOF);
    int rc = certificate ? cc_tls_context_use_pair(context, certificate, key, err) : 0;
    if (rc == 0 && !cc_text_is_empty(authorities))
        rc = use_authorities(context, authorities, err);
    if (rc == 0 && certificate) {
        SSL_CTX_free(tls->context);
        tls->context = context;
    } else {
        SSL_CTX_free(context);
    }
    if (rc == 0) {
        replace(&tls->certificate, certificate);
        replace(&tls->key, key);
        replace(&tls->authorities, authorities);
    }
    return rc;
}

struct cc_tls_server *cc_tls_server_new(void) {
    return CC_NEW(struct cc_tls_server);
}

void cc_tls_server_free(struct cc_tls_server *tls) {
    if (!tls)
        return;
    SSL_CTX_free(tls->context);
    free(tls->certificate);
    free(tls->key);
    free(tls->authorities);
    free(tls);
}

int cc_tls_server_set_pair(struct cc_tls_server *tls, const char *certificate, const char *key, struct cc_err *err) {
    return configure(tls, certificate, key, tls->authorities, err);
}

int cc_tls_server_set_client_authorities(struct cc_tls_server *tls, const char *bundle, struct cc_err *err) {
    return configure(tls, tls->certificate, tls->key, bundle, err);
}

SSL_CTX *cc_tls_server_context(const struct cc_tls_server *tls) {
    return tls->context;
}

static int stream_open(void *ctx, int fd, void **ret_stream, const struct cc_tls_peer **ret_peer, struct cc_err *err) {
    const struct cc_tls_server *tls = ctx;

    if (!tls->context)
        return cc_err_set(err, CC_UNAVAILABLE, "there is no serving certificate");
    return cc_tls_stream_open(tls->context, identify, fd, ret_stream, ret_peer, err);
}

struct cc_http_security cc_tls_server_port(struct cc_tls_server *tls) {
    return (struct cc_http_security){
        .open = stream_open,
        .read = cc_tls_stream_read,
        .write = cc_tls_stream_write,
        .finish = cc_tls_stream_finish,
        .close = cc_tls_stream_close,
        .ctx = tls,
    };
}
