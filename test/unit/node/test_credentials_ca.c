/* Goal: all nodes sign with one CA, none replaces it, and a strict client accepts its certificates. */
#include <check.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <openssl/x509v3.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/text.h"
#include "credentials/ca_pem.h"
#include "http/tls_server.h"
#include "http/x509.h"
#include "meta/credentials.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/runner.h"

#define DOMAIN "api.example.com"
#define DAY_S INT64_C(86400)

static struct fake_kube *server;
static struct cc_kube kube;
static struct cc_arena arena;

static const char *encoded(const char *text) {
    char *result cc_cleanup(cc_free_p) = cc_base64_encode(text, strlen(text));

    return cc_arena_strdup(&arena, result);
}

static void store(struct vk_ca_pem pem) {
    fake_kube_put_text(server,
                       cc_arena_printf(&arena,
                                       "{'apiVersion':'v1','kind':'Secret','metadata':{'namespace':'ns','name':'ca'},"
                                       "'type':'%s','data':{'tls.crt':'%s','tls.key':'%s','ca.crt':'%s'}}",
                                       CC_SECRET_TYPE_EGRESS_CA, encoded(pem.certificate), encoded(pem.key),
                                       encoded(pem.other_roots)));
}

static struct vk_ca_pem generate(int64_t days_ago) {
    struct cc_wall then = {cc_now_wall().ns - days_ago * DAY_S * CC_NS_PER_S};
    struct vk_ca_pem pem;

    ck_assert_int_eq(vk_ca_generate(then, &arena, &pem, NULL), 0);
    return pem;
}

static X509 *read_certificate(const char *text) {
    BIO *bio = BIO_new_mem_buf(text, -1);
    X509 *certificate = PEM_read_bio_X509(bio, NULL, NULL, NULL);

    BIO_free(bio);
    return certificate;
}

static const char *text_of(BIO *bio) {
    char *text cc_cleanup(cc_free_p) = cc_x509_take_text(bio);

    return cc_arena_strdup(&arena, text);
}

/* As `openssl verify -x509_strict -purpose sslserver -verify_hostname`. */
static int verify(const char *roots, const char *issued, const char *domain, int64_t days_later) {
    X509 *root = read_certificate(roots), *certificate = read_certificate(issued);
    X509_STORE *trusted = X509_STORE_new();
    X509_STORE_CTX *context = X509_STORE_CTX_new();

    ck_assert(X509_STORE_add_cert(trusted, root) && X509_STORE_CTX_init(context, trusted, certificate, NULL));
    X509_STORE_CTX_set_flags(context, X509_V_FLAG_X509_STRICT | X509_V_FLAG_CHECK_SS_SIGNATURE);
    X509_STORE_CTX_set_purpose(context, X509_PURPOSE_SSL_SERVER);
    X509_STORE_CTX_set_time(context, 0, cc_now_wall().ns / CC_NS_PER_S + days_later * DAY_S);
    X509_VERIFY_PARAM_set1_host(X509_STORE_CTX_get0_param(context), domain, 0);
    int result = X509_verify_cert(context) == 1 ? X509_V_OK : X509_STORE_CTX_get_error(context);

    X509_STORE_CTX_free(context);
    X509_STORE_free(trusted);
    X509_free(certificate);
    X509_free(root);
    return result;
}

/* Returns the roots. */
static const char *load_and_issue(const char *domain) {
    struct vk_ca *ca = NULL;
    struct cc_err err = {0};
    const char *issued = NULL;

    ck_assert_msg(vk_ca_load(&kube, "ns", "ca", &ca, &err) == 0, "%s", err.msg);
    ck_assert_int_eq(vk_ca_issue(ca, "a.example,DNS:b.example", cc_now_wall(), &arena, &issued, NULL), CC_INVALID);
    ck_assert_msg(vk_ca_issue(ca, domain, cc_now_wall(), &arena, &issued, &err) == 0, "%s", err.msg);
    const char *roots = cc_arena_strdup(&arena, vk_ca_roots(ca));

    vk_ca_free(ca);
    ck_assert(cc_tls_pair_belongs(issued, issued) && !cc_tls_pair_belongs(roots, issued) && !strstr(issued, "\n\n"));
    ck_assert_int_eq(verify(roots, issued, domain, -300), X509_V_OK);
    ck_assert_int_eq(verify(roots, issued, domain, VK_CA_CERTIFICATE_DAYS - 1), X509_V_OK);
    ck_assert_int_eq(verify(roots, issued, domain, VK_CA_CERTIFICATE_DAYS + 1), X509_V_ERR_CERT_HAS_EXPIRED);
    ck_assert_int_eq(verify(roots, issued, "other.example.com", 0), X509_V_ERR_HOSTNAME_MISMATCH);
    return roots;
}

static void expect_error(int code, const char *part) {
    struct vk_ca *ca = NULL;
    struct cc_err err = {0};

    ck_assert_int_eq(vk_ca_load(&kube, "ns", "ca", &ca, &err), code);
    ck_assert_msg(strstr(err.msg, part) && strstr(err.msg, "ns/ca") && !strstr(err.msg, "PRIVATE"), "%s", err.msg);
    ck_assert_ptr_null(ca);
}

static void is_created_once(void) {
    const char *roots = load_and_issue(DOMAIN);

    ck_assert_str_eq(load_and_issue(cc_arena_printf(&arena, "a%062d.b%062d.c%062d.d%060d", 0, 0, 0, 0)), roots);
    ck_assert_uint_eq(fake_kube_writes(server), 1);
}

static void store_before_patch(void *pem, const char *method, const char *path CC_UNUSED) {
    if (cc_text_equal(method, "PATCH"))
        store(*(struct vk_ca_pem *)pem);
}

static void loser_of_a_race_uses_the_winners(void) {
    struct vk_ca_pem winner = generate(0);

    fake_kube_on_request(server, store_before_patch, &winner);
    ck_assert_str_eq(load_and_issue(DOMAIN), winner.certificate);
}

static void survives_lost_requests_and_responses(void) {
    fake_kube_fail(server, &(struct fake_kube_fault){.kind = FAKE_KUBE_LOST_BEFORE, .method = "PATCH", .count = 4});
    expect_error(CC_UNAVAILABLE, "still empty");
    fake_kube_fail(server, &(struct fake_kube_fault){.kind = FAKE_KUBE_LOST_AFTER, .method = "PATCH"});
    const char *roots = load_and_issue(DOMAIN);

    ck_assert_str_eq(encoded(roots), fake_kube_text(server, "secrets", "ns", "ca", "data/tls.crt"));
}

static void roots_have_no_key_and_no_duplicate(void) {
    struct vk_ca_pem old = generate(3000), next = generate(0);

    store((struct vk_ca_pem){cc_arena_printf(&arena, "%s%s", old.key, old.certificate), old.key,
                             cc_arena_printf(&arena, "%s%s%s", next.certificate, next.key, old.certificate)});
    ck_assert_str_eq(load_and_issue(DOMAIN), cc_arena_printf(&arena, "%s%s", old.certificate, next.certificate));
}

/* Frees the key. */
static void store_with_key(EVP_PKEY *key) {
    X509 *root = read_certificate(generate(0).certificate);
    BIO *root_text = BIO_new(BIO_s_mem()), *key_text = BIO_new(BIO_s_mem());

    ck_assert(X509_set_pubkey(root, key) && X509_sign(root, key, NULL) > 0 && PEM_write_bio_X509(root_text, root) &&
              PEM_write_bio_PrivateKey(key_text, key, NULL, NULL, 0, NULL, NULL));
    store((struct vk_ca_pem){text_of(root_text), text_of(key_text), ""});
    X509_free(root);
    EVP_PKEY_free(key);
}

static void accepts_an_administrators_key(void) {
    store_with_key(EVP_RSA_gen(2048));
    load_and_issue(DOMAIN);
    store_with_key(EVP_PKEY_Q_keygen(NULL, NULL, "ED25519"));
    load_and_issue(DOMAIN);
    store_with_key(EVP_RSA_gen(1024));
    expect_error(CC_INVALID, "too weak");
}

static void never_replaces_an_invalid_one(void) {
    struct vk_ca_pem good = generate(0);
    struct cc_tls_pair leaf;

    ck_assert_int_eq(cc_tls_self_signed("n1", "", cc_now_wall().ns / CC_NS_PER_S, &leaf, NULL), 0);
    const struct {
        struct vk_ca_pem pem;
        const char *cause;
    } rows[] = {
        {{"", good.key, ""}, "tls.crt is not"},
        {{good.certificate, "", ""}, "tls.key is not"},
        {{good.certificate, leaf.key, ""}, "does not match"},
        {{leaf.certificate, leaf.key, ""}, "CA:TRUE"},
        {{good.certificate, good.key, cc_arena_printf(&arena, "%s%.200s", good.certificate, good.certificate)},
         "ca.crt"},
        {{good.certificate, good.key, cc_arena_printf(&arena, "%*s", VK_CA_ROOTS_BYTES_MAX + 1, "")}, "exceeds"},
        {generate(3700), "expired"},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        store(rows[i].pem);
        expect_error(CC_INVALID, rows[i].cause);
    }
    ck_assert_uint_eq(fake_kube_writes(server), 0);
    cc_tls_pair_done(&leaf);
}

static void errors_give_the_remedy(void) {
    fake_kube_fail(server, &(struct fake_kube_fault){.method = "PATCH", .status = 403, .message = "PRIVATE"});
    expect_error(CC_DENIED, "node.environmentNamespaces");
    fake_kube_fail(server, &(struct fake_kube_fault){.method = "PATCH", .status = 422, .message = "PRIVATE"});
    expect_error(CC_INVALID, "immutable");
    ck_assert(fake_kube_touch(server, "secrets", "ns", "ca", "{'type':'Opaque'}"));
    expect_error(CC_INVALID, CC_SECRET_TYPE_EGRESS_CA);
    ck_assert(fake_kube_drop(server, "secrets", "ns", "ca"));
    expect_error(CC_NOT_FOUND, "backup");
}

static void (*const CASES[])(void) = {
    is_created_once,
    loser_of_a_race_uses_the_winners,
    survives_lost_requests_and_responses,
    roots_have_no_key_and_no_duplicate,
    accepts_an_administrators_key,
    never_replaces_an_invalid_one,
    errors_give_the_remedy,
};

static void run_case(void *index) {
    server = fake_kube_new(NULL);
    kube = (struct cc_kube){.transport = fake_kube_transport(server)};
    store((struct vk_ca_pem){"", "", ""});
    CASES[*(int *)index]();
    fake_kube_free(server);
    cc_arena_done(&arena);
}

START_TEST(ca__cases) {
    cc_test_run_virtual(run_case, &_i);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("ca");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, ca__cases, 0, CC_ARRAY_LENGTH(CASES));
    return cc_test_main("credentials_ca", tcase);
}
