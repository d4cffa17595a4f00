/* Over clear text on loopback. Credentials need https: what becomes of them is in
 * test_credentials.c. */
#include <arpa/inet.h>
#include <check.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "aio/fiber.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "http/server.h"
#include "http/tls_server.h"
#include "kube/client.h"
#include "kube/http_transport.h"
#include "support/fake_http.h"
#include "support/fiber_cases.h"
#include "support/runner.h"

static const struct cc_kube_resource pods = {"v1", "Pod", "pods", true, NULL};

struct world {
    struct fake_http *server;
    char url[64];
    struct cc_kube_config config;
    struct cc_kube_http_transport *transport;
    struct cc_kube kube;
    /* what the server answers */
    int status, hits;
    const char *retry_after, *body;
    bool reset, chunked;
    struct fake_http_reply extra;
};

static void answer(void *ctx, const struct fake_http_request *request, struct fake_http_reply *reply) {
    struct world *w = ctx;

    (void)request;
    *reply = w->extra;
    reply->status = w->hits++ == 0 ? w->status : 200;
    reply->reset = w->reset;
    if (w->retry_after && reply->status != 200)
        fake_http_add_header(reply, "Retry-After", "%s", w->retry_after);
    fake_http_set_text(reply, "%s", w->body);
}

static void world_open(struct world *w) {
    struct fake_http_script script = {.handle = answer, .ctx = w};
    struct cc_err err = {0};

    *w = (struct world){.status = 200, .body = "{\"kind\":\"Pod\",\"metadata\":{\"name\":\"a\"}}"};
    w->server = fake_http_start(&script);
    snprintf(w->url, sizeof w->url, "http://127.0.0.1:%d/clusters/one", fake_http_port(w->server));
    w->config.server = w->url;
    w->config.source = "test";
    w->config.token = "secret";
    w->config.impersonate_user = "bob";
    w->config.impersonate_uid = "7";
    cc_strlist_add(&w->config.impersonate_groups, &w->config.arena, "g1");
    cc_strlist_add(&w->config.impersonate_groups, &w->config.arena, "g2");
    cc_strlist_add(&w->config.impersonate_extra_headers, &w->config.arena, "Impersonate-Extra-scopes");
    cc_strlist_add(&w->config.impersonate_extra_values, &w->config.arena, "view");
    ck_assert_int_eq(
        cc_kube_http_transport_new(cc_loop_current(), &w->config, "test/1 (linux/amd64)", &w->transport, &err), 0);
    w->kube.transport = cc_kube_http_transport_port(w->transport);
}

static void world_close(struct world *w) {
    cc_kube_http_transport_free(w->transport);
    fake_http_stop(w->server);
    cc_arena_done(&w->config.arena);
}

static const struct cc_kube_resource leases = {"coordination.k8s.io/v1", "Lease", "leases", true, NULL};
static const struct cc_kube_ref pod_ref = {&pods, "ns", "a", NULL};
static const struct cc_kube_ref lease_ref = {&leases, "ns", "a", NULL};

REAL_TEST(transport__sends_paths_and_headers) {
    struct world w;
    json_t *patch = json_pack("{s:{s:s}}", "metadata", "uid", "u");
    struct cc_err err = {0};

    world_open(&w);
    ck_assert_msg(cc_kube_patch(&w.kube, &pod_ref, CC_PATCH_STRATEGIC, patch, NULL, &err) == 0, "%s", err.msg);
    w.kube.user_agent_suffix = "/leader-election";
    json_t *pod = NULL;
    ck_assert_int_eq(cc_kube_get(&w.kube, &pod_ref, &pod, &err), 0);
    ck_assert_str_eq(cc_json_text(json_object_get(pod, "metadata"), "name"), "a");
    json_decref(pod);

    const struct fake_http_request *request = fake_http_request_at(w.server, 0);
    ck_assert_str_eq(request->method, "PATCH");
    ck_assert_str_eq(request->target, "/clusters/one/api/v1/namespaces/ns/pods/a");
    ck_assert_str_eq(request->body, "{\"metadata\":{\"uid\":\"u\"}}");
    ck_assert_ptr_nonnull(strstr(request->head, "Content-Type: application/strategic-merge-patch+json\n"));
    ck_assert_ptr_nonnull(strstr(request->head, "Accept: application/json\n"));
    ck_assert_ptr_nonnull(strstr(request->head, "User-Agent: test/1 (linux/amd64)\n"));
    ck_assert_ptr_nonnull(strstr(request->head, "Impersonate-User: bob\n"));
    ck_assert_ptr_nonnull(strstr(request->head, "Impersonate-Uid: 7\n"));
    ck_assert_ptr_nonnull(strstr(request->head, "Impersonate-Group: g1\n"));
    ck_assert_ptr_nonnull(strstr(request->head, "Impersonate-Group: g2\n"));
    ck_assert_ptr_nonnull(strstr(request->head, "Impersonate-Extra-scopes: view\n"));
    ck_assert_ptr_null(strstr(request->head, "secret"));
    request = fake_http_request_at(w.server, 1);
    ck_assert_ptr_nonnull(strstr(request->head, "User-Agent: test/1 (linux/amd64)/leader-election\n"));
    ck_assert_ptr_null(strstr(request->head, "User-Agent: test/1 (linux/amd64)\n"));
    ck_assert_ptr_null(strstr(request->head, "Content-Type"));
    ck_assert_int_eq(fake_http_connection_count(w.server), 1);
    json_decref(patch);
    world_close(&w);
}

/* proxy-url beats the environment, and unlike that it also counts for loopback, as with client-go. */
REAL_TEST(transport__asks_the_proxy_of_the_kubeconfig) {
    struct world w;
    struct cc_err err = {0};
    json_t *pod = NULL;
    char proxy[64];

    world_open(&w);
    cc_kube_http_transport_free(w.transport);
    snprintf(proxy, sizeof proxy, "http://127.0.0.1:%d", fake_http_port(w.server));
    w.config.server = "http://api.invalid:81/prefix";
    w.config.proxy_url = proxy;
    ck_assert_int_eq(cc_kube_http_transport_new(cc_loop_current(), &w.config, "t", &w.transport, &err), 0);
    w.kube.transport = cc_kube_http_transport_port(w.transport);
    ck_assert_msg(cc_kube_get(&w.kube, &pod_ref, &pod, &err) == 0, "%s", err.msg);
    json_decref(pod);
    ck_assert_str_eq(fake_http_request_at(w.server, 0)->target,
                     "http://api.invalid:81/prefix/api/v1/namespaces/ns/pods/a");
    world_close(&w);
}

/* A SOCKS5 proxy that answers for the server: it is asked for a name, which it resolves, as Go leaves it to do. */
struct socks {
    int listener;
    pthread_t thread;
    char asked[80], request[512];
};

static void read_all(int fd, void *bytes, size_t count) {
    for (size_t done = 0; done < count;) {
        ssize_t rc = read(fd, (char *)bytes + done, count - done);
        ck_assert_int_gt(rc, 0);
        done += (size_t)rc;
    }
}

static void *serve_socks(void *arg) {
    static const char answer_text[] = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 42\r\n\r\n"
                                      "{\"kind\":\"Pod\",\"metadata\":{\"name\":\"abcde\"}}";
    struct socks *socks = arg;
    unsigned char bytes[300];
    int fd = accept(socks->listener, NULL, NULL);
    read_all(fd, bytes, 2);
    read_all(fd, bytes + 2, bytes[1]); /* the methods */
    ck_assert_int_eq(write(fd, "\5\0", 2), 2);
    read_all(fd, bytes, 5);
    ck_assert_int_eq(bytes[3], 3); /* a name, no address */
    size_t length = bytes[4];
    read_all(fd, bytes + 5, length + 2);
    snprintf(socks->asked, sizeof socks->asked, "%.*s:%d", (int)length, (char *)bytes + 5,
             bytes[5 + length] * 256 + bytes[6 + length]);
    ck_assert_int_eq(write(fd, "\5\0\0\1\0\0\0\0\0\0", 10), 10);
    ck_assert_int_gt(read(fd, socks->request, sizeof socks->request - 1), 0);
    ck_assert_int_eq(write(fd, answer_text, strlen(answer_text)), (ssize_t)strlen(answer_text));
    close(fd);
    return NULL;
}

REAL_TEST(transport__goes_through_a_socks_proxy) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t bytes = sizeof address;
    struct socks socks = {.listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    struct cc_kube_config config = {.server = "http://api.invalid:81", .source = "test"};
    struct cc_kube_http_transport *transport;
    struct cc_err err = {0};
    json_t *pod = NULL;
    char proxy[64];

    ck_assert_int_eq(bind(socks.listener, (struct sockaddr *)&address, sizeof address), 0);
    ck_assert_int_eq(listen(socks.listener, 1), 0);
    ck_assert_int_eq(getsockname(socks.listener, (struct sockaddr *)&address, &bytes), 0);
    ck_assert_int_eq(pthread_create(&socks.thread, NULL, serve_socks, &socks), 0);
    snprintf(proxy, sizeof proxy, "socks5://127.0.0.1:%d", ntohs(address.sin_port));
    config.proxy_url = proxy;
    ck_assert_int_eq(cc_kube_http_transport_new(cc_loop_current(), &config, "t", &transport, &err), 0);
    struct cc_kube kube = {.transport = cc_kube_http_transport_port(transport)};
    ck_assert_msg(cc_kube_get(&kube, &pod_ref, &pod, &err) == 0, "%s", err.msg);
    json_decref(pod);
    pthread_join(socks.thread, NULL);
    ck_assert_str_eq(socks.asked, "api.invalid:81");
    ck_assert_ptr_nonnull(strstr(socks.request, "GET /api/v1/namespaces/ns/pods/a HTTP/1.1\r\n"));
    close(socks.listener);
    cc_kube_http_transport_free(transport);
}

REAL_TEST(transport__reads_retry_after) {
    static const struct {
        const char *text;
        int64_t ms;
    } rows[] = {{"60", 60000}, {"0", 0}, {"-1", 0}, {"soon", 0}, {"Sun, 06 Nov 1994 08:49:37 GMT", 0},
                {"1e3", 0},    {NULL, 0}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct world w;
        struct cc_err err = {0};

        world_open(&w);
        w.status = 429;
        w.retry_after = rows[i].text;
        w.body = "slow down";
        ck_assert_int_eq(cc_kube_delete(&w.kube, &pod_ref, NULL, &err), CC_THROTTLED);
        ck_assert_int_eq(err.retry_after_ms, rows[i].ms);
        ck_assert_ptr_nonnull(strstr(err.msg, "slow down (HTTP 429)"));
        world_close(&w);
    }
}

REAL_TEST(transport__tells_lost_from_refused) {
    struct world w;
    struct cc_err err = {0};

    world_open(&w);
    w.reset = true;
    ck_assert_int_eq(cc_kube_delete(&w.kube, &pod_ref, NULL, &err), CC_OUTCOME_UNKNOWN);
    ck_assert_int_eq(w.hits, 1);
    w.config.server = "http://127.0.0.1:1";
    ck_assert_int_eq(cc_kube_delete(&w.kube, &pod_ref, NULL, &err), CC_UNAVAILABLE);
    w.config.server = w.url;
    w.reset = false;
    w.extra = (struct fake_http_reply){.hang = true};
    CC_DEADLINE_MS(50);
    ck_assert_int_eq(cc_kube_delete(&w.kube, &pod_ref, NULL, &err), CC_TIMEOUT);
    world_close(&w);
}

static void reset_first(void *ctx, const struct fake_http_request *request, struct fake_http_reply *reply) {
    struct world *w = ctx;

    (void)request;
    reply->reset = w->hits++ == 0;
    fake_http_set_text(reply, "%s", w->body);
}

/* And an errno is no HTTP status: who tells by it whether the API server has answered (the event
 * recorder does, B6) would take a refused connection for a refusal. */
REAL_TEST(transport__an_errno_is_no_answer) {
    struct world w;
    struct cc_err err = {0};
    json_t *pod = NULL;

    world_open(&w);
    w.config.server = "http://127.0.0.1:1";
    ck_assert_int_eq(cc_kube_delete(&w.kube, &pod_ref, NULL, &err), CC_UNAVAILABLE);
    ck_assert_int_eq(err.status, 0);

    struct fake_http_script script = {.handle = reset_first, .ctx = &w};
    struct fake_http *server = fake_http_start(&script);
    char url[64];
    snprintf(url, sizeof url, "http://127.0.0.1:%d", fake_http_port(server));
    w.config.server = url;
    ck_assert_msg(cc_kube_get(&w.kube, &pod_ref, &pod, &err) == 0, "%s", err.msg);
    ck_assert_int_eq(w.hits, 2);
    json_decref(pod);
    fake_http_stop(server);
    world_close(&w);
}

static void hang_for_pods(void *ctx, const struct fake_http_request *request, struct fake_http_reply *reply) {
    (void)ctx;
    reply->hang = strstr(request->target, "/pods/") != NULL;
    fake_http_set_text(reply, "{\"kind\":\"Lease\",\"metadata\":{\"name\":\"a\"}}");
}

static int ended_pod_requests;

static void get_pod(void *arg) {
    cc_ignore(cc_kube_get(arg, &pod_ref, NULL, NULL), "it hangs");
    ended_pod_requests++;
}

/* 4 workers with 8 creates each and their watches are more than 32 connections: an API server that is slow with pods
 * must not cost the operator its leadership, nor a node its heartbeat. */
REAL_TEST(transport__slow_requests_do_not_hold_up_a_lease) {
    struct fake_http_script script = {.handle = hang_for_pods};
    struct fake_http *server = fake_http_start(&script);
    struct cc_fiber *slow[40];
    struct world w;
    struct cc_err err = {0};
    char url[64];

    world_open(&w);
    snprintf(url, sizeof url, "http://127.0.0.1:%d", fake_http_port(server));
    w.config.server = url;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(slow); i++)
        slow[i] = cc_fiber_start(cc_loop_current(), "slow", get_pod, &w.kube);
    ck_assert_int_eq(cc_sleep_ms(100, NULL), 0);
    ended_pod_requests = 0;
    ck_assert_msg(cc_kube_get(&w.kube, &lease_ref, NULL, &err) == 0, "%s", err.msg);
    ck_assert_int_eq(ended_pod_requests, 0);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(slow); i++)
        cc_fiber_join_p(&slow[i]);
    fake_http_stop(server);
    world_close(&w);
}

static void answer_at_once(void *ctx, const struct fake_http_request *request, struct fake_http_reply *reply) {
    (void)ctx;
    (void)request;
    fake_http_set_text(reply, "{\"kind\":\"Pod\",\"metadata\":{\"name\":\"a\"}}");
}

#define BURST 40

static int connections_of_a_burst(void) {
    struct fake_http_script script = {.handle = answer_at_once};
    struct fake_http *server = fake_http_start(&script);
    struct cc_fiber *burst[BURST];
    struct world w;
    char url[64];

    world_open(&w);
    snprintf(url, sizeof url, "http://127.0.0.1:%d", fake_http_port(server));
    w.config.server = url;
    ended_pod_requests = 0;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(burst); i++)
        burst[i] = cc_fiber_start(cc_loop_current(), "burst", get_pod, &w.kube);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(burst); i++)
        cc_fiber_join(burst[i]);
    ck_assert_int_eq(ended_pod_requests, CC_ARRAY_LENGTH(burst));
    int connections = (int)fake_http_connection_count(server);
    fake_http_stop(server);
    world_close(&w);
    return connections;
}

/* Requests stop waiting for a connection when the process stalls, as it does under valgrind while code runs for the
 * first time. Without sharing, every burst takes a connection for each request. */
REAL_TEST(transport__a_burst_shares_its_connections) {
    int connections = BURST;

    for (int attempt = 0; attempt < 5 && connections >= BURST; attempt++)
        connections = connections_of_a_burst();
    ck_assert_int_lt(connections, BURST);
}

struct failover {
    int dead; /* connections below this number lead nowhere */
};

static void answer_on_new_connections(void *ctx, const struct fake_http_request *request,
                                      struct fake_http_reply *reply) {
    const struct failover *failover = ctx;

    reply->hang = request->connection < failover->dead;
    reply->delay_ms = strstr(request->target, "/pods/") ? 600 : 0; /* longer than a request waits for a connection */
    fake_http_set_text(reply, "{\"kind\":\"Lease\",\"metadata\":{\"name\":\"a\"}}");
}

/* After a busy moment: many connections are kept, and all are dead without a sign. One lost request has
 * to be enough, since each costs a heartbeat 5 s. */
REAL_TEST(transport__one_timeout_is_the_end_of_all_old_connections) {
    struct failover failover = {0};
    struct fake_http_script script = {.handle = answer_on_new_connections, .ctx = &failover};
    struct fake_http *server = fake_http_start(&script);
    struct cc_fiber *busy[8];
    struct world w;
    struct cc_err err = {0};
    char url[64];

    world_open(&w);
    snprintf(url, sizeof url, "http://127.0.0.1:%d", fake_http_port(server));
    w.config.server = url;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(busy); i++)
        busy[i] = cc_fiber_start(cc_loop_current(), "busy", get_pod, &w.kube);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(busy); i++)
        cc_fiber_join(busy[i]);
    failover.dead = fake_http_connection_count(server);
    ck_assert_int_eq(failover.dead, CC_ARRAY_LENGTH(busy));
    {
        CC_DEADLINE_MS(200);
        ck_assert_int_eq(cc_kube_get(&w.kube, &lease_ref, NULL, &err), CC_TIMEOUT);
    }
    {
        CC_DEADLINE_MS(2000);
        ck_assert_msg(cc_kube_get(&w.kube, &lease_ref, NULL, &err) == 0, "%s", err.msg);
    }
    fake_http_stop(server);
    world_close(&w);
}

/* --- an API server with TLS, seen from inside of the cluster ------------------------------------------------------ */

struct cluster {
    char folder[64], port[16];
    struct cc_tls_server *tls;
    struct cc_http_server *server;
};

static void write_account(const struct cluster *cluster, const char *name, const char *text) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", cluster->folder, name);

    ck_assert_int_eq(cc_file_replace(path, text, strlen(text), 0600, NULL), 0);
}

static const char *cluster_variable(void *ctx, const char *name) {
    const struct cluster *cluster = ctx;

    if (strcmp(name, "KUBERNETES_SERVICE_HOST") == 0)
        return "127.0.0.1";
    return strcmp(name, "KUBERNETES_SERVICE_PORT") == 0 ? cluster->port : NULL;
}

static void answer_pod(void *ctx, const struct cc_http_server_request *request,
                       struct cc_http_server_response *response) {
    (void)ctx;
    (void)request;
    cc_buf_puts(&response->body, "{\"kind\":\"Pod\",\"metadata\":{\"name\":\"a\"}}");
}

/* The first time on any port, then on the same again. */
static void cluster_serve(struct cluster *cluster, const struct cc_tls_pair *pair) {
    struct cc_http_security security = cc_tls_server_port(cluster->tls);
    char *address cc_cleanup(cc_free_p) = cc_xasprintf("127.0.0.1:%s", cc_text_or(cluster->port, "0"));
    struct cc_err err = {0};

    cc_http_server_free(cluster->server);
    ck_assert_int_eq(cc_tls_server_set_pair(cluster->tls, pair->certificate, pair->key, NULL), 0);
    cluster->server = cc_http_server_new(cc_loop_current(), NULL);
    cc_http_server_secure(cluster->server, &security);
    cc_http_server_route(cluster->server, "GET", "/api/", answer_pod, NULL);
    ck_assert_msg(cc_http_server_listen(cluster->server, address, &err) == 0, "%s", err.msg);
    snprintf(cluster->port, sizeof cluster->port, "%d", cc_http_server_port(cluster->server));
}

/* The authority of the cluster is replaced under a process that runs for months. */
REAL_TEST(transport__follows_a_renewed_authority) {
    struct cluster cluster = {.folder = "/tmp/kube-transport-XXXXXX", .tls = cc_tls_server_new()};
    struct cc_kube_config_sources sources = {
        .getenv = cluster_variable, .ctx = &cluster, .service_account_directory = cluster.folder};
    struct cc_kube_config *config = NULL;
    struct cc_kube_http_transport *transport = NULL;
    struct cc_tls_pair old, new;
    struct cc_err err = {0};
    int64_t now_s = cc_now_wall().ns / CC_NS_PER_S;

    ck_assert_ptr_nonnull(mkdtemp(cluster.folder));
    ck_assert_int_eq(cc_tls_self_signed("old", "", now_s, &old, NULL), 0);
    ck_assert_int_eq(cc_tls_self_signed("new", "", now_s, &new, NULL), 0);
    cluster_serve(&cluster, &old);
    write_account(&cluster, "token", "t");
    write_account(&cluster, "ca.crt", old.certificate);
    ck_assert_msg(cc_kube_config_load(&sources, &config, &err) == 0, "%s", err.msg);
    ck_assert_int_eq(cc_kube_http_transport_new(cc_loop_current(), config, "t", &transport, &err), 0);
    struct cc_kube kube = {.transport = cc_kube_http_transport_port(transport)};
    ck_assert_msg(cc_kube_get(&kube, &pod_ref, NULL, &err) == 0, "%s", err.msg);

    cluster_serve(&cluster, &new);
    ck_assert_int_eq(cc_kube_get(&kube, &pod_ref, NULL, &err), CC_UNAVAILABLE);
    write_account(&cluster, "ca.crt", "");
    ck_assert_int_eq(cc_kube_get(&kube, &pod_ref, NULL, &err), CC_UNAVAILABLE);
    write_account(&cluster, "ca.crt", new.certificate);
    ck_assert_msg(cc_kube_get(&kube, &pod_ref, NULL, &err) == 0, "%s", err.msg);

    cc_kube_http_transport_free(transport);
    cc_kube_config_free(config);
    cc_http_server_free(cluster.server);
    cc_tls_server_free(cluster.tls);
    cc_tls_pair_done(&old);
    cc_tls_pair_done(&new);
    char *command cc_cleanup(cc_free_p) = cc_xasprintf("rm -r %s", cluster.folder);
    ck_assert_int_eq(system(command), 0);
}

static int count_item(void *ctx, const json_t *item, struct cc_err *err) {
    (void)item;
    (void)err;
    ++*(int *)ctx;
    return 0;
}

REAL_TEST(transport__streams_lists_and_watches) {
    struct world w;
    struct cc_err err = {0};
    struct cc_kube_selection selection = {.resource = &pods, .namespace = ""};
    struct cc_watch *watch = NULL;
    int count = 0;

    world_open(&w);
    w.extra = (struct fake_http_reply){.chunked = true, .piece_bytes = 7};
    w.body = "{\"kind\":\"PodList\",\"metadata\":{\"resourceVersion\":\"5\"},\"items\":[{\"a\":1},{\"a\":2}]}";
    ck_assert_msg(cc_kube_list(&w.kube, &selection, count_item, NULL, &count, NULL, &err) == 0, "%s", err.msg);
    ck_assert_int_eq(count, 2);

    w.body = "{\"type\":\"ADDED\",\"object\":{\"metadata\":{\"name\":\"x\"}}}\n{\"type\":\"BOOKMARK\",\"object\":{}}\n";
    ck_assert_int_eq(cc_kube_watch_open(&w.kube, &selection, "5", &watch, &err), 0);
    enum cc_watch_type type;
    json_t *object = NULL;
    ck_assert_int_eq(cc_kube_watch_next(watch, &type, &object, &err), 0);
    ck_assert_int_eq(type, CC_WATCH_ADDED);
    json_decref(object);
    ck_assert_int_eq(cc_kube_watch_next(watch, &type, &object, &err), 0);
    ck_assert_int_eq(type, CC_WATCH_BOOKMARK);
    json_decref(object);
    ck_assert_int_eq(cc_kube_watch_next(watch, &type, &object, &err), 0);
    ck_assert_ptr_null(object);
    cc_kube_watch_close(watch);

    /* One that is cut in the middle of a frame. */
    w.extra = (struct fake_http_reply){.declared_length = 1000, .cut = true};
    w.body = "{\"type\":\"ADDED\",\"obj";
    ck_assert_int_eq(cc_kube_watch_open(&w.kube, &selection, "5", &watch, &err), 0);
    ck_assert_int_eq(cc_kube_watch_next(watch, &type, &object, &err), CC_UNAVAILABLE);
    cc_kube_watch_close(watch);
    world_close(&w);
}

int main(void) {
    TCase *tcase = tcase_create("http_transport");

    tcase_add_test(tcase, transport__sends_paths_and_headers);
    tcase_add_test(tcase, transport__asks_the_proxy_of_the_kubeconfig);
    tcase_add_test(tcase, transport__goes_through_a_socks_proxy);
    tcase_add_test(tcase, transport__reads_retry_after);
    tcase_add_test(tcase, transport__tells_lost_from_refused);
    tcase_add_test(tcase, transport__an_errno_is_no_answer);
    tcase_add_test(tcase, transport__slow_requests_do_not_hold_up_a_lease);
    tcase_add_test(tcase, transport__a_burst_shares_its_connections);
    tcase_add_test(tcase, transport__one_timeout_is_the_end_of_all_old_connections);
    tcase_add_test(tcase, transport__follows_a_renewed_authority);
    tcase_add_test(tcase, transport__streams_lists_and_watches);
    return cc_test_main("kube/http_transport", tcase);
}
