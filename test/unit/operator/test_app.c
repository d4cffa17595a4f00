/* The operator as a process: exit codes, readiness, clean stop. */
#include "app.h"

#include <arpa/inet.h>
#include <check.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "aio/io.h"
#include "aio/signal.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "http/client.h"
#include "http/server.h"
#include "obs/log.h"
#include "requirements/crds.h"
#include "support/runner.h"
#include "support/vectors.h"

static char folder[64];

static void set_up(void) {
    static const char *const variables[] = {"OCI_REGISTRY",
                                            "COCOONSET_CONCURRENCY",
                                            "OPERATOR_LOG_LEVEL",
                                            "LOG_FORMAT",
                                            "METRICS_ADDR",
                                            "PROBE_ADDR",
                                            "LEADER_ELECT",
                                            "KUBECONFIG",
                                            "KUBERNETES_SERVICE_HOST",
                                            "DISCARD_RETENTION",
                                            "LATEST_RETENTION",
                                            "RETENTION_NAMESPACE",
                                            "ENDPOINTS_DELAY",
                                            "LATE_WRITE_WAIT",
                                            "HIBERNATION_CONCURRENCY"};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(variables); i++)
        unsetenv(variables[i]);
    snprintf(folder, sizeof folder, "/tmp/op-app-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(folder));
    setenv("HOME", folder, 1);
}

static void tear_down(void) {
    char *command[] = {"kubeconfig", "namespace", "out", "err"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(command); i++) {
        char *path = cc_xasprintf("%s/%s", folder, command[i]);
        unlink(path);
        free(path);
    }
    rmdir(folder);
}

/* A kubeconfig whose server is at that port of 127.0.0.1. Caller frees. */
static char *write_kubeconfig(int port) {
    char *path = cc_xasprintf("%s/kubeconfig", folder);
    char *text = cc_xasprintf("apiVersion: v1\nkind: Config\ncurrent-context: c\n"
                              "clusters: [{name: k, cluster: {server: 'http://127.0.0.1:%d'}}]\n"
                              "users: [{name: u, user: {}}]\ncontexts: [{name: c, context: {cluster: k, user: u}}]\n",
                              port);

    ck_assert_int_eq(cc_file_replace(path, text, strlen(text), 0600, NULL), 0);
    free(text);
    return path;
}

/* Runs the program with stdout and stderr in files; what they hold is in out and err. */
static int run(const char *const *arguments, char *out, char *err, size_t capacity) {
    char *argv[10] = {"cocoon-operator"};
    int argc = 1;
    char *names[2] = {cc_xasprintf("%s/out", folder), cc_xasprintf("%s/err", folder)};
    char *texts[2] = {out, err};

    while (arguments && arguments[argc - 1]) {
        argv[argc] = (char *)arguments[argc - 1];
        argc++;
    }
    fflush(NULL);
    int saved[2] = {dup(1), dup(2)};
    for (int i = 0; i < 2; i++) {
        int fd = open(names[i], O_CREAT | O_RDWR | O_TRUNC, 0600);
        ck_assert_int_ge(fd, 0);
        dup2(fd, i + 1);
        close(fd);
    }
    int code = op_main(argc, argv);
    fflush(NULL);
    for (int i = 0; i < 2; i++) {
        dup2(saved[i], i + 1);
        close(saved[i]);
        int fd = open(names[i], O_RDONLY);
        ssize_t length = read(fd, texts[i], capacity - 1);
        texts[i][length > 0 ? length : 0] = '\0';
        close(fd);
        free(names[i]);
    }
    return code;
}

#define TEXT_BYTES 8192
#define OFF "--metrics-bind-address=0", "--health-probe-bind-address=0"

START_TEST(app__bad_flag_is_2_and_help_is_0) {
    char out[TEXT_BYTES], err[TEXT_BYTES];

    ck_assert_int_eq(run((const char *[]){"--nonsense", NULL}, out, err, TEXT_BYTES), 2);
    ck_assert_ptr_nonnull(strstr(err, "--nonsense"));
    ck_assert_ptr_nonnull(strstr(err, "usage: cocoon-operator"));
    ck_assert_int_eq(run((const char *[]){"-help", NULL}, out, err, TEXT_BYTES), 0);
    ck_assert_ptr_nonnull(strstr(out, "--kubeconfig"));
}
END_TEST

START_TEST(app__log_levels) {
    char out[TEXT_BYTES], err[TEXT_BYTES];
    char *config = write_kubeconfig(1);

    setenv("KUBECONFIG", config, 1);
    setenv("OPERATOR_LOG_LEVEL", "warning", 1);
    ck_assert_int_eq(run((const char *[]){OFF, NULL}, out, err, TEXT_BYTES), 1);
    ck_assert_ptr_eq(strstr(err, "setup log: "), err);
    ck_assert_ptr_nonnull(strstr(err, "OPERATOR_LOG_LEVEL"));
    setenv("OPERATOR_LOG_LEVEL", "", 1);
    ck_assert_int_eq(run((const char *[]){OFF, "--leader-elect=false", NULL}, out, err, TEXT_BYTES), 1);
    ck_assert_ptr_nonnull(strstr(out, " starting (rev="));
    setenv("OPERATOR_LOG_LEVEL", "WARN", 1);
    ck_assert_int_eq(run((const char *[]){OFF, "--leader-elect=false", NULL}, out, err, TEXT_BYTES), 1);
    ck_assert_ptr_null(strstr(out, "starting"));
    ck_assert_ptr_nonnull(strstr(out, "OCI_REGISTRY must be set"));
    CC_VECTOR("04-55");
    CC_VECTOR("04-50");
    free(config);
}
END_TEST

START_TEST(app__start_failures_are_1) {
    char out[TEXT_BYTES], err[TEXT_BYTES];
    char *missing = cc_xasprintf("--kubeconfig=%s/none", folder);
    char *config = write_kubeconfig(1);

    setenv("OCI_REGISTRY", "registry.local/p", 1);
    ck_assert_int_eq(run((const char *[]){OFF, missing, NULL}, out, err, TEXT_BYTES), 1);
    setenv("KUBECONFIG", config, 1);
    /* Leader election needs a namespace file. */
    ck_assert_int_eq(run((const char *[]){OFF, NULL}, out, err, TEXT_BYTES), 1);
    ck_assert_ptr_nonnull(strstr(out, "leader election"));
    CC_VECTOR("04-56");
    setenv("COCOONSET_CONCURRENCY", "0", 1);
    ck_assert_int_eq(run((const char *[]){OFF, "--leader-elect=false", NULL}, out, err, TEXT_BYTES), 1);
    ck_assert_ptr_nonnull(strstr(out, "--cocoonset-concurrency"));
    CC_VECTOR("04-52");
    setenv("COCOONSET_CONCURRENCY", "many", 1);
    ck_assert_int_eq(run((const char *[]){OFF, "--leader-elect=false", NULL}, out, err, TEXT_BYTES), 1);
    ck_assert_ptr_nonnull(strstr(err, "COCOONSET_CONCURRENCY"));
    unsetenv("COCOONSET_CONCURRENCY");
    setenv("OCI_REGISTRY", "https://registry.local/p", 1);
    ck_assert_int_eq(run((const char *[]){OFF, "--leader-elect=false", NULL}, out, err, TEXT_BYTES), 1);
    ck_assert_ptr_nonnull(strstr(out, "OCI_REGISTRY"));
    free(config);
    free(missing);
}
END_TEST

START_TEST(app__a_taken_port_is_1) {
    char out[TEXT_BYTES], err[TEXT_BYTES];
    char *config = write_kubeconfig(1);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t length = sizeof address;
    int taken = socket(AF_INET, SOCK_STREAM, 0);

    ck_assert_int_eq(bind(taken, (struct sockaddr *)&address, length), 0);
    ck_assert_int_eq(listen(taken, 1), 0);
    ck_assert_int_eq(getsockname(taken, (struct sockaddr *)&address, &length), 0);
    char *health = cc_xasprintf("--health-probe-bind-address=127.0.0.1:%d", ntohs(address.sin_port));
    char *metrics = cc_xasprintf("--metrics-bind-address=127.0.0.1:%d", ntohs(address.sin_port));
    setenv("OCI_REGISTRY", "none", 1);
    setenv("KUBECONFIG", config, 1);
    ck_assert_int_eq(
        run((const char *[]){"--metrics-bind-address=0", health, "--leader-elect=false", NULL}, out, err, TEXT_BYTES),
        1);
    ck_assert_ptr_nonnull(strstr(out, "health endpoint"));
    ck_assert_int_eq(run((const char *[]){"--health-probe-bind-address=0", metrics, "--leader-elect=false", NULL}, out,
                         err, TEXT_BYTES),
                     1);
    ck_assert_ptr_nonnull(strstr(out, "metrics endpoint"));
    close(taken);
    free(health);
    free(metrics);
    free(config);
}
END_TEST

/* --- a running process, next to an API server that has empty lists and no leases -------------------------------------
 */

struct scene {
    struct cc_loop *loop;
    struct cc_http_server *api;
    struct op_options options;
    char health[40];
    char *kubeconfig;
    int lists, leases;
    int early_refusals; /* so many requests get 403, as from a server that is starting */
    bool was_id_read;
    bool lists_fail, pod_watch_fails;
    const char *denied_resource; /* the authorizer allows all others */
    const char *missing_crd;
    void (*edit_version)(json_t *version); /* changes what the server has of the CocoonSet CRD */
    int crd_failures;                      /* so many reads of a CRD get 503 */
    int ready_before, ready_after;         /* status of /readyz: before and after the lists were answered */
    char *lease;                           /* what the server has, when it grants it */
    bool grants_lease;
    struct cc_buf events; /* one a line */
};

/* A lease that nobody else wants. */
static void answer_lease(struct scene *scene, const struct cc_http_server_request *request,
                         struct cc_http_server_response *response) {
    if (!scene->lease && strcmp(request->method, "GET") == 0) {
        response->status = 404;
        cc_buf_puts(&response->body, "{\"kind\":\"Status\",\"code\":404,\"reason\":\"NotFound\"}");
        return;
    }
    if (strcmp(request->method, "GET") != 0) {
        json_t *lease = NULL;
        ck_assert_int_eq(cc_json_parse(request->body, request->body_bytes, 100000, &lease, NULL), 0);
        cc_json_set_text(json_object_get(lease, "metadata"), "uid", "lease-uid");
        cc_json_set_text(json_object_get(lease, "metadata"), "resourceVersion", "1");
        free(scene->lease);
        scene->lease = cc_json_dump(lease);
        json_decref(lease);
    }
    cc_buf_puts(&response->body, scene->lease);
}

/* One in fifty fails, so no round of all the reviews is without a failure. */
static void answer_review(const struct scene *scene, const struct cc_http_server_request *request,
                          struct cc_http_server_response *response) {
    static unsigned count;

    response->status = 500;
    if (++count % 50 == 0)
        return;
    json_t *review = json_loadb(request->body, request->body_bytes, 0, NULL);
    const char *resource = cc_json_text(cc_json_path(review, "spec", "resourceAttributes", NULL), "resource");

    response->status = 201;
    cc_buf_printf(&response->body, "{\"kind\":\"SelfSubjectAccessReview\",\"status\":{\"allowed\":%s}}",
                  cc_text_equal(resource, scene->denied_resource) ? "false" : "true");
    json_decref(review);
}

static void answer_crd(struct scene *scene, const char *name, struct cc_http_server_response *response) {
    response->status = scene->crd_failures-- > 0 ? 503 : 404;
    for (size_t i = 0; i < OP_CRD_COUNT && response->status == 404 && !cc_text_equal(name, scene->missing_crd); i++) {
        json_t *crd cc_cleanup(cc_json_decref_p) = NULL;

        ck_assert_int_eq(op_crd_built_in(i, &crd, NULL), 0);
        if (!cc_text_equal(cc_json_text(cc_json_member(crd, "metadata"), "name"), name))
            continue;
        if (scene->edit_version && cc_text_starts_with(name, "cocoonsets."))
            scene->edit_version(json_array_get(cc_json_path(crd, "spec", "versions", NULL), 0));
        char *text cc_cleanup(cc_free_p) = cc_json_dump(crd);
        response->status = 200;
        cc_buf_puts(&response->body, text);
    }
    if (response->status == 404)
        cc_buf_puts(&response->body, "{\"kind\":\"Status\",\"code\":404,\"reason\":\"NotFound\"}");
}

CC_YIELDS static void answer(void *ctx, const struct cc_http_server_request *request,
                             struct cc_http_server_response *response) {
    struct scene *scene = ctx;

    response->content_type = "application/json";
    if (scene->early_refusals-- > 0) {
        response->status = 403;
        return;
    }
    if (cc_text_contains(request->path, "/leases")) {
        scene->leases++;
        if (scene->grants_lease)
            answer_lease(scene, request, response);
        else
            response->status = 500;
        return;
    }
    if (cc_text_ends_with(request->path, "/namespaces/kube-system")) {
        scene->was_id_read = true;
        cc_buf_puts(&response->body, "{\"kind\":\"Namespace\",\"metadata\":{\"uid\":\"c1\"}}");
        return;
    }
    if (cc_text_contains(request->path, "/events")) {
        cc_buf_printf(&scene->events, "%s\n", request->body);
        response->status = 201;
        cc_buf_puts(&response->body, request->body);
        return;
    }
    if (cc_text_ends_with(request->path, "/tokenreviews") ||
        cc_text_ends_with(request->path, "/subjectaccessreviews")) {
        response->status = 201;
        cc_buf_puts(&response->body,
                    "{\"status\":{\"authenticated\":true,\"user\":{\"username\":\"u\"},\"allowed\":true}}");
        return;
    }
    if (cc_text_ends_with(request->path, "/selfsubjectaccessreviews")) {
        answer_review(scene, request, response);
        return;
    }
    if (cc_text_contains(request->path, "/customresourcedefinitions/")) {
        answer_crd(scene, strrchr(request->path, '/') + 1, response);
        return;
    }
    if (cc_text_contains(request->query, "watch=")) {
        if (scene->pod_watch_fails && cc_text_ends_with(request->path, "/pods")) {
            response->status = 403;
            return;
        }
        cc_ignore(cc_sleep_ms(60000, NULL), "until the server closes");
        return;
    }
    scene->lists++;
    if (scene->lists_fail) {
        response->status = 503;
        return;
    }
    const char *kind = cc_text_ends_with(request->path, "/pods")                 ? "PodList"
                       : cc_text_ends_with(request->path, "/cocoonhibernations") ? "CocoonHibernationList"
                       : cc_text_ends_with(request->path, "/cocoonsnapshots")    ? "CocoonSnapshotList"
                       : cc_text_ends_with(request->path, "/namespaces")         ? "NamespaceList"
                       : cc_text_ends_with(request->path, "/nodes")              ? "NodeList"
                       : cc_text_ends_with(request->path, "/cocoonpools")        ? "CocoonPoolList"
                       : cc_text_ends_with(request->path, "/cocoonclaims")       ? "CocoonClaimList"
                                                                                 : "CocoonSetList";
    cc_buf_printf(&response->body,
                  "{\"kind\":\"%s\",\"apiVersion\":\"%s\",\"metadata\":{\"resourceVersion\":\"7\"},\"items\":[]}", kind,
                  cc_text_starts_with(request->path, "/api/v1/") ? "v1" : "cocoonset.cocoonstack.io/v1");
}

CC_YIELDS static int get_status(struct scene *scene, const char *path, char *body, size_t capacity) {
    struct cc_http_client_options options = {.proxy_url = ""};
    struct cc_http_client *client = cc_http_client_new(scene->loop, &options);
    char *url = cc_xasprintf("http://%s%s", scene->health, path);
    const struct cc_http_header login = {"Authorization", "Bearer scraper"};
    struct cc_http_request request = {
        .method = "GET", .url = url, .headers = &login, .header_count = cc_text_equal(path, "/metrics")};
    struct cc_http_response *response = NULL;
    int status = -1;

    if (cc_http_open(client, &request, &response, NULL) == 0) {
        size_t length = 0, count = 1;
        status = cc_http_status(response);
        while (count > 0 && cc_http_read(response, body + length, capacity - 1 - length, &count, NULL) == 0)
            length += count;
        body[length] = '\0';
        cc_http_response_close(response);
    }
    cc_http_client_free(client);
    free(url);
    return status;
}

CC_YIELDS static void watch_process(void *arg) {
    struct scene *scene = arg;
    char body[256];

    for (int i = 0; i < 100 && scene->lists == 0; i++)
        ck_assert_int_eq(cc_sleep_ms(5, NULL), 0);
    scene->ready_before = get_status(scene, "/readyz", body, sizeof body);
    scene->lists_fail = false;
    for (int i = 0; i < 600; i++) {
        scene->ready_after = get_status(scene, "/readyz", body, sizeof body);
        if (scene->ready_after == 200)
            break;
        ck_assert_int_eq(cc_sleep_ms(10, NULL), 0);
    }
    ck_assert_str_eq(body, "ok");
    for (int i = 0; i < 200 && scene->leases == 0; i++)
        ck_assert_int_eq(cc_sleep_ms(5, NULL), 0);
    raise(SIGTERM);
    cc_http_server_free(scene->api);
}

/* A port that is free right now. */
static int free_port(void) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t length = sizeof address;
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, length), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&address, &length), 0);
    close(fd);
    return ntohs(address.sin_port);
}

START_TEST(app__ready_once_synced_and_stops_cleanly) {
    struct scene scene = {.lists_fail = true};
    char *namespace_file = cc_xasprintf("%s/namespace", folder);

    ck_assert_int_eq(cc_file_replace(namespace_file, "cocoon-system", 13, 0600, NULL), 0);
    cc_signal_setup();
    cc_log_set_level(CC_LOG_ERROR);
    scene.loop = cc_loop_new();
    scene.api = cc_http_server_new(scene.loop, NULL);
    cc_http_server_route(scene.api, NULL, "/", answer, &scene);
    cc_http_server_route(scene.api, "POST", "/", answer, &scene);
    ck_assert_int_eq(cc_http_server_listen(scene.api, "127.0.0.1:0", NULL), 0);
    scene.kubeconfig = write_kubeconfig(cc_http_server_port(scene.api));
    snprintf(scene.health, sizeof scene.health, "127.0.0.1:%d", free_port());
    scene.options = (struct op_options){.metrics_address = "",
                                        .health_address = scene.health,
                                        .leader_elect = true,
                                        .cocoonset_concurrency = 1,
                                        .hibernation_concurrency = 1,
                                        .kubeconfig = scene.kubeconfig,
                                        .registry = "none",
                                        .service_account_directory = folder};
    cc_fiber_detach(cc_fiber_start(scene.loop, "watch-process", watch_process, &scene));
    ck_assert_int_eq(op_app_run(scene.loop, &scene.options), 0);
    /* Not ready without caches, ready with them, also without the lease. */
    ck_assert_int_eq(scene.ready_before, 500);
    ck_assert_int_eq(scene.ready_after, 200);
    ck_assert_int_gt(scene.leases, 0);
    CC_VECTOR("04-59");
    cc_loop_free(scene.loop);
    cc_work_shutdown();
    free(scene.kubeconfig);
    free(namespace_file);
}
END_TEST

/* Takes the place of the C library's: a minute passes at once. */
static _Atomic int passed_s;

int clock_gettime(clockid_t clock, struct timespec *now) {
    int rc = (int)syscall(SYS_clock_gettime, clock, now);
    now->tv_sec += clock == CLOCK_REALTIME ? 0 : passed_s;
    return rc;
}

CC_YIELDS static void watch_readiness(void *arg) {
    struct scene *scene = arg;
    char body[256] = "";

    for (int i = 0; i < 600 && get_status(scene, "/readyz", body, sizeof body) != 200; i++)
        ck_assert_int_eq(cc_sleep_ms(10, NULL), 0);
    ck_assert_str_eq(body, "ok");
    for (int i = 0; i < 30 && get_status(scene, "/readyz", body, sizeof body) == 200; i++) {
        passed_s += 10;
        ck_assert_int_eq(cc_sleep_ms(10, NULL), 0);
    }
    ck_assert_msg(strstr(body, "cannot sync") != NULL, "%s", body);
    ck_assert_int_eq(get_status(scene, "/healthz", body, sizeof body), 200);
    raise(SIGTERM);
    cc_http_server_free(scene->api);
}

static int run_without_lease(struct scene *scene, cc_fiber_fn watch) {
    cc_signal_setup();
    cc_log_set_level(CC_LOG_ERROR);
    scene->loop = cc_loop_new();
    scene->api = cc_http_server_new(scene->loop, NULL);
    cc_http_server_route(scene->api, NULL, "/", answer, scene);
    cc_http_server_route(scene->api, "POST", "/", answer, scene);
    ck_assert_int_eq(cc_http_server_listen(scene->api, "127.0.0.1:0", NULL), 0);
    scene->kubeconfig = write_kubeconfig(cc_http_server_port(scene->api));
    snprintf(scene->health, sizeof scene->health, "127.0.0.1:%d", free_port());
    scene->options = (struct op_options){.metrics_address = "",
                                         .health_address = scene->health,
                                         .cocoonset_concurrency = 1,
                                         .hibernation_concurrency = 1,
                                         .kubeconfig = scene->kubeconfig,
                                         .registry = "none",
                                         .service_account_directory = folder};
    cc_fiber_detach(cc_fiber_start(scene->loop, "watch", watch, scene));
    int code = op_app_run(scene->loop, &scene->options);
    cc_loop_free(scene->loop);
    cc_work_shutdown();
    free(scene->kubeconfig);
    return code;
}

START_TEST(app__not_ready_but_alive_while_a_cache_cannot_sync) {
    ck_assert_int_eq(run_without_lease(&(struct scene){.pod_watch_fails = true}, watch_readiness), 0);
}
END_TEST

CC_YIELDS static void watch_until_ready(void *arg) {
    struct scene *scene = arg;
    char body[256] = "";

    for (int i = 0; i < 600 && get_status(scene, "/readyz", body, sizeof body) != 200; i++)
        ck_assert_int_eq(cc_sleep_ms(10, NULL), 0);
    scene->ready_after = get_status(scene, "/readyz", body, sizeof body);
    raise(SIGTERM);
    cc_http_server_free(scene->api);
}

static json_t *fields_of_status(json_t *version) {
    return cc_json_path(version, "schema", "openAPIV3Schema", "properties", "status", "properties", NULL);
}

static void drop_field_of_item(json_t *version) {
    ck_assert_int_eq(
        json_object_del(cc_json_path(fields_of_status(version), "guests", "items", "properties", NULL), "podName"), 0);
}

static void drop_scale(json_t *version) {
    ck_assert_int_eq(json_object_del(json_object_get(version, "subresources"), "scale"), 0);
}

static void stop_serving(json_t *version) {
    cc_json_set_new(version, "served", json_false());
}

static void make_newer(json_t *version) {
    cc_json_set_new(fields_of_status(version), "novelty", json_pack("{s:s}", "type", "string"));
    cc_json_set_text(json_object_get(fields_of_status(version), "phase"), "description", "Other words.");
    cc_json_append_new(json_object_get(version, "additionalPrinterColumns"), json_pack("{s:s}", "name", "Novelty"));
}

static char start_failure[1024];

static void note_start_failure(void *ctx CC_UNUSED, enum cc_log_level level CC_UNUSED, const char *message,
                               const struct cc_log_field *fields, size_t count) {
    if (cc_text_equal(message, "start failed") && count > 0)
        snprintf(start_failure, sizeof start_failure, "%s", fields[0].value);
}

CC_YIELDS static void watch_until_failure(void *arg) {
    for (int i = 0; i < 1000 && !*start_failure; i++)
        ck_assert_int_eq(cc_sleep_ms(10, NULL), 0);
    cc_http_server_free(((struct scene *)arg)->api);
}

START_TEST(app__exits_over_a_missing_right_or_an_outdated_crd) {
    static const struct {
        struct scene scene;
        const char *message;
    } rows[] = {
        {{.denied_resource = "namespaces"},
         "which allow: list namespaces, watch namespaces, get namespaces kube-system"},
        {{.denied_resource = "pods"}, "get pods, list pods, watch pods, create pods, and 4 more"},
        {{.missing_crd = "cocoonclaims.cocoonset.cocoonstack.io"},
         "the CRD cocoonclaims.cocoonset.cocoonstack.io is missing; apply"},
        {{.edit_version = drop_field_of_item}, "is outdated: it lacks the field status.guests.podName; apply"},
        {{.edit_version = drop_scale}, "it lacks the subresource scale"},
        {{.edit_version = stop_serving}, "it lacks the version v1"},
    };
    struct scene scene = rows[_i].scene;

    *start_failure = '\0';
    cc_log_set_sink(note_start_failure, NULL);
    ck_assert_int_eq(run_without_lease(&scene, watch_until_failure), 1);
    cc_log_set_sink(NULL, NULL);
    ck_assert_msg(strstr(start_failure, rows[_i].message) != NULL, "%s", start_failure);
}
END_TEST

START_TEST(app__starts_with_newer_crds_and_without_the_rights_of_unused_options) {
    struct scene scene = {.edit_version = make_newer, .denied_resource = "podtemplates", .crd_failures = 1};

    ck_assert_int_eq(run_without_lease(&scene, watch_until_ready), 0);
    ck_assert_int_eq(scene.ready_after, 200);
}
END_TEST

START_TEST(app__waits_until_the_server_has_loaded_its_roles) {
    struct scene scene = {.early_refusals = 1};

    ck_assert_int_eq(run_without_lease(&scene, watch_until_ready), 0);
    ck_assert_int_eq(scene.ready_after, 200);
    ck_assert(scene.was_id_read);
}
END_TEST

static void watch_leader(void *arg) {
    struct scene *scene = arg;

    for (int i = 0; i < 1000 && !cc_text_contains(scene->events.data, "became leader"); i++)
        ck_assert_int_eq(cc_sleep_ms(10, NULL), 0);
    char *text = cc_xmalloc(200000);
    ck_assert_int_eq(get_status(scene, "/metrics", text, 200000), 200);
    ck_assert_ptr_nonnull(
        strstr(text, "\nleader_election_master_status{name=\"cocoon-operator.cocoonset.cocoonstack.io\"} 1"));
    free(text);
    raise(SIGTERM);
    /* The lease is released, and that is an event as well. */
    for (int i = 0; i < 1000 && !cc_text_contains(scene->events.data, "stopped leading"); i++)
        ck_assert_int_eq(cc_sleep_ms(10, NULL), 0);
    cc_http_server_free(scene->api);
}

/* Both events name the Lease as the server has it. */
START_TEST(app__leads_and_says_so) {
    struct scene scene = {.grants_lease = true};
    char *namespace_file = cc_xasprintf("%s/namespace", folder);

    ck_assert_int_eq(cc_file_replace(namespace_file, "cocoon-system", 13, 0600, NULL), 0);
    cc_signal_setup();
    cc_log_set_level(CC_LOG_ERROR);
    cc_buf_init(&scene.events, 1 << 20);
    scene.loop = cc_loop_new();
    scene.api = cc_http_server_new(scene.loop, NULL);
    static const char *const methods[] = {NULL, "POST", "PUT", "PATCH"};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(methods); i++)
        cc_http_server_route(scene.api, methods[i], "/", answer, &scene);
    ck_assert_int_eq(cc_http_server_listen(scene.api, "127.0.0.1:0", NULL), 0);
    scene.kubeconfig = write_kubeconfig(cc_http_server_port(scene.api));
    snprintf(scene.health, sizeof scene.health, "127.0.0.1:%d", free_port());
    scene.options = (struct op_options){.metrics_address = scene.health,
                                        .health_address = "",
                                        .leader_elect = true,
                                        .cocoonset_concurrency = 1,
                                        .hibernation_concurrency = 1,
                                        .kubeconfig = scene.kubeconfig,
                                        .registry = "none",
                                        .service_account_directory = folder};
    cc_fiber_detach(cc_fiber_start(scene.loop, "watch-leader", watch_leader, &scene));
    ck_assert_int_eq(op_app_run(scene.loop, &scene.options), 0);
    ck_assert_ptr_nonnull(strstr(scene.events.data, " became leader"));
    ck_assert_ptr_nonnull(strstr(scene.events.data, " stopped leading"));
    ck_assert_ptr_nonnull(strstr(scene.events.data, "\"uid\":\"lease-uid\""));
    ck_assert_ptr_nonnull(strstr(scene.events.data, "\"kind\":\"Lease\""));
    ck_assert_ptr_nonnull(strstr(scene.lease, "\"holderIdentity\":\"\""));
    free(scene.lease);
    cc_buf_done(&scene.events);
    cc_loop_free(scene.loop);
    cc_work_shutdown();
    free(scene.kubeconfig);
    free(namespace_file);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_set_timeout(tests, 30);
    tcase_add_test(tests, app__bad_flag_is_2_and_help_is_0);
    tcase_add_test(tests, app__log_levels);
    tcase_add_test(tests, app__start_failures_are_1);
    tcase_add_test(tests, app__a_taken_port_is_1);
    tcase_add_test(tests, app__ready_once_synced_and_stops_cleanly);
    tcase_add_test(tests, app__not_ready_but_alive_while_a_cache_cannot_sync);
    tcase_add_test(tests, app__waits_until_the_server_has_loaded_its_roles);
    tcase_add_loop_test(tests, app__exits_over_a_missing_right_or_an_outdated_crd, 0, 6);
    tcase_add_test(tests, app__starts_with_newer_crds_and_without_the_rights_of_unused_options);
    tcase_add_test(tests, app__leads_and_says_so);
    return cc_test_main("operator process", tests);
}
