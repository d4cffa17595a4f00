/* The keys and settings of a TLS server, and all that differs between mbedTLS 2.28 and 3.6. */
#include <errno.h>
#include <mbedtls/ecdsa.h>
#include <mbedtls/error.h>
#include <mbedtls/oid.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/text.h"
#include "http/tls_internal.h"

#define RSA_BITS_MIN 2048
#define CURVE_BITS_MIN 256
#define HELLO_SESSION_AT 43 /* after the headers of the record and of the message, the version and the random bytes */
#define CHACHA_SUITE 0x1303

/* mbedTLS computes GCM one block at a time, so ChaCha20 takes a third less time even where the CPU has AES-NI. */
static const int suites[] = {
#if CC_TLS_HAS_1_3
    MBEDTLS_TLS1_3_AES_128_GCM_SHA256,
    MBEDTLS_TLS1_3_AES_256_GCM_SHA384,
    MBEDTLS_TLS1_3_CHACHA20_POLY1305_SHA256,
#endif
    MBEDTLS_TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
    MBEDTLS_TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
    MBEDTLS_TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
    MBEDTLS_TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
    MBEDTLS_TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
    MBEDTLS_TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
    0,
};
#define AES_SUITES_OF_1_3 (CC_TLS_HAS_1_3 ? 2 : 0) /* at the start of that list */

int cc_tls_error(struct cc_err *err, enum cc_code code, int result, const char *what) {
    char reason[160];

    mbedtls_strerror(result, reason, sizeof reason);
    return cc_err_set(err, code, "%s: %s", what, reason);
}

static int random_bytes(void *ctx CC_UNUSED, unsigned char *bytes, size_t count) {
    for (size_t at = 0; at < count;) {
        ssize_t got = TEMP_FAILURE_RETRY(getrandom(bytes + at, count - at, 0));

        if (got <= 0)
            return MBEDTLS_ERR_SSL_INTERNAL_ERROR;
        at += (size_t)got;
    }
    return 0;
}

#if MBEDTLS_VERSION_MAJOR >= 3
/* TLS 1.3 needs the PSA subsystem. Repeated calls do nothing. */
static int start_library(struct cc_err *err) {
    psa_status_t status = psa_crypto_init();

    return status == PSA_SUCCESS ? 0 : cc_err_set(err, CC_IO, "initialize mbedTLS: PSA error %d", (int)status);
}

static int parse_key(mbedtls_pk_context *key, const char *text) {
    return mbedtls_pk_parse_key(key, (const unsigned char *)text, strlen(text) + 1, nullptr, 0, random_bytes, nullptr);
}

static bool is_pair(const struct cc_tls_context *context) {
    return mbedtls_pk_check_pair(&context->certificate.pk, &context->key, random_bytes, nullptr) == 0;
}

/* This version has the tables built in. */
static void keep_curve_table(mbedtls_pk_context *key CC_UNUSED) {}

/* The cheapest curve comes first. In TLS 1.3 the client's key share decides, which saves a round trip. */
static void choose_protocols(mbedtls_ssl_config *config) {
    static const uint16_t groups[] = {MBEDTLS_SSL_IANA_TLS_GROUP_SECP256R1, MBEDTLS_SSL_IANA_TLS_GROUP_X25519,
                                      MBEDTLS_SSL_IANA_TLS_GROUP_SECP384R1, MBEDTLS_SSL_IANA_TLS_GROUP_SECP521R1,
                                      MBEDTLS_SSL_IANA_TLS_GROUP_NONE};

    mbedtls_ssl_conf_groups(config, groups);
    mbedtls_ssl_conf_min_tls_version(config, MBEDTLS_SSL_VERSION_TLS1_2);
#if CC_TLS_HAS_1_3
    mbedtls_ssl_conf_tls13_key_exchange_modes(config, MBEDTLS_SSL_TLS1_3_KEY_EXCHANGE_MODE_EPHEMERAL);
#endif
}
#else
static int start_library(struct cc_err *err CC_UNUSED) {
    return 0;
}

static int parse_key(mbedtls_pk_context *key, const char *text) {
    return mbedtls_pk_parse_key(key, (const unsigned char *)text, strlen(text) + 1, nullptr, 0);
}

static bool is_pair(const struct cc_tls_context *context) {
    return mbedtls_pk_check_pair(&context->certificate.pk, &context->key) == 0;
}

/* A parsed key computes a table of its curve's points for each signature. One of the type ECDSA keeps that table. */
static void keep_curve_table(mbedtls_pk_context *key) {
    mbedtls_pk_context kept;

    if (mbedtls_pk_get_type(key) != MBEDTLS_PK_ECKEY)
        return;
    mbedtls_pk_init(&kept);
    if (mbedtls_pk_setup(&kept, mbedtls_pk_info_from_type(MBEDTLS_PK_ECDSA)) == 0 &&
        mbedtls_ecdsa_from_keypair(mbedtls_pk_ec(kept), mbedtls_pk_ec(*key)) == 0) {
        mbedtls_pk_free(key);
        *key = kept;
    } else {
        mbedtls_pk_free(&kept);
    }
}

/* The cheapest curve comes first. */
static void choose_protocols(mbedtls_ssl_config *config) {
    static const mbedtls_ecp_group_id curves[] = {MBEDTLS_ECP_DP_CURVE25519, MBEDTLS_ECP_DP_SECP256R1,
                                                  MBEDTLS_ECP_DP_SECP384R1, MBEDTLS_ECP_DP_SECP521R1,
                                                  MBEDTLS_ECP_DP_NONE};

    mbedtls_ssl_conf_curves(config, curves);
    mbedtls_ssl_conf_min_version(config, MBEDTLS_SSL_MAJOR_VERSION_3, MBEDTLS_SSL_MINOR_VERSION_3);
}
#endif

/* Positive: the number of certificates that could not be read. The length of a PEM text includes its NUL. */
static int parse_certificates(mbedtls_x509_crt *chain, const char *text) {
    return mbedtls_x509_crt_parse(chain, (const unsigned char *)text, strlen(text) + 1);
}

static int use_pair(struct cc_tls_context *context, const char *certificate, const char *key, struct cc_err *err) {
    if (parse_certificates(&context->certificate, certificate) != 0)
        return cc_err_set(err, CC_INVALID,
                          "the serving certificate or its chain is not a readable PEM certificate with RSA or ECDSA");
    if (parse_key(&context->key, key) != 0)
        return cc_err_set(err, CC_INVALID,
                          "the key of the serving certificate is not an unencrypted PEM key for RSA or ECDSA");
    if (!is_pair(context))
        return cc_err_set(err, CC_INVALID, "the serving certificate and its key do not belong together");
    size_t bits = mbedtls_pk_get_bitlen(&context->key);
    size_t least = mbedtls_pk_can_do(&context->key, MBEDTLS_PK_RSA) ? RSA_BITS_MIN : CURVE_BITS_MIN;
    if (bits < least)
        return cc_err_set(err, CC_INVALID, "the key of the serving certificate has %zu bits; use at least %zu", bits,
                          least);
    keep_curve_table(&context->key);
    return 0;
}

/* As in Go's certificate pools, one that cannot be read does not spoil the others. */
static int use_authorities(struct cc_tls_context *context, const char *bundle, struct cc_err *err) {
    if (parse_certificates(&context->authorities, bundle) < 0 || context->authorities.version == 0)
        return cc_err_set(err, CC_INVALID, "the client authorities have no readable PEM certificate with RSA or ECDSA");
    for (mbedtls_x509_crt *authority = &context->authorities; authority; authority = authority->next)
        keep_curve_table(&authority->pk);
    return 0;
}

/* mbedTLS looks only at the usage of the client's own certificate. For a kubelet, each issuer must allow clients too.
 */
static int check_usage(void *ctx CC_UNUSED, mbedtls_x509_crt *certificate, int depth CC_UNUSED, uint32_t *flags) {
    if (mbedtls_x509_crt_check_extended_key_usage(certificate, MBEDTLS_OID_CLIENT_AUTH,
                                                  MBEDTLS_OID_SIZE(MBEDTLS_OID_CLIENT_AUTH)) != 0)
        *flags |= MBEDTLS_X509_BADCERT_EXT_KEY_USAGE;
    return 0;
}

/* There is no session cache and no ticket, so each connection's certificate is checked by the rules of that moment.
 * kube-apiserver never resumes a session, and before 3.6.8 a ticket of TLS 1.3 let anybody resume one with TLS 1.2. */
static int configure(struct cc_tls_context *context, mbedtls_ssl_config *config, const int *allowed,
                     struct cc_err *err) {
    bool has_authorities = context->authorities.version != 0;
    int result = mbedtls_ssl_config_defaults(config, MBEDTLS_SSL_IS_SERVER, MBEDTLS_SSL_TRANSPORT_STREAM,
                                             MBEDTLS_SSL_PRESET_DEFAULT);

    if (result == 0)
        result = mbedtls_ssl_conf_own_cert(config, &context->certificate, &context->key);
    if (result != 0)
        return cc_tls_error(err, CC_INVALID, result, "set up TLS");
    choose_protocols(config);
    mbedtls_ssl_conf_rng(config, random_bytes, nullptr);
    mbedtls_ssl_conf_ciphersuites(config, allowed);
    mbedtls_ssl_conf_renegotiation(config, MBEDTLS_SSL_RENEGOTIATION_DISABLED);
    mbedtls_ssl_conf_cert_profile(config, &mbedtls_x509_crt_profile_next); /* at least SHA-256, P-256 and RSA-2048 */
    mbedtls_ssl_conf_verify(config, check_usage, nullptr);
    /* A client with a bad certificate gets a 401 instead of a failed handshake. */
    mbedtls_ssl_conf_authmode(config, has_authorities ? MBEDTLS_SSL_VERIFY_OPTIONAL : MBEDTLS_SSL_VERIFY_NONE);
    if (has_authorities)
        mbedtls_ssl_conf_ca_chain(config, &context->authorities, nullptr);
    return 0;
}

int cc_tls_context_new(const char *certificate, const char *key, const char *authorities, struct cc_tls_context **ret,
                       struct cc_err *err) {
    struct cc_tls_context *context = CC_NEW(struct cc_tls_context);

    context->references = 1;
    mbedtls_ssl_config_init(&context->config);
    mbedtls_ssl_config_init(&context->chacha_config);
    mbedtls_x509_crt_init(&context->certificate);
    mbedtls_x509_crt_init(&context->authorities);
    mbedtls_pk_init(&context->key);
    int rc = start_library(err);
    if (rc == 0 && certificate)
        rc = use_pair(context, certificate, key, err);
    if (rc == 0 && !cc_text_is_empty(authorities))
        rc = use_authorities(context, authorities, err);
    if (rc == 0)
        rc = configure(context, &context->config, suites, err);
    if (rc == 0)
        rc = configure(context, &context->chacha_config, suites + AES_SUITES_OF_1_3, err);
    if (rc == 0)
        *ret = context;
    else
        cc_tls_context_unref(context);
    return rc;
}

void cc_tls_context_unref(struct cc_tls_context *context) {
    if (!context || --context->references > 0)
        return;
    mbedtls_ssl_config_free(&context->config);
    mbedtls_ssl_config_free(&context->chacha_config);
    mbedtls_x509_crt_free(&context->certificate);
    mbedtls_x509_crt_free(&context->authorities);
    mbedtls_pk_free(&context->key);
    free(context);
}

static size_t read_uint16(const uint8_t *bytes) {
    return (size_t)bytes[0] << 8 | bytes[1];
}

/* In TLS 1.3 mbedTLS takes the client's first suite, which is AES for most. So a client that offers ChaCha20 is left no
 * other choice. The handshake validates the hello; a wrong guess here can only make it fail. RFC 8446 4.1.2. */
const mbedtls_ssl_config *cc_tls_context_config(const struct cc_tls_context *context, const uint8_t *hello,
                                                size_t count) {
    size_t list = count > HELLO_SESSION_AT ? HELLO_SESSION_AT + 1 + (size_t)hello[HELLO_SESSION_AT] : count;

    for (size_t at = list + 2; at + 2 <= count && at < list + 2 + read_uint16(hello + list); at += 2)
        if (read_uint16(hello + at) == CHACHA_SUITE)
            return &context->chacha_config;
    return &context->config;
}
