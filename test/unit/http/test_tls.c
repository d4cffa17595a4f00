/* TLS of the HTTP server: pairs, authorities, identities, limits. */
#include <check.h>
#include <netinet/in.h>
#include <openssl/evp.h>
#include <openssl/kdf.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "aio/fiber.h"
#include "aio/io.h"
#include "aio/process.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "http/client.h"
#include "http/server.h"
#include "http/tls_internal.h"
#include "http/tls_pinned.h"
#include "http/tls_server.h"
#include "support/fiber_cases.h"
#include "support/fiber_test.h"
#include "support/raw_http.h"
#include "support/runner.h"
#include "support/vectors.h"

#define NOW_S INT64_C(1788091200)

static int64_t now_s(void) {
    return cc_now_wall().ns / CC_NS_PER_S;
}

/* --- self-signed -----------------------------------------------------------------------------------------------------
 */

static char *run_program(const char *input, const char *const *argv) {
    struct cc_buf out;
    struct cc_exit result;
    cc_buf_init(&out, 100000);
    ck_assert_int_eq(cc_process_run(argv, input, input ? strlen(input) : 0, &out, NULL, &result, NULL), 0);
    ck_assert_msg(result.status == 0, "%s", out.data);
    return cc_buf_steal(&out);
}

REAL_TEST(tls__self_signed_names) {
    struct cc_tls_pair pair;
    ck_assert_int_eq(cc_tls_self_signed("testhost", "10.0.0.1", NOW_S, &pair, NULL), 0);
    const char *const argv[] = {"/usr/bin/openssl", "x509", "-noout", "-text", NULL};
    char *text = run_program(pair.certificate, argv);
    ck_assert_msg(cc_text_contains(text, "Subject: CN = testhost") || cc_text_contains(text, "Subject: CN=testhost"),
                  "%s", text);
    ck_assert(cc_text_contains(text, "DNS:testhost, DNS:localhost, IP Address:10.0.0.1, IP Address:127.0.0.1"));
    ck_assert(cc_text_contains(text, "Digital Signature, Key Encipherment"));
    ck_assert(cc_text_contains(text, "TLS Web Server Authentication"));
    ck_assert(!cc_text_contains(text, "Client Authentication"));
    ck_assert(cc_text_contains(text, "Serial Number: 1 (0x1)"));
    ck_assert(cc_text_contains(text, "prime256v1"));
    int64_t end = 0;
    ck_assert_int_eq(cc_tls_certificate_end(pair.certificate, &end, NULL), 0);
    ck_assert_int_eq(end, NOW_S + INT64_C(3650) * 86400);
    CC_VECTOR("08-10.14");
    free(text);
    cc_tls_pair_done(&pair);
}

START_TEST(tls__self_signed_refuses) {
    struct cc_tls_pair pair;
    struct cc_err err = {0};
    ck_assert_int_eq(cc_tls_self_signed("a,DNS:evil", "", NOW_S, &pair, &err), CC_INVALID);
    ck_assert_int_eq(cc_tls_self_signed("host", "10.0.0.1,DNS:evil", NOW_S, &pair, &err), CC_INVALID);
    char name[80];
    snprintf(name, sizeof name, "%s", "a23456789012345678901234567890123456789012345678901234567890123.example");
    ck_assert_int_eq(cc_tls_self_signed(name, "::1", NOW_S, &pair, &err), 0);
    cc_tls_pair_done(&pair);
}
END_TEST

START_TEST(tls__pair_must_fit) {
    struct cc_tls_pair one, two;
    struct cc_err err = {0};
    ck_assert_int_eq(cc_tls_self_signed("one", "", NOW_S, &one, NULL), 0);
    ck_assert_int_eq(cc_tls_self_signed("two", "", NOW_S, &two, NULL), 0);
    struct cc_tls_server *tls = cc_tls_server_new();
    ck_assert_int_eq(cc_tls_server_set_pair(tls, one.certificate, two.key, &err), CC_INVALID);
    ck_assert_str_eq(err.msg, "the serving certificate and its key do not belong together");
    ck_assert_int_eq(cc_tls_server_set_pair(tls, "", one.key, &err), CC_INVALID);
    ck_assert_int_eq(cc_tls_server_set_pair(tls, one.certificate, "", &err), CC_INVALID);
    ck_assert_int_eq(cc_tls_server_set_pair(tls, one.certificate, one.key, &err), 0);
    ck_assert_int_eq(cc_tls_server_set_client_authorities(tls, "nonsense", &err), CC_INVALID);
    ck_assert_int_eq(cc_tls_server_set_client_authorities(tls, two.certificate, &err), 0);
    ck_assert_int_eq(cc_tls_server_set_client_authorities(tls, NULL, &err), 0);
    cc_tls_server_free(tls);
    cc_tls_pair_done(&one);
    cc_tls_pair_done(&two);
}
END_TEST

/* --- a server
 * ---------------------------------------------------------------------------------------------------------- */

struct scene {
    struct cc_tls_server *tls;
    struct cc_http_server *server;
    struct cc_tls_pair pair;
    char *client_certificate, *client_key;
};

static void who(void *ctx, const struct cc_http_server_request *request, struct cc_http_server_response *response) {
    (void)ctx;
    const struct cc_tls_peer *client = request->client;
    cc_buf_puts(&response->body, !client ? "nobody" : client->is_trusted ? "trusted " : "claimed ");
    if (!client)
        return;
    cc_buf_puts(&response->body, client->common_name);
    for (size_t i = 0; i < client->organization_count; i++)
        cc_buf_printf(&response->body, " %s", client->organizations[i]);
}

/* Echoes after an upgrade until the client closes. */
static void echo(void *ctx, const struct cc_http_server_request *request, struct cc_http_server_response *response) {
    struct cc_reader reader;
    struct cc_writer writer;
    char bytes[1000];
    size_t count = 1;
    (void)ctx, (void)request;
    cc_http_server_set_header(response, "Upgrade", "echo");
    ck_assert_int_eq(cc_http_server_upgrade(response, &reader, &writer, NULL), 0);
    while (reader.read(reader.ctx, bytes, sizeof bytes, &count, NULL) == 0 && count > 0)
        ck_assert_int_eq(writer.write(writer.ctx, bytes, count, NULL), 0);
}

static const char *last_version; /* of the latest handshake that succeeded */

static int open_and_note(void *tls, int fd, void **ret_stream, const struct cc_tls_peer **ret_peer,
                         struct cc_err *err) {
    int rc = cc_tls_server_port(tls).open(tls, fd, ret_stream, ret_peer, err);
    if (rc == 0)
        last_version = cc_tls_stream_version(*ret_stream);
    return rc;
}

static void open_scene(struct scene *scene, int connections) {
    struct cc_http_server_limits limits = {.connections = connections};
    *scene = (struct scene){.tls = cc_tls_server_new()};
    ck_assert_int_eq(cc_tls_self_signed("testhost", "", now_s() - 60, &scene->pair, NULL), 0);
    ck_assert_int_eq(cc_tls_server_set_pair(scene->tls, scene->pair.certificate, scene->pair.key, NULL), 0);
    scene->server = cc_http_server_new(cc_loop_current(), &limits);
    struct cc_http_security security = cc_tls_server_port(scene->tls);
    security.open = open_and_note;
    cc_http_server_secure(scene->server, &security);
    cc_http_server_route(scene->server, NULL, "/who", who, NULL);
    cc_http_server_route(scene->server, NULL, "/echo", echo, NULL);
    ck_assert_int_eq(cc_http_server_listen(scene->server, "127.0.0.1:0", NULL), 0);
}

static void close_scene(struct scene *scene) {
    cc_http_server_free(scene->server);
    cc_tls_server_free(scene->tls);
    cc_tls_pair_done(&scene->pair);
    free(scene->client_certificate);
    free(scene->client_key);
}

static void expect_choice(const struct scene *scene, const char *version, const char *offered, const char *choice) {
    char *address cc_cleanup(cc_free_p) = cc_xasprintf("127.0.0.1:%d", cc_http_server_port(scene->server));
    const char *const argv[] = {"/usr/bin/openssl", "s_client", version, "-groups", offered, "-connect", address, NULL};
    char *text cc_cleanup(cc_free_p) = run_program(NULL, argv);
    ck_assert_msg(cc_text_contains(text, choice), "%.3000s", text);
}

REAL_TEST(tls__prefers_cheap_curve_and_cipher) {
    struct scene scene;
    open_scene(&scene, 0);
    expect_choice(&scene, "-tls1_2", "P-521:P-384:P-256", ", 256 bits");
    expect_choice(&scene, "-tls1_2", "P-384:P-256:X25519",
                  MBEDTLS_VERSION_MAJOR >= 3 ? ", 256 bits" : "X25519, 253 bits");
    expect_choice(&scene, "-tls1_2", "P-256", "Cipher is ECDHE-ECDSA-CHACHA20-POLY1305");
    if (CC_TLS_HAS_1_3)
        expect_choice(&scene, "-tls1_3", "X25519", "Cipher is TLS_CHACHA20_POLY1305_SHA256");
    close_scene(&scene);
}

static size_t held_sends; /* that let the kernel wait for more */

/* Replaces the C library's. */
ssize_t send(int fd, const void *bytes, size_t count, int flags) {
    ssize_t sent = sendto(fd, bytes, count, flags, NULL, 0);
    held_sends += sent == (ssize_t)count && (flags & MSG_MORE);
    return sent;
}

static void three_records(void *ctx CC_UNUSED, const struct cc_http_server_request *request CC_UNUSED,
                          struct cc_http_server_response *response) {
    static const char bytes[5 * SSL3_RT_MAX_PLAIN_LENGTH / 2];
    struct cc_reader reader;
    struct cc_writer writer;
    ck_assert_int_eq(cc_http_server_upgrade(response, &reader, &writer, NULL), 0);
    ck_assert_int_eq(writer.write(writer.ctx, bytes, sizeof bytes, NULL), 0);
}

REAL_TEST(tls__joins_records_of_one_write) {
    struct scene scene;
    open_scene(&scene, 0);
    cc_http_server_route(scene.server, NULL, "/records", three_records, NULL);
    char *address cc_cleanup(cc_free_p) = cc_xasprintf("127.0.0.1:%d", cc_http_server_port(scene.server));
    const char *const argv[] = {"/usr/bin/openssl", "s_client", "-quiet", "-connect", address, NULL};
    held_sends = 0;
    free(run_program("GET /records HTTP/1.1\r\nHost: x\r\n\r\n", argv));
    ck_assert_uint_eq(held_sends, 2); /* the last record must leave at once */
    close_scene(&scene);
}

static char *read_text(const char *path) {
    struct cc_buf text;
    cc_buf_init(&text, 100000);
    ck_assert_int_eq(cc_file_read(path, &text, NULL), 0);
    return cc_buf_steal(&text);
}

/* A certificate that is its own authority, usable for what `usage` says. */
static void make_client(struct scene *scene, const char *usage) {
    char directory[] = "/tmp/test-tls-XXXXXX";
    ck_assert_ptr_nonnull(mkdtemp(directory));
    char *certificate = cc_xasprintf("%s/c", directory), *key = cc_xasprintf("%s/k", directory);
    char *extension = cc_xasprintf("extendedKeyUsage=%s", usage);
    const char *const argv[] = {"/usr/bin/openssl",
                                "req",
                                "-x509",
                                "-newkey",
                                "ec",
                                "-pkeyopt",
                                "ec_paramgen_curve:P-256",
                                "-nodes",
                                "-keyout",
                                key,
                                "-out",
                                certificate,
                                "-subj",
                                "/O=system:masters/O=second/CN=alice",
                                "-addext",
                                extension,
                                "-days",
                                "2",
                                NULL};
    free(run_program(NULL, argv));
    char **into[] = {&scene->client_certificate, &scene->client_key};
    const char *const paths[] = {certificate, key};
    for (size_t i = 0; i < 2; i++) {
        free(*into[i]);
        *into[i] = read_text(paths[i]);
        unlink(paths[i]);
    }
    rmdir(directory);
    free(certificate), free(key), free(extension);
}

/* The answer's body, or "error"; *ret_status may be NULL. */
static char *ask_as(struct scene *scene, const char *certificate, const char *key, int *ret_status) {
    struct cc_http_client_options options = {.tls = {.ca_pem = scene->pair.certificate,
                                                     .certificate_pem = certificate,
                                                     .key_pem = key,
                                                     .server_name = "testhost"},
                                             .proxy_url = ""};
    struct cc_http_client *client = cc_http_client_new(cc_loop_current(), &options);
    char *url = cc_xasprintf("https://localhost:%d/who", cc_http_server_port(scene->server));
    struct cc_http_request request = {.method = "GET", .url = url};
    struct cc_http_response *response = NULL;
    struct cc_err err = {0};
    char *text = NULL;
    CC_DEADLINE_MS(10000);
    if (cc_http_open(client, &request, &response, &err) == 0) {
        struct cc_buf body;
        cc_buf_init(&body, 100000);
        ck_assert_int_eq(cc_http_read_all(response, &body, NULL), 0);
        if (ret_status)
            *ret_status = cc_http_status(response);
        text = cc_buf_steal(&body);
    }
    cc_http_response_close(response);
    cc_http_client_free(client);
    free(url);
    return text ? text : cc_xasprintf("error: %s", err.msg);
}

static void assert_answer(struct scene *scene, const char *certificate, const char *key, const char *expected) {
    char *text = ask_as(scene, certificate, key, NULL);
    ck_assert_str_eq(text, expected);
    free(text);
}

REAL_TEST(tls__identifies_clients) {
    struct scene scene;
    open_scene(&scene, 0);
    assert_answer(&scene, NULL, NULL, "nobody");
    make_client(&scene, "clientAuth");
    /* Without authorities nobody is asked. */
    assert_answer(&scene, scene.client_certificate, scene.client_key, "nobody");
    ck_assert_int_eq(cc_tls_server_set_client_authorities(scene.tls, scene.client_certificate, NULL), 0);
    assert_answer(&scene, scene.client_certificate, scene.client_key, "trusted alice system:masters second");
    assert_answer(&scene, NULL, NULL, "nobody");
    /* Foreign, although it says the same. */
    make_client(&scene, "clientAuth");
    assert_answer(&scene, scene.client_certificate, scene.client_key, "claimed alice system:masters second");
    /* Of the right authority, but meant for servers. */
    make_client(&scene, "serverAuth");
    ck_assert_int_eq(cc_tls_server_set_client_authorities(scene.tls, scene.client_certificate, NULL), 0);
    assert_answer(&scene, scene.client_certificate, scene.client_key, "claimed alice system:masters second");
    close_scene(&scene);
}

static char *text_of(BIO *bio) {
    char *data = NULL;
    long count = BIO_get_mem_data(bio, &data);
    char *text = cc_xstrndup(data, (size_t)count);
    BIO_free(bio);
    return text;
}

/* The same as make_client, for clients and for that span only. */
static void make_dated_client(struct scene *scene, int64_t start_s, int64_t end_s) {
    X509 *certificate = X509_new();
    EVP_PKEY *key = EVP_EC_gen("P-256");
    BIO *certificate_text = BIO_new(BIO_s_mem()), *key_text = BIO_new(BIO_s_mem());
    X509_NAME *name = X509_get_subject_name(certificate);
    X509_EXTENSION *usage = X509V3_EXT_conf_nid(NULL, NULL, NID_ext_key_usage, "clientAuth");
    X509_set_version(certificate, 2);
    ASN1_TIME_set(X509_getm_notBefore(certificate), (time_t)start_s);
    ASN1_TIME_set(X509_getm_notAfter(certificate), (time_t)end_s);
    X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_UTF8, (const unsigned char *)"alice", -1, -1, 0);
    X509_set_issuer_name(certificate, name);
    X509_set_pubkey(certificate, key);
    X509_add_ext(certificate, usage, -1);
    ck_assert_int_gt(X509_sign(certificate, key, EVP_sha256()), 0);
    PEM_write_bio_X509(certificate_text, certificate);
    PEM_write_bio_PrivateKey(key_text, key, NULL, NULL, 0, NULL, NULL);
    free(scene->client_certificate);
    free(scene->client_key);
    scene->client_certificate = text_of(certificate_text);
    scene->client_key = text_of(key_text);
    X509_EXTENSION_free(usage);
    X509_free(certificate);
    EVP_PKEY_free(key);
}

REAL_TEST(tls__looks_at_dates) {
    static const struct {
        int64_t start_s, end_s;
        const char *expected;
    } rows[] = {{-3600, 3600, "trusted alice"}, {-7200, -3600, "claimed alice"}, {3600, 7200, "claimed alice"}};
    struct scene scene;
    open_scene(&scene, 0);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        make_dated_client(&scene, now_s() + rows[i].start_s, now_s() + rows[i].end_s);
        ck_assert_int_eq(cc_tls_server_set_client_authorities(scene.tls, scene.client_certificate, NULL), 0);
        assert_answer(&scene, scene.client_certificate, scene.client_key, rows[i].expected);
    }
    close_scene(&scene);
}

#define CLIENT_USAGE "extendedKeyUsage=clientAuth"
#define ANY_USAGE "extendedKeyUsage=anyExtendedKeyUsage"
#define IS_CA "basicConstraints=critical,CA:TRUE"

/* Writes NAME.crt and NAME.key into the directory. issuer NULL = self-signed. Returns the certificate's text. */
static char *issue(const char *directory, const char *name, const char *issuer, const char *key,
                   const char *extension) {
    char *signer cc_cleanup(cc_free_p) =
        issuer ? cc_xasprintf("-CA %s.crt -CAkey %s.key", issuer, issuer) : cc_xstrdup("");
    char *script cc_cleanup(cc_free_p) = cc_xasprintf(
        "cd %s && n=%s && openssl req -config /dev/null -x509 -nodes -newkey %s -keyout $n.key -out $n.crt "
        "-subj /CN=$n -addext %s %s 2> /dev/null && cat $n.crt",
        directory, name, key, extension, signer);
    return run_program(NULL, (const char *const[]){"/bin/sh", "-c", script, NULL});
}

REAL_TEST(tls__follows_chains) {
    static const char ec[] = "ec -pkeyopt ec_paramgen_curve:P-256";
    static const char damaged[] = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    char directory[] = "/tmp/test-tls-XXXXXX";
    ck_assert_ptr_nonnull(mkdtemp(directory));
    char *root cc_cleanup(cc_free_p) = issue(directory, "root", NULL, ec, IS_CA);
    char *middle cc_cleanup(cc_free_p) = issue(directory, "middle", "root", ec, IS_CA);
    char *user cc_cleanup(cc_free_p) = issue(directory, "user", "root", ec, CLIENT_USAGE);
    char *weak cc_cleanup(cc_free_p) = issue(directory, "weak", "root", "rsa:1024", IS_CA);
    char *signer cc_cleanup(cc_free_p) = issue(directory, "signer", NULL, ec, "keyUsage=keyCertSign");
    char *any cc_cleanup(cc_free_p) = issue(directory, "any", NULL, ec, IS_CA " -addext " ANY_USAGE);
    char *servers cc_cleanup(cc_free_p) =
        issue(directory, "servers", "root", ec, IS_CA " -addext extendedKeyUsage=serverAuth");
    char *bundle cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", damaged, root);
    const struct {
        const char *authorities, *issuer, *chain, *extension, *expected;
    } rows[] = {
        {root, "root", "", CLIENT_USAGE, "trusted alice"},
        {bundle, "root", "", CLIENT_USAGE, "trusted alice"},
        {root, "middle", middle, CLIENT_USAGE, "trusted alice"},
        {middle, "middle", "", CLIENT_USAGE, "trusted alice"},
        {root, "middle", "", CLIENT_USAGE, "claimed alice"},
        {middle, "root", root, CLIENT_USAGE, "claimed alice"},
        {root, "user", user, CLIENT_USAGE, "claimed alice"},
        {weak, "weak", "", CLIENT_USAGE, "claimed alice"},
        {root, "root", "", "extendedKeyUsage=serverAuth", "claimed alice"},
        {root, "root", "", ANY_USAGE, "trusted alice"},
        {any, "any", "", CLIENT_USAGE, "trusted alice"},
        {any, "any", "", "extendedKeyUsage=serverAuth", "claimed alice"},
        {middle, "root", "", ANY_USAGE, "claimed alice"},
        {root, "user", user, ANY_USAGE, "claimed alice"},
        {signer, "signer", "", CLIENT_USAGE, "claimed alice"},
        {servers, "servers", "", CLIENT_USAGE, "claimed alice"},
        {root, "servers", servers, CLIENT_USAGE, "claimed alice"},
    };
    struct scene scene;
    open_scene(&scene, 0);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        char *own cc_cleanup(cc_free_p) = issue(directory, "alice", rows[i].issuer, ec, rows[i].extension);
        char *shown cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", own, rows[i].chain);
        char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/alice.key", directory);
        char *key cc_cleanup(cc_free_p) = read_text(path);
        ck_assert_int_eq(cc_tls_server_set_client_authorities(scene.tls, rows[i].authorities, NULL), 0);
        char *text cc_cleanup(cc_free_p) = ask_as(&scene, shown, key, NULL);
        ck_assert_msg(cc_text_equal(text, rows[i].expected), "row %zu: %s", i, text);
    }
    close_scene(&scene);
    free(run_program(NULL, (const char *const[]){"rm", "-r", directory, NULL}));
}

REAL_TEST(tls__refuses_weak_and_unknown_keys) {
    static const char *const rows[][2] = {{"rsa:1024", "has 1024 bits; use at least 2048"},
                                          {"ed25519", "RSA or ECDSA"}};
    char directory[] = "/tmp/test-tls-XXXXXX";
    ck_assert_ptr_nonnull(mkdtemp(directory));
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/server.key", directory);
    struct cc_tls_server *tls = cc_tls_server_new();
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        char *certificate cc_cleanup(cc_free_p) = issue(directory, "server", NULL, rows[i][0], ANY_USAGE);
        char *key cc_cleanup(cc_free_p) = read_text(path);
        struct cc_err err = {0};
        ck_assert_int_eq(cc_tls_server_set_pair(tls, certificate, key, &err), CC_INVALID);
        ck_assert_msg(cc_text_contains(err.msg, rows[i][1]), "%s", err.msg);
    }
    cc_tls_server_free(tls);
    free(run_program(NULL, (const char *const[]){"rm", "-r", directory, NULL}));
}

/* Repeats a call of the test's own client until its socket lets it through. */
static int await_client(SSL *ssl, int (*call)(SSL *ssl)) {
    int result;
    while ((result = call(ssl)) <= 0 && SSL_get_error(ssl, result) == SSL_ERROR_WANT_READ)
        ck_assert_int_eq(cc_io_wait(SSL_get_fd(ssl), CC_IO_READ, NULL), 0);
    return result;
}

static int read_byte(SSL *ssl) {
    return SSL_read(ssl, &(char){0}, 1);
}

static void show_pair(SSL *ssl, const struct cc_tls_pair *pair) {
    BIO *certificate_text = BIO_new_mem_buf(pair->certificate, -1), *key_text = BIO_new_mem_buf(pair->key, -1);
    X509 *certificate = PEM_read_bio_X509(certificate_text, nullptr, nullptr, nullptr);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(key_text, nullptr, nullptr, nullptr);
    ck_assert_int_eq(SSL_use_cert_and_key(ssl, certificate, key, nullptr, 1), 1);
    EVP_PKEY_free(key);
    X509_free(certificate);
    BIO_free(key_text);
    BIO_free(certificate_text);
}

/* The client owns its socket. It shows the server's own pair if it is asked for one. */
static SSL *connect_client(const struct scene *scene, int version) {
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons((uint16_t)cc_http_server_port(scene->server)),
                                        .sin_addr = {htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(connect(fd, (const struct sockaddr *)&address, sizeof address), 0);
    ck_assert_int_eq(BIO_socket_nbio(fd, 1), 1);
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    SSL *ssl = SSL_new(context);
    SSL_CTX_free(context);
    ck_assert(SSL_set_fd(ssl, fd) == 1 && BIO_set_close(SSL_get_rbio(ssl), BIO_CLOSE) == 1);
    ck_assert(SSL_set_max_proto_version(ssl, version) == 1 && SSL_set_cipher_list(ssl, "ECDHE+AES128+AESGCM") == 1);
    show_pair(ssl, &scene->pair);
    ck_assert_int_eq(await_client(ssl, SSL_connect), 1);
    return ssl;
}

/* Sends a request in two parts, each after so many key updates. */
static bool is_answered_after(const struct scene *scene, int updates) {
    static const char *const parts[] = {"GET /who HTTP/1.1\r\n", "Host: x\r\n\r\n"};
    SSL *ssl = connect_client(scene, TLS1_3_VERSION);
    for (size_t part = 0; part < CC_ARRAY_LENGTH(parts); part++) {
        for (int i = 0; i < updates; i++)
            ck_assert(SSL_key_update(ssl, SSL_KEY_UPDATE_NOT_REQUESTED) == 1 && SSL_do_handshake(ssl) == 1);
        ck_assert_int_gt(SSL_write(ssl, parts[part], (int)strlen(parts[part])), 0);
    }
    bool is_answered = await_client(ssl, read_byte) == 1;
    SSL_free(ssl);
    return is_answered;
}

/* RFC 5246 6.3 for AES-128-GCM: the client's key, the server's, and the client's salt. */
static void derive_keys(const SSL *ssl, uint8_t keys[static 36]) {
    uint8_t master[SSL_MAX_MASTER_KEY_LENGTH], seed[13 + 2 * SSL3_RANDOM_SIZE] = "key expansion";
    SSL_SESSION_get_master_key(SSL_get_session(ssl), master, sizeof master);
    SSL_get_server_random(ssl, seed + 13, SSL3_RANDOM_SIZE);
    SSL_get_client_random(ssl, seed + 13 + SSL3_RANDOM_SIZE, SSL3_RANDOM_SIZE);
    EVP_PKEY_CTX *prf = EVP_PKEY_CTX_new_id(EVP_PKEY_TLS1_PRF, nullptr);
    ck_assert(EVP_PKEY_derive_init(prf) == 1 && EVP_PKEY_CTX_set_tls1_prf_md(prf, EVP_sha256()) == 1 &&
              EVP_PKEY_CTX_set1_tls1_prf_secret(prf, master, sizeof master) == 1 &&
              EVP_PKEY_CTX_add1_tls1_prf_seed(prf, seed, sizeof seed) == 1 &&
              EVP_PKEY_derive(prf, keys, &(size_t){36}) == 1);
    EVP_PKEY_CTX_free(prf);
}

/* OpenSSL's client sends one message in a record, so this seals the record itself, as RFC 5288 describes. */
static void send_empty_hellos(const SSL *ssl, size_t count) {
    size_t length = 4 * count, sealed = 8 + length + 16;
    uint8_t keys[36], nonce[12] = {[11] = 1};
    const uint8_t covered[] = {[7] = 1, SSL3_RT_HANDSHAKE, 3, 3, (uint8_t)(length >> 8), (uint8_t)length};
    uint8_t record[13 + SSL3_RT_MAX_PLAIN_LENGTH + 16] = {SSL3_RT_HANDSHAKE, 3,       3, (uint8_t)(sealed >> 8),
                                                          (uint8_t)sealed,   [12] = 1};
    uint8_t *body = record + 13;
    for (size_t i = 0; i < count; i++)
        body[4 * i] = SSL3_MT_CLIENT_HELLO;
    derive_keys(ssl, keys);
    memcpy(nonce, keys + 32, 4);
    EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
    int written;
    ck_assert(EVP_EncryptInit(cipher, EVP_aes_128_gcm(), keys, nonce) == 1 &&
              EVP_EncryptUpdate(cipher, nullptr, &written, covered, sizeof covered) == 1 &&
              EVP_EncryptUpdate(cipher, body, &written, body, (int)length) == 1 &&
              EVP_EncryptFinal(cipher, body + length, &written) == 1 &&
              EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_GET_TAG, 16, body + length) == 1);
    EVP_CIPHER_CTX_free(cipher);
    ck_assert_int_eq(cc_io_write_all(SSL_get_fd(ssl), record, 5 + sealed, nullptr), 0);
}

/* The alerts that the server sends for so many requests to renegotiate, all in one record. */
static size_t count_refusals(const struct scene *scene, size_t hellos) {
    const size_t alert_bytes = 5 + 8 + 2 + 16;
    SSL *ssl = connect_client(scene, TLS1_2_VERSION);
    char bytes[4096];
    size_t total = 0;
    send_empty_hellos(ssl, hellos);
    ck_assert_int_eq(shutdown(SSL_get_fd(ssl), SHUT_WR), 0);
    for (size_t count; cc_io_read(SSL_get_fd(ssl), bytes, sizeof bytes, &count, nullptr) == 0 && count > 0;)
        total += count;
    SSL_free(ssl);
    return total / alert_bytes;
}

REAL_TEST(tls__limits_records_without_data) {
    struct scene scene;
    open_scene(&scene, 0);
    ck_assert_uint_ge(count_refusals(&scene, 10), 10);
    ck_assert_uint_le(count_refusals(&scene, 4096), 64);
    close_scene(&scene);
}

static bool trusts_any_key(void *ctx CC_UNUSED, const char *fingerprint CC_UNUSED) {
    return true;
}

/* mbedTLS knows no key updates, and ends the connection at the first. The server with pinned keys takes them. */
REAL_TEST(tls__limits_key_updates) {
    struct scene scene = {.server = cc_http_server_new(cc_loop_current(), NULL)};
    struct cc_tls_pinned *pinned = NULL;
    ck_assert_int_eq(cc_tls_pinned_new(trusts_any_key, NULL, &pinned, NULL), 0);
    struct cc_http_security security = cc_tls_pinned_port(pinned);
    scene.pair = *cc_tls_pinned_pair(pinned);
    cc_http_server_secure(scene.server, &security);
    cc_http_server_route(scene.server, NULL, "/who", who, NULL);
    ck_assert_int_eq(cc_http_server_listen(scene.server, "127.0.0.1:0", NULL), 0);
    ck_assert(is_answered_after(&scene, 31));
    ck_assert(!is_answered_after(&scene, 40));
    cc_http_server_free(scene.server);
    cc_tls_pinned_free(pinned);
}

/* Whether the server still waits for the rest of a handshake after its hello and so many warnings. */
static bool waits_after_warnings(const struct scene *scene, int warnings) {
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    SSL *ssl = SSL_new(context);
    BIO *sent = BIO_new(BIO_s_mem());
    char *bytes = NULL, answer[4096];
    SSL_set_bio(ssl, BIO_new(BIO_s_mem()), sent);
    ck_assert(SSL_set_max_proto_version(ssl, TLS1_2_VERSION) == 1 && SSL_connect(ssl) < 0);
    for (int i = 0; i < warnings; i++)
        BIO_write(sent, "\x15\x03\x03\x00\x02\x01\x5a", 7);
    int fd = cc_raw_connect(cc_http_server_port(scene->server)), rc = 0;
    size_t count = (size_t)BIO_get_mem_data(sent, &bytes);
    cc_raw_send(fd, bytes, count);
    CC_DEADLINE_MS(warnings > CC_TLS_ITEMS_WITHOUT_DATA_MAX ? 10000 : 300);
    while (rc == 0 && count > 0)
        rc = cc_io_read(fd, answer, sizeof answer, &count, NULL);
    close(fd);
    SSL_free(ssl);
    SSL_CTX_free(context);
    return rc == CC_TIMEOUT;
}

REAL_TEST(tls__limits_warnings_in_a_handshake) {
    struct scene scene;
    open_scene(&scene, 0);
    ck_assert(waits_after_warnings(&scene, 10));
    ck_assert(!waits_after_warnings(&scene, 100));
    close_scene(&scene);
}

REAL_TEST(tls__gives_no_ticket) {
    struct scene scene;
    open_scene(&scene, 0);
    for (int version = TLS1_2_VERSION; version <= TLS1_3_VERSION; version++) {
        static const char request[] = "GET /who HTTP/1.1\r\nHost: x\r\n\r\n";
        SSL *ssl = connect_client(&scene, version);
        ck_assert_int_gt(SSL_write(ssl, request, sizeof request - 1), 0);
        ck_assert_int_eq(await_client(ssl, read_byte), 1);
        ck_assert(!SSL_SESSION_has_ticket(SSL_get_session(ssl)));
        SSL_free(ssl);
    }
    close_scene(&scene);
}

/* Records that are torn, too long, or no handshake: the connection ends, and the next client is served. */
REAL_TEST(tls__endures_garbage) {
    static const struct {
        const char *bytes;
        size_t count;
    } rows[] = {
        {"\x16\x03\x01\xff\xff", 5},                 /* a record of 65535 bytes */
        {"\x16\x03\x01\x00\x04\x01\xff\xff\xff", 9}, /* a message of 16 MiB */
        {"\x16\x03\x01\x00\x00", 5},                 /* an empty record */
        {"\x15\x03\x03\x00\x02\x02\x28", 7},         /* an alert first */
        {"\x17\x03\x03\x00\x05hello", 10},           /* data before keys */
        {"\x16\x09\x09\x00\x04\x01\x00\x00\x00", 9}, /* a version of its own */
        {"\x80\x2e\x01\x00\x02", 5},                 /* SSL 2 */
    };
    struct scene scene;
    open_scene(&scene, 0);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct cc_buf answer;
        int fd = cc_raw_connect(cc_http_server_port(scene.server));
        cc_buf_init(&answer, 10000);
        cc_raw_send(fd, rows[i].bytes, rows[i].count);
        shutdown(fd, SHUT_WR);
        cc_raw_receive(fd, 5000, &answer);
        ck_assert_msg(!cc_text_contains(cc_text_or(answer.data, ""), "...open"), "row %zu", i);
        cc_buf_done(&answer);
        close(fd);
    }
    assert_answer(&scene, NULL, NULL, "nobody");
    CC_DEADLINE_MS(10000);
    while (cc_http_server_connections(scene.server) > 0)
        ck_assert_int_eq(cc_sleep_ms(1, NULL), 0);
    close_scene(&scene);
}

REAL_TEST(tls__replaces_pair) {
    struct scene scene;
    open_scene(&scene, 0);
    assert_answer(&scene, NULL, NULL, "nobody");
    struct cc_tls_pair other;
    ck_assert_int_eq(cc_tls_self_signed("testhost", "", now_s() - 60, &other, NULL), 0);
    ck_assert_int_eq(cc_tls_server_set_pair(scene.tls, other.certificate, other.key, NULL), 0);
    char *text = ask_as(&scene, NULL, NULL, NULL);
    ck_assert_msg(cc_text_starts_with(text, "error: "), "%s", text); /* it trusts the old one only */
    free(text);
    cc_tls_pair_done(&scene.pair);
    scene.pair = other;
    assert_answer(&scene, NULL, NULL, "nobody");
    close_scene(&scene);
}

static void log_in(void *ctx CC_UNUSED, const struct cc_http_server_request *request CC_UNUSED,
                   struct cc_http_server_response *response) {
    cc_http_server_admit(response);
}

static void expect_no_answer(int fd) {
    struct cc_buf answer cc_cleanup(cc_buf_done);
    cc_buf_init(&answer, 10000);
    cc_raw_receive(fd, 5000, &answer);
    ck_assert(!cc_text_contains(answer.data, "HTTP") && !cc_text_contains(answer.data, "...open"));
    close(fd);
}

REAL_TEST(tls__turns_away) {
    static const char request[] = "GET /login HTTP/1.1\r\nHost: x\r\n\r\n";
    struct scene scene;
    open_scene(&scene, 1);
    cc_http_server_route(scene.server, NULL, "/login", log_in, NULL);
    /* Clear text is no handshake. */
    int plain = cc_raw_connect(cc_http_server_port(scene.server)), status = 0;
    cc_raw_send(plain, request, sizeof request - 1);
    expect_no_answer(plain);
    /* A silent client loses its place, and an admitted one keeps it. */
    int silent = cc_raw_connect(cc_http_server_port(scene.server));
    SSL *ssl = connect_client(&scene, TLS1_3_VERSION);
    expect_no_answer(silent);
    ck_assert_int_gt(SSL_write(ssl, request, sizeof request - 1), 0);
    ck_assert_int_eq(await_client(ssl, read_byte), 1);
    char *text cc_cleanup(cc_free_p) = ask_as(&scene, NULL, NULL, &status);
    ck_assert_int_eq(status, 503);
    ck_assert_str_eq(text, "too many connections\n");
    SSL_free(ssl);
    CC_DEADLINE_MS(10000);
    while (cc_http_server_connections(scene.server) > 0)
        ck_assert_int_eq(cc_sleep_ms(1, NULL), 0);
    assert_answer(&scene, NULL, NULL, "nobody");
    close_scene(&scene);
}

/* s_client refuses when nothing of its offer suits the server. suite NULL = its default offer. */
static bool connects_with(struct scene *scene, const char *version, const char *suite) {
    char *address = cc_xasprintf("127.0.0.1:%d", cc_http_server_port(scene->server));
    const char *option = strcmp(version, "-tls1_3") == 0 ? "-ciphersuites" : "-cipher";
    const char *const argv[] = {"/usr/bin/openssl",    "s_client", "-connect", address, version,
                                suite ? option : NULL, suite,      NULL};
    struct cc_buf out;
    struct cc_exit result;
    CC_DEADLINE_MS(20000);
    cc_buf_init(&out, 1000000);
    ck_assert_int_eq(cc_process_run(argv, NULL, 0, &out, NULL, &result, NULL), 0);
    cc_buf_done(&out);
    free(address);
    return result.status == 0;
}

REAL_TEST(tls__refuses_weak_offers) {
    struct scene scene;
    open_scene(&scene, 0);
    ck_assert(connects_with(&scene, "-tls1_2", NULL));
    ck_assert(!connects_with(&scene, "-tls1_1", NULL));
    ck_assert(connects_with(&scene, "-tls1_2", "ECDHE-ECDSA-CHACHA20-POLY1305"));
    ck_assert(connects_with(&scene, "-tls1_2", "ECDHE-ECDSA-AES256-GCM-SHA384"));
    ck_assert(!connects_with(&scene, "-tls1_2", "ECDHE-ECDSA-AES128-SHA"));
    ck_assert(!connects_with(&scene, "-tls1_2", "ECDHE-ECDSA-AES128-SHA256"));
    ck_assert_int_eq(connects_with(&scene, "-tls1_3", "TLS_AES_128_GCM_SHA256"), CC_TLS_HAS_1_3);
    ck_assert_int_eq(connects_with(&scene, "-tls1_3", "TLS_AES_256_GCM_SHA384"), CC_TLS_HAS_1_3);
    ck_assert_int_eq(connects_with(&scene, "-tls1_3", "TLS_CHACHA20_POLY1305_SHA256"), CC_TLS_HAS_1_3);
    ck_assert(!connects_with(&scene, "-tls1_3", "TLS_AES_128_CCM_8_SHA256"));
    close_scene(&scene);
}

/* --- other clients --- */

/* One certificate in files, for the server and for its client. */
struct key_files {
    char directory[sizeof "/tmp/test-tls-XXXXXX"];
    char *certificate, *key;
};

/* Clusters use both kinds of key, and TLS 1.3 signs with RSA in another way than TLS 1.2. */
static void use_key_files(struct scene *scene, bool is_rsa, struct key_files *files) {
    *files = (struct key_files){.directory = "/tmp/test-tls-XXXXXX"};
    ck_assert_ptr_nonnull(mkdtemp(files->directory));
    files->certificate = cc_xasprintf("%s/c", files->directory);
    files->key = cc_xasprintf("%s/k", files->directory);
    const char *const argv[] = {"/usr/bin/openssl",
                                "req",
                                "-x509",
                                "-nodes",
                                "-newkey",
                                is_rsa ? "rsa" : "ec",
                                "-pkeyopt",
                                is_rsa ? "rsa_keygen_bits:2048" : "ec_paramgen_curve:P-256",
                                "-keyout",
                                files->key,
                                "-out",
                                files->certificate,
                                "-subj",
                                "/CN=alice",
                                "-addext",
                                "subjectAltName=IP:127.0.0.1",
                                NULL};
    free(run_program(NULL, argv));
    char *certificate = read_text(files->certificate), *key = read_text(files->key);
    ck_assert_int_eq(cc_tls_server_set_pair(scene->tls, certificate, key, NULL), 0);
    ck_assert_int_eq(cc_tls_server_set_client_authorities(scene->tls, certificate, NULL), 0);
    free(certificate);
    free(key);
}

static void remove_key_files(struct key_files *files) {
    unlink(files->certificate);
    unlink(files->key);
    rmdir(files->directory);
    free(files->certificate);
    free(files->key);
}

static void assert_trusted(const char *const *argv, const char *version) {
    last_version = "";
    char *text = run_program(NULL, argv);
    ck_assert_msg(cc_text_contains(text, "trusted alice"), "%s", text);
    ck_assert_str_eq(last_version, version);
    free(text);
}

static void serves_curl(void *is_rsa) {
    static const char *const rows[][2] = {{"1.2", "TLSv1.2"}, {"1.3", CC_TLS_HAS_1_3 ? "TLSv1.3" : "TLSv1.2"}};
    struct scene scene;
    struct key_files files;
    open_scene(&scene, 0);
    use_key_files(&scene, *(bool *)is_rsa, &files);
    char *url = cc_xasprintf("https://127.0.0.1:%d/who", cc_http_server_port(scene.server));
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        const char *const argv[] = {"curl",      "-qsS",
                                    "--noproxy", "*",
                                    "--tls-max", rows[i][0],
                                    "--cacert",  files.certificate,
                                    "--cert",    files.certificate,
                                    "--key",     files.key,
                                    url,         NULL};
        assert_trusted(argv, rows[i][1]);
    }
    free(url);
    remove_key_files(&files);
    close_scene(&scene);
}
START_TEST(tls__serves_each_version) {
    bool is_rsa = _i == 1;
    cc_test_run(serves_curl, &is_rsa);
}
END_TEST

/* kube-apiserver has the same TLS client as kubectl. */
static void serves_kubectl(void *is_rsa) {
    struct scene scene;
    struct key_files files;
    open_scene(&scene, 0);
    use_key_files(&scene, *(bool *)is_rsa, &files);
    char *url = cc_xasprintf("https://127.0.0.1:%d", cc_http_server_port(scene.server));
    const char *const argv[] = {getenv("CC_TEST_KUBECTL"),
                                "--kubeconfig=/dev/null",
                                "--server",
                                url,
                                "--certificate-authority",
                                files.certificate,
                                "--client-certificate",
                                files.certificate,
                                "--client-key",
                                files.key,
                                "get",
                                "--raw",
                                "/who",
                                NULL};
    assert_trusted(argv, CC_TLS_HAS_1_3 ? "TLSv1.3" : "TLSv1.2");
    free(url);
    remove_key_files(&files);
    close_scene(&scene);
}
START_TEST(tls__serves_kubectl) {
    bool is_rsa = _i == 1;
    cc_test_run(serves_kubectl, &is_rsa);
}
END_TEST

/* --- upgrades, in clear text
 * -------------------------------------------------------------------------------------------- */

REAL_TEST(server__upgrades) {
    struct cc_http_server *server = cc_http_server_new(cc_loop_current(), NULL);
    cc_http_server_route(server, NULL, "/echo", echo, NULL);
    ck_assert_int_eq(cc_http_server_listen(server, "127.0.0.1:0", NULL), 0);
    int fd = cc_raw_connect(cc_http_server_port(server));
    static const char request[] = "GET /echo HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\nearly";
    struct cc_buf answer;
    cc_buf_init(&answer, 10000);
    cc_raw_send(fd, request, sizeof request - 1);
    cc_raw_receive_until(fd, "early", &answer);
    ck_assert(cc_text_starts_with(answer.data, "HTTP/1.1 101 Switching Protocols\r\n"));
    ck_assert(cc_text_contains(answer.data, "Upgrade: echo\r\nConnection: Upgrade\r\n\r\nearly"));
    ck_assert(!cc_text_contains(answer.data, "Content-"));
    cc_raw_send(fd, "later", 5);
    cc_raw_receive_until(fd, "later", &answer);
    close(fd);
    cc_buf_done(&answer);
    cc_http_server_free(server);
}

int main(void) {
    TCase *all = tcase_create("all");
    tcase_set_timeout(all, 60);
    tcase_add_test(all, tls__self_signed_names);
    tcase_add_test(all, tls__self_signed_refuses);
    tcase_add_test(all, tls__pair_must_fit);
    tcase_add_test(all, tls__identifies_clients);
    tcase_add_test(all, tls__looks_at_dates);
    tcase_add_test(all, tls__follows_chains);
    tcase_add_test(all, tls__limits_records_without_data);
    tcase_add_test(all, tls__limits_key_updates);
    tcase_add_test(all, tls__limits_warnings_in_a_handshake);
    tcase_add_test(all, tls__gives_no_ticket);
    tcase_add_test(all, tls__refuses_weak_and_unknown_keys);
    tcase_add_test(all, tls__endures_garbage);
    tcase_add_test(all, tls__replaces_pair);
    tcase_add_test(all, tls__prefers_cheap_curve_and_cipher);
    tcase_add_test(all, tls__joins_records_of_one_write);
    tcase_add_test(all, tls__turns_away);
    tcase_add_test(all, tls__refuses_weak_offers);
    tcase_add_loop_test(all, tls__serves_each_version, 0, 2);
    if (getenv("CC_TEST_KUBECTL")) /* set by hack/check-toolchains, which links mbedTLS 3.6 */
        tcase_add_loop_test(all, tls__serves_kubectl, 0, 2);
    tcase_add_test(all, server__upgrades);
    return cc_test_main("tls", all);
}
