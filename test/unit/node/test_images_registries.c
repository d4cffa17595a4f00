/* Goal: a registry that a user names gets no foreign login, reaches no unlisted local server, and is never quoted.
 * Method: two scripted servers of this test on loopback. */
#include <check.h>
#include <string.h>

#include "base/text.h"
#include "images/registries.h"
#include "oci/http_registry_internal.h"
#include "support/fake_http.h"
#include "support/fiber_test.h"
#include "support/runner.h"

struct server {
    struct fake_http *http;
    const char *host, *header, *value, *body;
    int status;
    bool saw_login;
};

static struct server named, other;
static struct vk_http_registries settings;
static struct cc_strmap variables;
static struct cc_arena arena;
static struct cc_err err;

#define TEXT(...) cc_arena_printf(&arena, __VA_ARGS__)

static void handle(void *ctx, const struct fake_http_request *request, struct fake_http_reply *reply) {
    struct server *server = ctx;

    server->saw_login |= cc_text_contains_fold(request->head, "authorization:");
    reply->status = server->status;
    if (server->header)
        fake_http_add_header(reply, server->header, "%s", server->value);
    fake_http_set_text(reply, "%s", server->body);
}

static const char *variable(void *ctx CC_UNUSED, const char *name) {
    return cc_strmap_get(&variables, name);
}

static void start(struct server *server) {
    *server = (struct server){.status = 200, .body = "secret"};
    server->http = fake_http_start(&(struct fake_http_script){.handle = handle, .ctx = server});
    server->host = TEXT("127.0.0.1:%d", fake_http_port(server->http));
}

static void set_up(void) {
    start(&named);
    start(&other);
    settings = (struct vk_http_registries){.getenv = variable};
    variables = (struct cc_strmap){0};
    cc_strmap_set(&variables, &arena, "DOCKER_AUTH_CONFIG",
                  TEXT("{\"auths\":{\"%s\":{\"auth\":\"dTpw\"}}}", named.host));
}

static void tear_down(void) {
    fake_http_stop(named.http);
    fake_http_stop(other.http);
    cc_arena_done(&arena);
}

static struct cc_registry open_image(const char *host, const char *allowed, void **ret_handle) {
    struct cc_image_ref *ref = CC_ARENA_NEW(&arena, struct cc_image_ref);
    struct vk_image_access *access = CC_ARENA_NEW(&arena, struct vk_image_access);
    struct cc_registry registry;

    ck_assert_int_eq(cc_image_grants_parse(allowed, &arena, &settings.allowed, &err), 0);
    ck_assert_int_eq(cc_image_ref_parse(TEXT("%s/team/app", host), &arena, ref, &err), 0);
    *access = (struct vk_image_access){.namespace = "team",
                                       .is_given = cc_image_is_given(&settings.allowed, NULL, "team", ref)};
    ck_assert_int_eq(vk_http_registries_port(&settings).open(&settings, ref, access, &registry, ret_handle, &err), 0);
    return registry;
}

static int get(const char *host, const char *allowed) {
    struct cc_manifest_bytes bytes cc_cleanup(cc_manifest_bytes_done) = {0};
    void *client = NULL;
    struct cc_registry registry = open_image(host, allowed, &client);
    int rc = registry.ops->get_manifest(registry.ctx, "team/app", "latest", &bytes, &err);

    vk_http_registries_port(&settings).close(client);
    ck_assert_ptr_null(strstr(err.msg, "secret"));
    return rc;
}

static void loopback_must_be_listed(void) {
    static const char *const spellings[] = {"127.0.0.1", "localhost", "a.localhost", "127.1", "[::ffff:127.0.0.1]"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(spellings); i++)
        ck_assert_msg(get(TEXT("%s:%d", spellings[i], fake_http_port(named.http)), other.host) == CC_DENIED, "%s",
                      err.msg);
    ck_assert_int_eq(get(named.host, TEXT("%s/tea", named.host)), CC_DENIED);
    ck_assert_int_eq(get(named.host, TEXT("other=%s", named.host)), CC_DENIED);
    ck_assert_int_eq(fake_http_connection_count(named.http), 0);
    ck_assert_int_eq(get(named.host, TEXT("%s/team", named.host)), 0);
    ck_assert(named.saw_login);
}

static void redirects_and_realms_must_be_listed(void) {
    const char *urls[] = {TEXT("https://localhost:%d/", fake_http_port(other.http)), TEXT("http://%s/", other.host)};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(urls); i++) {
        named.status = 401, named.header = "WWW-Authenticate", named.value = TEXT("Bearer realm=\"%s\"", urls[i]);
        ck_assert_int_eq(get(named.host, named.host), CC_DENIED);
        named.status = 307, named.header = "Location", named.value = urls[i];
        ck_assert_int_eq(get(named.host, named.host), CC_DENIED);
    }
    ck_assert_int_eq(fake_http_connection_count(other.http), 0);
    ck_assert_int_eq(get(named.host, TEXT("%s,%s", named.host, other.host)), 0);
    ck_assert(named.saw_login && !other.saw_login);
}

static void responses_are_not_quoted(void) {
    named.status = 403, named.body = "{\"errors\":[{\"code\":\"secret\",\"message\":\"secret\"}]}";
    ck_assert_int_eq(get(named.host, named.host), CC_DENIED);
    named.status = 401, named.header = "WWW-Authenticate",
    named.value = TEXT("Bearer realm=\"http://%s/\"", other.host);
    ck_assert_int_eq(get(named.host, TEXT("%s,%s", named.host, other.host)), CC_PROTOCOL);
}

/* The tests below only ask for decisions, and make no request. */
static const char *user_for(const char *host, const char *allowed) {
    struct cc_registry_credentials found;
    struct cc_mono expires;
    void *client = NULL;
    const struct cc_http_registry *http = open_image(host, allowed, &client).ctx;

    ck_assert_int_eq(cc_registry_credentials_find(http->credentials, host, "team/app", &arena, &found, &expires, &err),
                     0);
    vk_http_registries_port(&settings).close(client);
    return found.username;
}

static void logins_stay_with_their_repositories(void) {
    ck_assert_str_eq(user_for(named.host, ""), "");
    ck_assert_str_eq(user_for(named.host, TEXT("other=%s", named.host)), "");
    ck_assert_str_eq(user_for(named.host, TEXT("team=%s", named.host)), "u");
    const struct cc_registry_base own = {.host = named.host, .path = "cocoon"};

    settings.own = &own;
    ck_assert_str_eq(user_for(named.host, TEXT("%s/another", named.host)), "");
    ck_assert_str_eq(user_for(named.host, TEXT("%s/team", named.host)), "u");
    cc_strmap_set(&variables, &arena, "OCI_ECR_REGION", "not a region, so using it fails");
    ck_assert_str_eq(user_for(other.host, other.host), "");
}

static void addresses_are_classified(void) {
    static const char *const refused[] = {"0.0.0.0",
                                          "127.9.9.9",
                                          "::",
                                          "::1",
                                          "169.254.169.254",
                                          "fe80::1",
                                          "::ffff:169.254.1.1",
                                          "64:ff9b::a9fe:101",
                                          "fd00:ec2::254",
                                          "fd20:ce::254",
                                          "100.100.100.200",
                                          "168.63.129.16"};
    static const char *const allowed[] = {"10.0.0.1", "192.0.2.1", "fd00::1", "64:ff9b::c000:201"};
    void *client = NULL;
    void *http = open_image(named.host, "", &client).ctx;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(refused); i++)
        ck_assert_msg(!cc_registry_allows_address(http, "r.example", 443, refused[i]), "%s", refused[i]);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(allowed); i++)
        ck_assert_msg(cc_registry_allows_address(http, "r.example", 443, allowed[i]), "%s", allowed[i]);
    vk_http_registries_port(&settings).close(client);
}

static void (*const tests[])(void) = {
    loopback_must_be_listed,  redirects_and_realms_must_be_listed,
    responses_are_not_quoted, logins_stay_with_their_repositories,
    addresses_are_classified,
};

static void run(void *index) {
    set_up();
    tests[*(int *)index]();
    tear_down();
}

START_TEST(images_registries__each_test) {
    cc_test_run(run, &_i);
}
END_TEST

int main(void) {
    TCase *cases = tcase_create("images_registries");

    tcase_set_timeout(cases, 60);
    tcase_add_loop_test(cases, images_registries__each_test, 0, CC_ARRAY_LENGTH(tests));
    return cc_test_main("images_registries", cases);
}
