#include <check.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "aio/fiber.h"
#include "base/file.h"
#include "http/server.h"
#include "http/tls_server.h"
#include "oci/http_registry.h"
#include "support/fake_http.h"
#include "support/fiber_cases.h"
#include "support/runner.h"

/* A registry at a local host: slow at first over TLS, and clear text only leads there. A proxy stands for its clear
 * text port. */
struct scene {
    struct cc_http_server *secure;
    struct fake_http *clear;
    char trust_file[64], proxy[64];
    int pings, heads;
};

static void answer_ping(void *ctx, const struct cc_http_server_request *request CC_UNUSED,
                        struct cc_http_server_response *response CC_UNUSED) {
    struct scene *scene = ctx;
    if (scene->pings++ == 0)
        cc_ignore(cc_sleep_ms(600, NULL), "the client may have gone");
}

static void answer_head(void *ctx, const struct cc_http_server_request *request CC_UNUSED,
                        struct cc_http_server_response *response) {
    struct scene *scene = ctx;
    scene->heads++;
    response->status = 404;
}

static void answer_clear_text(void *ctx, const struct fake_http_request *request CC_UNUSED,
                              struct fake_http_reply *reply) {
    const struct scene *scene = ctx;
    reply->status = 301;
    fake_http_add_header(reply, "Location", "https://reg.localhost:%d/v2/", cc_http_server_port(scene->secure));
}

static const char *scene_getenv(void *ctx, const char *name) {
    const struct scene *scene = ctx;
    return strcmp(name, "SSL_CERT_FILE") == 0 ? scene->trust_file
           : strcmp(name, "HTTP_PROXY") == 0  ? scene->proxy
                                              : NULL;
}

REAL_TEST(registry_auth__clear_text_that_leads_to_https_does_not_win) {
    struct scene scene = {.trust_file = "/tmp/cc-registry-auth.XXXXXX"};
    struct cc_tls_server *tls = cc_tls_server_new();
    struct cc_tls_pair pair;
    struct cc_err err = {0};
    ck_assert_int_eq(cc_tls_self_signed("reg.localhost", "", cc_now_wall().ns / CC_NS_PER_S, &pair, &err), 0);
    ck_assert_int_eq(cc_tls_server_set_pair(tls, pair.certificate, pair.key, &err), 0);
    int fd = mkstemp(scene.trust_file);
    ck_assert_int_eq(write(fd, pair.certificate, strlen(pair.certificate)), (ssize_t)strlen(pair.certificate));
    cc_fd_close(fd);

    const struct cc_http_security security = cc_tls_server_port(tls);
    scene.secure = cc_http_server_new(cc_loop_current(), &(struct cc_http_server_limits){0});
    cc_http_server_secure(scene.secure, &security);
    cc_http_server_route(scene.secure, NULL, "/v2/", answer_ping, &scene);
    cc_http_server_route(scene.secure, NULL, "/v2/vm/manifests/a", answer_head, &scene);
    ck_assert_int_eq(cc_http_server_listen(scene.secure, "127.0.0.1:0", &err), 0);
    scene.clear = fake_http_start(&(struct fake_http_script){.handle = answer_clear_text, .ctx = &scene});
    snprintf(scene.proxy, sizeof scene.proxy, "http://127.0.0.1:%d", fake_http_port(scene.clear));

    char host[64];
    struct cc_http_registry *registry;
    bool present = true;
    snprintf(host, sizeof host, "reg.localhost:%d", cc_http_server_port(scene.secure));
    const struct cc_http_registry_options options = {
        .base = {host, "", false}, .getenv = scene_getenv, .getenv_ctx = &scene, .retry_wait_ms = 2};
    ck_assert_int_eq(cc_http_registry_new(cc_loop_current(), &options, &registry, &err), 0);
    struct cc_registry port = cc_http_registry_port(registry);
    int rc = port.ops->has_manifest(port.ctx, "vm", "a", &present, NULL, NULL, &err);
    ck_assert_msg(rc == 0 && !present, "%s", err.msg);
    ck_assert_int_eq(fake_http_request_count(scene.clear), 1); /* the ping, nothing that has credentials */
    ck_assert_int_eq(scene.heads, 1);

    cc_http_registry_free(registry);
    cc_http_server_free(scene.secure);
    fake_http_stop(scene.clear);
    cc_tls_server_free(tls);
    cc_tls_pair_done(&pair);
    unlink(scene.trust_file);
}

static void count_pings(void *ctx, const struct fake_http_request *request, struct fake_http_reply *reply) {
    bool is_ping = strcmp(request->target, "/v2/") == 0;
    *(int *)ctx += is_ping;
    reply->status = is_ping ? 200 : 404;
}

static void probe(void *arg) {
    const struct cc_registry *port = arg;
    bool present = true;
    ck_assert_int_eq(port->ops->has_manifest(port->ctx, "vm", "a", &present, NULL, NULL, NULL), 0);
    ck_assert(!present);
}

REAL_TEST(registry_auth__concurrent_callers_share_one_ping) {
    int pings = 0;
    char host[64];
    struct cc_fiber *callers[8];
    struct cc_http_registry *registry;
    struct fake_http *server = fake_http_start(&(struct fake_http_script){.handle = count_pings, .ctx = &pings});
    snprintf(host, sizeof host, "127.0.0.1:%d", fake_http_port(server));
    const struct cc_http_registry_options options = {.base = {host, "", false}};
    ck_assert_int_eq(cc_http_registry_new(cc_loop_current(), &options, &registry, NULL), 0);
    struct cc_registry port = cc_http_registry_port(registry);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(callers); i++)
        callers[i] = cc_fiber_start(cc_loop_current(), "probe", probe, &port);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(callers); i++)
        cc_fiber_join(callers[i]);
    ck_assert_int_eq(pings, 1);
    cc_http_registry_free(registry);
    fake_http_stop(server);
}

int main(void) {
    signal(SIGPIPE, SIG_IGN);
    TCase *tests = tcase_create("all");
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, registry_auth__clear_text_that_leads_to_https_does_not_win);
    tcase_add_test(tests, registry_auth__concurrent_callers_share_one_ping);
    return cc_test_main("registry_auth", tests);
}
