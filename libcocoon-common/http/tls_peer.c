/* The names in a client's certificate. */
#include <mbedtls/oid.h>
#include <string.h>

#include "base/alloc.h"
#include "http/tls_internal.h"

/* NULL for a name that is too long or has a NUL. */
static char *name_text(const mbedtls_x509_buf *value) {
    if (value->len > CC_TLS_NAME_BYTES_MAX || memchr(value->p, 0, value->len))
        return nullptr;
    return cc_xstrndup((const char *)value->p, value->len);
}

static bool take_name(struct cc_tls_peer *peer, const mbedtls_x509_name *name) {
    if (MBEDTLS_OID_CMP(MBEDTLS_OID_AT_CN, &name->oid) == 0) {
        /* Go takes the last of several common names. */
        free(peer->common_name);
        peer->common_name = name_text(&name->val);
        return peer->common_name != nullptr;
    }
    if (MBEDTLS_OID_CMP(MBEDTLS_OID_AT_ORGANIZATION, &name->oid) != 0)
        return true;
    char *organization = peer->organization_count < CC_TLS_ORGANIZATIONS_MAX ? name_text(&name->val) : nullptr;
    if (organization)
        peer->organizations[peer->organization_count++] = organization;
    return organization != nullptr;
}

struct cc_tls_peer *cc_tls_peer_new(const mbedtls_ssl_context *ssl) {
    const mbedtls_x509_crt *certificate = mbedtls_ssl_get_peer_cert(ssl);

    if (!certificate)
        return nullptr;
    struct cc_tls_peer *peer = CC_NEW(struct cc_tls_peer);
    peer->is_trusted = mbedtls_ssl_get_verify_result(ssl) == 0;
    peer->organizations = (char **)cc_xcalloc(CC_TLS_ORGANIZATIONS_MAX, sizeof *peer->organizations);
    for (const mbedtls_x509_name *name = &certificate->subject; name; name = name->next)
        if (name->oid.p && !take_name(peer, name))
            peer->is_trusted = false;
    if (!peer->common_name)
        peer->common_name = cc_xstrdup("");
    return peer;
}

void cc_tls_peer_free(struct cc_tls_peer *peer) {
    if (!peer)
        return;
    for (size_t i = 0; i < peer->organization_count; i++)
        free(peer->organizations[i]);
    free((void *)peer->organizations);
    free(peer->common_name);
    free(peer);
}
