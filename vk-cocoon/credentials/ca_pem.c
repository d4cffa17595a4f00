#include "credentials/ca_pem.h"

#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/text.h"
#include "http/x509.h"
#include "meta/egress.h"

#define CA_DAYS 3653
#define BACKDATED_DAYS 365
#define COMMON_NAME_BYTES_MAX 64
#define SERIAL_BITS 127
#define SECURITY_LEVEL 2 /* what Debian's and Python's TLS clients demand: RSA of 2048 bits, and no SHA-1 */

struct vk_ca {
    STACK_OF(X509) * certificates; /* the first signs */
    EVP_PKEY *key;
    char *roots;
};

CC_DEFINE_CLEANUP(X509, X509_free)
CC_DEFINE_CLEANUP(X509_STORE_CTX, X509_STORE_CTX_free)
CC_DEFINE_CLEANUP(EVP_PKEY, EVP_PKEY_free)
CC_DEFINE_CLEANUP(BIGNUM, BN_free)
CC_DEFINE_CLEANUP(BIO, BIO_free)

/* --- writing ------------------------------------------------------------------------------------------------------ */

static bool add_name(X509 *certificate, int nid, const char *text) {
    return X509_NAME_add_entry_by_NID(X509_get_subject_name(certificate), nid, MBSTRING_UTF8,
                                      (const unsigned char *)text, -1, -1, 0);
}

/* What the CA's and the servers' certificates have in common. */
static bool fill(X509 *certificate, EVP_PKEY *key, const char *name, struct cc_wall now, int days) {
    BIGNUM *serial cc_cleanup(BN_free_p) = BN_new();
    time_t now_s = now.ns / CC_NS_PER_S;

    return certificate && key && serial && BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) &&
           BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate)) &&
           X509_set_version(certificate, X509_VERSION_3) &&
           ASN1_TIME_adj(X509_getm_notBefore(certificate), now_s, -BACKDATED_DAYS, 0) &&
           ASN1_TIME_adj(X509_getm_notAfter(certificate), now_s, days, 0) &&
           add_name(certificate, NID_organizationName, "Cocoon") &&
           (strlen(name) > COMMON_NAME_BYTES_MAX || add_name(certificate, NID_commonName, name)) &&
           X509_set_pubkey(certificate, key) &&
           cc_x509_add_extension(certificate, certificate, NID_subject_key_identifier, "hash");
}

/* The digest is the key's default, because an Ed25519 key accepts no other. */
static bool sign(X509 *certificate, X509 *issuer, EVP_PKEY *issuer_key) {
    return X509_set_issuer_name(certificate, X509_get_subject_name(issuer)) &&
           cc_x509_add_extension(certificate, issuer, NID_authority_key_identifier,
                                 issuer == certificate ? "keyid:always" : "keyid,issuer") &&
           X509_sign(certificate, issuer_key, NULL) > 0;
}

/* Either may be NULL. */
static bool write_pem(const X509 *certificate, const EVP_PKEY *key, struct cc_arena *arena, const char **ret) {
    BIO *bio = BIO_new(BIO_s_mem());
    bool is_written = bio && (!certificate || PEM_write_bio_X509(bio, certificate)) &&
                      (!key || PEM_write_bio_PrivateKey(bio, key, NULL, NULL, 0, NULL, NULL));
    char *text cc_cleanup(cc_free_p) = cc_x509_take_text(bio);

    *ret = cc_arena_strdup(arena, text);
    return is_written;
}

/* Some clients look a root up by its name alone, so the two CAs of a rotation must have different names. */
static bool make_name(struct cc_arena *arena, const char **ret) {
    uint8_t bytes[4];
    char suffix[2 * sizeof bytes + 1];

    if (RAND_bytes(bytes, sizeof bytes) != 1)
        return false;
    cc_hex_encode(bytes, sizeof bytes, suffix);
    *ret = cc_arena_printf(arena, "Cocoon egress CA %s", suffix);
    return true;
}

int vk_ca_generate(struct cc_wall now, struct cc_arena *arena, struct vk_ca_pem *ret, struct cc_err *err) {
    EVP_PKEY *key cc_cleanup(EVP_PKEY_free_p) = EVP_EC_gen("P-256");
    X509 *root cc_cleanup(X509_free_p) = X509_new();
    const char *name = NULL;

    *ret = (struct vk_ca_pem){"", "", ""};
    bool is_made = make_name(arena, &name) && fill(root, key, name, now, CA_DAYS) &&
                   cc_x509_add_extension(root, root, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") &&
                   cc_x509_add_extension(root, root, NID_key_usage, "critical,keyCertSign,cRLSign") &&
                   sign(root, root, key) && write_pem(root, NULL, arena, &ret->certificate) &&
                   write_pem(NULL, key, arena, &ret->key);

    ERR_clear_error(); /* libcurl reads this thread's error queue */
    return is_made ? 0 : cc_err_set(err, CC_IO, "libcrypto could not create a CA");
}

/* Why a guest that trusts the roots would reject the certificate, or NULL. */
static const char *verify(const struct vk_ca *ca, X509 *certificate, struct cc_wall now) {
    X509_STORE_CTX *context cc_cleanup(X509_STORE_CTX_free_p) = X509_STORE_CTX_new();

    if (!context || !X509_STORE_CTX_init(context, NULL, certificate, NULL))
        return "libcrypto could not verify it";
    X509_STORE_CTX_set0_trusted_stack(context, ca->certificates);
    X509_STORE_CTX_set_time(context, 0, now.ns / CC_NS_PER_S);
    X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(context), SECURITY_LEVEL);
    return X509_verify_cert(context) == 1 ? NULL : X509_verify_cert_error_string(X509_STORE_CTX_get_error(context));
}

int vk_ca_issue(const struct vk_ca *ca, const char *domain, struct cc_wall now, struct cc_arena *arena,
                const char **ret, struct cc_err *err) {
    if (!cc_egress_name_is_valid(domain))
        return cc_err_set(err, CC_INVALID, "issue a certificate: the name is not a lower-case domain name");
    EVP_PKEY *key cc_cleanup(EVP_PKEY_free_p) = EVP_EC_gen("P-256");
    X509 *server cc_cleanup(X509_free_p) = X509_new();
    X509 *issuer = sk_X509_value(ca->certificates, 0);
    bool is_made =
        fill(server, key, domain, now, VK_CA_CERTIFICATE_DAYS) &&
        cc_x509_add_extension(server, issuer, NID_basic_constraints, "critical,CA:FALSE") &&
        cc_x509_add_extension(server, issuer, NID_key_usage, "critical,digitalSignature") &&
        cc_x509_add_extension(server, issuer, NID_ext_key_usage, "serverAuth") &&
        cc_x509_add_extension(server, issuer, NID_subject_alt_name, cc_arena_printf(arena, "DNS:%s", domain)) &&
        sign(server, issuer, ca->key) && write_pem(server, key, arena, ret);
    const char *problem = is_made ? verify(ca, server, now) : "libcrypto could not sign it";

    ERR_clear_error();
    return problem ? cc_err_set(err, CC_INVALID, "issue a certificate for %s: %s; check the egress CA's Secret", domain,
                                problem)
                   : 0;
}

/* --- reading ------------------------------------------------------------------------------------------------------ */

static bool has_certificate(const struct vk_ca *ca, const X509 *certificate) {
    for (int i = 0; i < sk_X509_num(ca->certificates); i++)
        if (X509_cmp(sk_X509_value(ca->certificates, i), certificate) == 0)
            return true;
    return false;
}

/* False if the text has no certificate, or a damaged one. Other blocks are skipped. */
static bool read_certificates(struct vk_ca *ca, const char *text) {
    BIO *bio cc_cleanup(BIO_free_p) = BIO_new_mem_buf(text, -1);
    X509 *certificate = NULL;
    bool has_any = false;

    while (bio && (certificate = PEM_read_bio_X509(bio, NULL, cc_x509_no_password, NULL))) {
        has_any = true;
        if (has_certificate(ca, certificate) || sk_X509_push(ca->certificates, certificate) <= 0)
            X509_free(certificate);
    }
    return has_any && ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
}

/* From the parsed certificates, so that a key which was stored beside them reaches no guest. */
static bool write_roots(struct vk_ca *ca) {
    BIO *bio = BIO_new(BIO_s_mem());
    bool is_written = bio != NULL;

    for (int i = 0; is_written && i < sk_X509_num(ca->certificates); i++)
        is_written = PEM_write_bio_X509(bio, sk_X509_value(ca->certificates, i));
    ca->roots = cc_x509_take_text(bio);
    return is_written && strlen(ca->roots) <= VK_CA_ROOTS_BYTES_MAX;
}

static int parse_into(struct vk_ca *ca, const struct vk_ca_pem *pem, struct cc_wall now, struct cc_err *err) {
    BIO *key_text cc_cleanup(BIO_free_p) = BIO_new_mem_buf(pem->key, -1);

    if (strlen(pem->certificate) > VK_CA_ROOTS_BYTES_MAX || strlen(pem->key) > VK_CA_ROOTS_BYTES_MAX ||
        strlen(pem->other_roots) > VK_CA_ROOTS_BYTES_MAX)
        return cc_err_set(err, CC_INVALID, "tls.crt, tls.key or ca.crt exceeds %d bytes", VK_CA_ROOTS_BYTES_MAX);
    if (!read_certificates(ca, pem->certificate))
        return cc_err_set(err, CC_INVALID, "tls.crt is not a PEM certificate");
    if (*pem->other_roots && !read_certificates(ca, pem->other_roots))
        return cc_err_set(err, CC_INVALID, "ca.crt is not a list of PEM certificates");
    if (!write_roots(ca))
        return cc_err_set(err, CC_INVALID, "tls.crt and ca.crt together exceed %d bytes", VK_CA_ROOTS_BYTES_MAX);
    X509 *signer = sk_X509_value(ca->certificates, 0);

    ca->key = key_text ? PEM_read_bio_PrivateKey(key_text, NULL, cc_x509_no_password, NULL) : NULL;
    if (!ca->key)
        return cc_err_set(err, CC_INVALID, "tls.key is not an unencrypted PEM private key");
    if (X509_check_private_key(signer, ca->key) != 1)
        return cc_err_set(err, CC_INVALID, "tls.key does not match the first certificate in tls.crt");
    if (X509_check_ca(signer) != 1)
        return cc_err_set(err, CC_INVALID, "tls.crt lacks CA:TRUE or the key usage keyCertSign");
    const char *problem = verify(ca, signer, now);

    return problem ? cc_err_set(err, CC_INVALID, "guests would reject tls.crt: %s", problem) : 0;
}

int vk_ca_parse(const struct vk_ca_pem *pem, struct cc_wall now, struct vk_ca **ret, struct cc_err *err) {
    struct vk_ca *ca = cc_xcalloc(1, sizeof *ca);

    ca->certificates = sk_X509_new_null();
    int rc = parse_into(ca, pem, now, err);

    ERR_clear_error();
    if (rc != 0)
        vk_ca_free(ca);
    *ret = rc == 0 ? ca : NULL;
    return rc;
}

void vk_ca_free(struct vk_ca *ca) {
    if (!ca)
        return;
    sk_X509_pop_free(ca->certificates, X509_free);
    EVP_PKEY_free(ca->key);
    free(ca->roots);
    free(ca);
}

const char *vk_ca_roots(const struct vk_ca *ca) {
    return ca->roots;
}
