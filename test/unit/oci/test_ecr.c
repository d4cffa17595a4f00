/* Logins for ECR. One scripted server on loopback plays the registry, ECR's API, STS and the container endpoint. */
#include <check.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/file.h"
#include "base/text.h"
#include "oci/aws_keys.h"
#include "oci/http_registry.h"
#include "support/fake_http.h"
#include "support/fiber_test.h"
#include "support/runner.h"

struct scene {
    struct cc_arena arena;
    struct cc_strmap variables;
    struct fake_http *server;
    struct cc_http_registry *registry;
    const char *url, *host;
    char directory[40];
    int logins;       /* issued so far; login N has the password "pN" */
    int oldest_login; /* that the registry accepts */
    int api_status;   /* 0 = it works */
    int64_t life_s;
};

static void answer_api(struct scene *scene, struct fake_http_reply *reply) {
    char pair[32];
    if (scene->api_status) {
        reply->status = scene->api_status;
        fake_http_set_text(reply, "{\"__type\":\"AccessDeniedException\",\"message\":\"not allowed\\nSECRET\"}");
        return;
    }
    snprintf(pair, sizeof pair, "AWS:p%d", ++scene->logins);
    char *token cc_cleanup(cc_free_p) = cc_base64_encode(pair, strlen(pair));
    fake_http_set_text(reply, "{\"authorizationData\":[{\"authorizationToken\":\"%s\",\"expiresAt\":%lld.5}]}", token,
                       (long long)time(NULL) + scene->life_s);
}

static void answer_registry(const struct scene *scene, const struct fake_http_request *request,
                            struct fake_http_reply *reply) {
    char *authorization cc_cleanup(cc_free_p) = fake_http_request_header(request, "Authorization");
    uint8_t *pair = NULL;
    size_t count = 0;
    if (!authorization || !cc_base64_decode(authorization + strlen("Basic "), &pair, &count)) {
        reply->status = 401;
        fake_http_add_header(reply, "WWW-Authenticate", "Basic realm=\"ecr\"");
        return;
    }
    reply->status = strtol((char *)pair + strlen("AWS:p"), NULL, 10) >= scene->oldest_login ? 404 : 403;
    free(pair);
}

static void answer(void *ctx, const struct fake_http_request *request, struct fake_http_reply *reply) {
    if (strcmp(request->target, "/ecr") == 0)
        answer_api(ctx, reply);
    else if (strcmp(request->target, "/sts") == 0)
        fake_http_set_text(reply, "<R>\n<Credentials><SessionToken>web/token=</SessionToken><SecretAccessKey>s"
                                  "</SecretAccessKey>\n<AccessKeyId>WEB</AccessKeyId></Credentials></R>");
    else if (strcmp(request->target, "/container") == 0)
        fake_http_set_text(reply, "{\"AccessKeyId\":\"POD\",\"SecretAccessKey\":\"s\",\"Token\":\"pod-token\"}");
    else
        answer_registry(ctx, request, reply);
}

static const char *scene_getenv(void *ctx, const char *name) {
    return cc_strmap_text(&((struct scene *)ctx)->variables, name);
}

static void set(struct scene *scene, const char *name, const char *value) {
    cc_strmap_set(&scene->variables, &scene->arena, name, value);
}

static const char *url_of(struct scene *scene, const char *path) {
    return cc_arena_printf(&scene->arena, "%s%s", scene->url, path);
}

static const char *path_of(struct scene *scene, const char *name) {
    return cc_arena_printf(&scene->arena, "%s/%s", scene->directory, name);
}

static const char *write_file(struct scene *scene, const char *name, const char *text) {
    ck_assert_int_eq(cc_file_replace(path_of(scene, name), text, strlen(text), 0600, NULL), 0);
    return path_of(scene, name);
}

static void set_static_keys(struct scene *scene) {
    set(scene, "AWS_ACCESS_KEY_ID", "STATIC");
    set(scene, "AWS_SECRET_ACCESS_KEY", "s\n");
}

static int open_registry(struct scene *scene, struct cc_err *err) {
    const struct cc_http_registry_options options = {
        .base = {scene->host, "p", false}, .getenv = scene_getenv, .getenv_ctx = scene, .retry_wait_ms = 2};
    return cc_http_registry_new(cc_loop_current(), &options, &scene->registry, err);
}

/* NOT_FOUND when the login worked. */
static int read_tag(struct scene *scene, struct cc_err *err) {
    struct cc_registry port = cc_http_registry_port(scene->registry);
    struct cc_manifest_bytes manifest cc_cleanup(cc_manifest_bytes_done) = {0};
    fake_http_forget(scene->server);
    return port.ops->get_manifest(port.ctx, "vm", "hibernate", &manifest, err);
}

static const struct fake_http_request *request_to(struct scene *scene, const char *target) {
    for (int k = 0; k < fake_http_request_count(scene->server); k++)
        if (strcmp(fake_http_request_at(scene->server, k)->target, target) == 0)
            return fake_http_request_at(scene->server, k);
    ck_abort_msg("no request to %s", target);
    return NULL;
}

static void check_header(struct scene *scene, const char *target, const char *name, const char *part) {
    char *value cc_cleanup(cc_free_p) = fake_http_request_header(request_to(scene, target), name);
    ck_assert_msg(cc_text_contains(value, part), "%s: %s", name, cc_text_or(value, "absent"));
}

static void static_keys_sign_one_login(struct scene *scene) {
    set_static_keys(scene);
    ck_assert_int_eq(read_tag(scene, NULL), CC_NOT_FOUND);
    check_header(scene, "/ecr", "Authorization", "AWS4-HMAC-SHA256 Credential=STATIC/");
    check_header(scene, "/ecr", "Authorization",
                 "/eu-west-1/ecr/aws4_request, SignedHeaders=content-type;host;x-amz-date;x-amz-target, ");
    ck_assert_int_eq(read_tag(scene, NULL), CC_NOT_FOUND);
    ck_assert_int_eq(fake_http_request_count(scene->server), 1);
}

static void web_identity_reads_a_rotated_token(struct scene *scene) {
    set(scene, "AWS_WEB_IDENTITY_TOKEN_FILE", write_file(scene, "token", "first\n"));
    set(scene, "AWS_ROLE_ARN", "arn:role/a");
    ck_assert_int_eq(read_tag(scene, NULL), CC_NOT_FOUND);
    ck_assert_str_eq(request_to(scene, "/sts")->body,
                     "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=arn%3Arole%2Fa&RoleSessionName=cocoon"
                     "&WebIdentityToken=first");
    check_header(scene, "/ecr", "Authorization", "Credential=WEB/");
    check_header(scene, "/ecr", "X-Amz-Security-Token", "web/token=");

    write_file(scene, "token", "second");
    scene->oldest_login = 2;
    ck_assert_int_eq(read_tag(scene, NULL), CC_NOT_FOUND);
    ck_assert(cc_text_ends_with(request_to(scene, "/sts")->body, "=second"));
}

static void pod_identity(struct scene *scene) {
    set(scene, "AWS_CONTAINER_CREDENTIALS_FULL_URI", url_of(scene, "/container"));
    set(scene, "AWS_CONTAINER_AUTHORIZATION_TOKEN", "variable");
    set(scene, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", write_file(scene, "token", "from-file\n"));
    ck_assert_int_eq(read_tag(scene, NULL), CC_NOT_FOUND);
    check_header(scene, "/container", "Authorization", "from-file");
    check_header(scene, "/ecr", "Authorization", "Credential=POD/");
    check_header(scene, "/ecr", "X-Amz-Security-Token", "pod-token");
}

/* The login lives 3 s at most, so its renewal is due after 1.5 s, although the registry would still accept it. */
static void a_login_is_renewed_before_it_expires(struct scene *scene) {
    set_static_keys(scene);
    scene->life_s = 3;
    ck_assert_int_eq(read_tag(scene, NULL), CC_NOT_FOUND);
    int logins = scene->logins;
    ck_assert_int_eq(cc_sleep_ms(1600, NULL), 0);
    ck_assert_int_eq(read_tag(scene, NULL), CC_NOT_FOUND);
    ck_assert_int_gt(scene->logins, logins);
}

/* The login lives at least 4 s, and its renewal is due after 2.5 s at the latest. */
static void a_valid_login_outlasts_a_failed_renewal(struct scene *scene) {
    struct cc_mono expires = cc_mono_add_ms(cc_now_mono(), 4000);
    set_static_keys(scene);
    scene->life_s = 5;
    ck_assert_int_eq(read_tag(scene, NULL), CC_NOT_FOUND);
    scene->api_status = 503;
    ck_assert_int_eq(cc_sleep_ms(2600, NULL), 0);
    int rc = read_tag(scene, NULL);
    ck_assert_ptr_nonnull(request_to(scene, "/ecr"));
    ck_assert(rc == CC_NOT_FOUND || (rc == CC_UNAVAILABLE && !cc_mono_is_before(cc_now_mono(), expires)));
}

static void a_docker_configuration_comes_first_and_is_read_again(struct scene *scene) {
    static const char format[] = "{\"auths\":{\"%s\":{\"username\":\"AWS\",\"password\":\"p%d\"}}}";
    set_static_keys(scene);
    set(scene, "DOCKER_CONFIG", scene->directory);
    write_file(scene, "config.json", cc_arena_printf(&scene->arena, format, scene->host, 7));
    ck_assert_int_eq(read_tag(scene, NULL), CC_NOT_FOUND);
    scene->oldest_login = 8;
    ck_assert_int_eq(read_tag(scene, NULL), CC_DENIED);
    write_file(scene, "config.json", cc_arena_printf(&scene->arena, format, scene->host, 8));
    ck_assert_int_eq(read_tag(scene, NULL), CC_NOT_FOUND);
    ck_assert_int_eq(scene->logins, 0);
}

static void expect_failure(struct scene *scene, int code, const char *part) {
    struct cc_err err = {0};
    ck_assert_int_eq(read_tag(scene, &err), code);
    ck_assert_msg(cc_text_contains(err.msg, part) && !cc_text_contains(err.msg, "\nSECRET"), "%s", err.msg);
}

static void a_failed_login_names_its_cause_and_is_never_absent(struct scene *scene) {
    expect_failure(scene, CC_DENIED, "no AWS credentials");
    set(scene, "AWS_WEB_IDENTITY_TOKEN_FILE", path_of(scene, "missing"));
    expect_failure(scene, CC_INVALID, "AWS_ROLE_ARN");
    set(scene, "AWS_ROLE_ARN", "arn:role/a");
    expect_failure(scene, CC_IO, "missing");
    set(scene, "AWS_ACCESS_KEY_ID", "STATIC");
    expect_failure(scene, CC_INVALID, "AWS_SECRET_ACCESS_KEY");
    set_static_keys(scene);
    scene->api_status = 404;
    expect_failure(scene, CC_DENIED, "AccessDeniedException: not allowed");
    scene->api_status = 503;
    expect_failure(scene, CC_UNAVAILABLE, "status 503");
    scene->api_status = 0;
    ck_assert_int_eq(read_tag(scene, NULL), CC_NOT_FOUND);

    set(scene, "DOCKER_CONFIG", scene->directory);
    write_file(scene, "config.json", "{\"credsStore\":\"not-installed\"}");
    expect_failure(scene, CC_IO, "docker-credential-not-installed");
}

static void invalid_settings_are_refused_at_the_start(struct scene *scene) {
    static const char *const names[] = {"OCI_ECR_REGION", "OCI_ALLOW_PRIVATE_REDIRECTS"};
    cc_http_registry_free(cc_take(scene->registry));
    for (size_t i = 0; i < CC_ARRAY_LENGTH(names); i++) {
        struct cc_err err = {0};
        set(scene, names[i], "a.b/");
        ck_assert_int_eq(open_registry(scene, &err), CC_INVALID);
        ck_assert(cc_text_contains(err.msg, names[i]));
        set(scene, names[i], "");
    }
}

static void (*const scenes[])(struct scene *scene) = {
    static_keys_sign_one_login,
    web_identity_reads_a_rotated_token,
    pod_identity,
    a_login_is_renewed_before_it_expires,
    a_valid_login_outlasts_a_failed_renewal,
    a_docker_configuration_comes_first_and_is_read_again,
    a_failed_login_names_its_cause_and_is_never_absent,
    invalid_settings_are_refused_at_the_start,
};

static void run_scene(void *arg) {
    struct scene scene = {.directory = "/tmp/cc-ecr-test.XXXXXX", .life_s = 43200};
    ck_assert_ptr_nonnull(mkdtemp(scene.directory));
    scene.server = fake_http_start(&(struct fake_http_script){.handle = answer, .ctx = &scene});
    scene.host = cc_arena_printf(&scene.arena, "127.0.0.1:%d", fake_http_port(scene.server));
    scene.url = cc_arena_printf(&scene.arena, "http://%s", scene.host);
    set(&scene, "OCI_ECR_REGION", "eu-west-1");
    set(&scene, "AWS_ENDPOINT_URL_ECR", url_of(&scene, "/ecr"));
    set(&scene, "AWS_ENDPOINT_URL", url_of(&scene, "/sts"));
    ck_assert_int_eq(open_registry(&scene, NULL), 0);
    scenes[*(int *)arg](&scene);
    cc_http_registry_free(scene.registry);
    fake_http_stop(scene.server);
    unlink(path_of(&scene, "token"));
    unlink(path_of(&scene, "config.json"));
    ck_assert_int_eq(rmdir(scene.directory), 0);
    cc_arena_done(&scene.arena);
}

START_TEST(ecr__logins) {
    cc_test_run(run_scene, &_i);
}
END_TEST

/* The case post-vanilla of the Signature Version 4 test suite that AWS publishes. */
START_TEST(ecr__signature) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_aws_keys keys = {"AKIDEXAMPLE", "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY", ""};
    char date[CC_AWS_DATE_BYTES];
    ck_assert_str_eq(cc_aws_date((struct cc_wall){1440938160 * CC_NS_PER_S}, date), "20150830T123600Z");
    const struct cc_http_header headers[] = {{"host", "example.amazonaws.com"}, {"x-amz-date", date}};
    const struct cc_aws_request request = {"us-east-1", "service", date, "/", headers, 2, ""};
    ck_assert_str_eq(cc_aws_authorization(&keys, &request, &arena),
                     "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/service/aws4_request, "
                     "SignedHeaders=host;x-amz-date, "
                     "Signature=5da7c1a2acd57cee7505fc6676e4e544621c30862966e37dddb68e92efbe5d6b");
}
END_TEST

START_TEST(ecr__hosts) {
    static const char *const cases[][2] = {
        {"123456789012.dkr.ecr.eu-west-1.amazonaws.com", "https://api.ecr.eu-west-1.amazonaws.com/"},
        {"123456789012.dkr.ecr.cn-north-1.amazonaws.com.cn", "https://api.ecr.cn-north-1.amazonaws.com.cn/"},
        {"123456789012.dkr.ecr-fips.us-east-2.amazonaws.com", "https://ecr-fips.us-east-2.amazonaws.com/"},
        {"123456789012.dkr-ecr.us-east-2.on.aws", "https://ecr.us-east-2.api.aws/"},
        {"123456789012.dkr.ecr.eu-west-1.amazonaws.com.example", NULL},
        {"123456789012.dkr.ecr.a.b.amazonaws.com", NULL},
        {"123456789012.dkr.ecr..amazonaws.com", NULL},
        {"1234.dkr.ecr.eu-west-1.amazonaws.com", NULL},
        {"public.ecr.aws", NULL},
    };
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(cases); i++) {
        struct cc_ecr_site site = {0};
        ck_assert(cc_ecr_site_of_host(cases[i][0], &arena, &site) == (cases[i][1] != NULL));
        ck_assert_pstr_eq(site.ecr_url, cases[i][1]);
    }
}
END_TEST

/* Only the check of the URL runs here; nothing is sent. */
START_TEST(ecr__secrets_do_not_leave_the_machine_in_plain_http) {
    struct scene scene = {0};
    const struct cc_aws_context aws = {.getenv = scene_getenv, .ctx = &scene};
    const char *url = NULL;
    set(&scene, "AWS_ENDPOINT_URL", "http://sts.example/");
    ck_assert_int_eq(cc_aws_endpoint(&aws, "AWS_ENDPOINT_URL_STS", "", &scene.arena, &url, NULL), CC_INVALID);
    set(&scene, "AWS_ENDPOINT_URL_STS", "https://sts.example/");
    ck_assert_int_eq(cc_aws_endpoint(&aws, "AWS_ENDPOINT_URL_STS", "", &scene.arena, &url, NULL), 0);
    ck_assert_str_eq(url, "https://sts.example/");
    set(&scene, "AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://agent.example/");
    ck_assert_int_eq(cc_aws_container_url(&aws, &scene.arena, &url, NULL), CC_INVALID);
    set(&scene, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", ".example/");
    ck_assert_int_eq(cc_aws_container_url(&aws, &scene.arena, &url, NULL), CC_INVALID);
    cc_arena_done(&scene.arena);
}
END_TEST

int main(void) {
    signal(SIGPIPE, SIG_IGN);
    TCase *tests = tcase_create("all");
    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, ecr__logins, 0, (int)CC_ARRAY_LENGTH(scenes));
    tcase_add_test(tests, ecr__signature);
    tcase_add_test(tests, ecr__hosts);
    tcase_add_test(tests, ecr__secrets_do_not_leave_the_machine_in_plain_http);
    return cc_test_main("ecr", tests);
}
