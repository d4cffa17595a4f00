/* Who gets a snapshot from a node, and from whom a node takes one. Real TLS on loopback; the Nodes are a fake's. */
#include <arpa/inet.h>
#include <check.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "aio/signal.h"
#include "api/node.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "http/client.h"
#include "http/tls_pinned.h"
#include "meta/keys.h"
#include "snapshots/peer_accept.h"
#include "snapshots/peer_server.h"
#include "snapshots/peers.h"
#include "snapshots/staging.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/runner.h"

#define MEMORY_BYTES ((size_t)3 * 1024 * 1024 + 17)
#define PLAN "/v1/snapshot-plan?name=vm"
#define LOCAL "127.0.0.1"

static struct {
    struct cc_arena arena;
    struct fake_kube *fake;
    struct cc_kube kube;
    struct vk_peers *source, *target;
    struct cc_tls_pinned *stranger; /* a key that no Node publishes at first */
    char *folder, *memory;
    int port, plans, markers;
    struct cc_err err;
} scene;

static int inspect(void *ctx CC_UNUSED, const char *name CC_UNUSED, struct vk_snapshot_record **ret,
                   struct cc_err *err CC_UNUSED) {
    scene.plans++;
    *ret = CC_NEW(struct vk_snapshot_record);
    (*ret)->id = "ID";
    return 0;
}
static const struct vk_runtime_ops runtime_ops = {.snapshot_inspect = inspect};

static bool trusts_any_key(void *ctx CC_UNUSED, const char *fingerprint CC_UNUSED) {
    return true;
}

static bool allows_any_request(void *ctx CC_UNUSED, const struct cc_http_server_request *request CC_UNUSED) {
    return true;
}

static void put_node(const char *name, const char *address, const char *key) {
    fake_kube_put_text(scene.fake,
                       cc_arena_printf(&scene.arena,
                                       "{'apiVersion':'v1','kind':'Node','metadata':{'name':'%s','labels':{'%s':''},"
                                       "'annotations':{'%s':'%s'}},'status':{"
                                       "'addresses':[{'type':'InternalIP','address':'%s'}]}}",
                                       name, CC_KEY_NODE_ROLE, CC_KEY_PEER_KEY, key, address));
}

/* A watch delivers in order, so an agent that knows a new Node has seen every change before it. */
static void await_watches(void) {
    const char *marker = cc_arena_printf(&scene.arena, "marker-%d", scene.markers++), *location;
    struct vk_peers *agents[] = {scene.source, scene.target};

    put_node(marker, "127.0.0.9", "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=");
    for (size_t i = 0; i < CC_ARRAY_LENGTH(agents); i++)
        while (agents[i] && vk_peers_port(agents[i]).locate(agents[i], marker, &scene.arena, &location, NULL) != 0)
            ck_assert_int_eq(cc_sleep_ms(1, NULL), 0);
}

static void publish(const char *name, const char *key) {
    put_node(name, LOCAL, key);
    await_watches();
}

/* A server without access control, on the source's port once that is known. */
static struct vk_peer_server *open_server(struct cc_http_security security) {
    struct vk_peer_server_options options = {.runtime = {&runtime_ops, NULL},
                                             .store_directory = scene.folder,
                                             .security = security,
                                             .allows = allows_any_request};
    struct vk_peer_server *server = vk_peer_server_new(cc_loop_current(), &options);

    ck_assert_int_eq(vk_peer_server_listen(server, cc_arena_printf(&scene.arena, LOCAL ":%d", scene.port), NULL), 0);
    return server;
}

static void open_scene(void) {
    scene.folder = mkdtemp(cc_arena_strdup(&scene.arena, "/tmp/vk-peer-auth-XXXXXX"));
    ck_assert_int_eq(mkdir(cc_arena_printf(&scene.arena, "%s/ID", scene.folder), 0700), 0);
    scene.memory = CC_ARENA_ARRAY(&scene.arena, char, MEMORY_BYTES);
    for (size_t i = 0; i < MEMORY_BYTES; i++)
        scene.memory[i] = (char)(i % 251);
    const char *path = cc_arena_printf(&scene.arena, "%s/ID/memory", scene.folder);
    ck_assert_int_eq(cc_file_replace(path, scene.memory, MEMORY_BYTES, 0600, NULL), 0);
    scene.fake = fake_kube_new(cc_loop_current());
    scene.kube.transport = fake_kube_transport(scene.fake);

    struct vk_peer_server *placeholder = open_server((struct cc_http_security){0});
    scene.port = vk_peer_server_port(placeholder);
    struct vk_peers_options options = {
        .kube = &scene.kube, .runtime = {&runtime_ops, NULL}, .store_directory = scene.folder, .port = scene.port};
    ck_assert_int_eq(vk_peers_new(cc_loop_current(), &options, &scene.source, NULL), 0);
    ck_assert_int_eq(vk_peers_new(cc_loop_current(), &options, &scene.target, NULL), 0);
    ck_assert_int_eq(cc_tls_pinned_new(trusts_any_key, NULL, &scene.stranger, NULL), 0);
    vk_peer_server_free(placeholder);
    ck_assert_int_eq(vk_peers_listen(scene.source, cc_arena_printf(&scene.arena, LOCAL ":%d", scene.port), NULL), 0);
    publish("source", vk_peers_key(scene.source));
    publish("target", vk_peers_key(scene.target));
}

static void close_scene(void) {
    vk_peers_free(scene.source);
    vk_peers_free(scene.target);
    cc_tls_pinned_free(scene.stranger);
    fake_kube_free(scene.fake);
    vk_staging_remove(scene.folder);
    cc_arena_done(&scene.arena);
    memset(&scene, 0, sizeof scene);
}

/* Whether the target gets the source's snapshot. If not, no request may have reached a handler. */
static bool transfers(void) {
    static const char blob[] = "{\"snapshotId\":\"ID\"}";
    struct vk_peer_port port = vk_peers_port(scene.target);
    struct cc_snapshot_config config;
    struct cc_buf received cc_cleanup(cc_buf_done);
    const struct vk_peer_fetch wanted = {.vm_name = "vm", .config = &config, .staging_root = scene.folder};
    const char *location, *directory;
    int plans = scene.plans;

    cc_buf_init(&received, 2 * MEMORY_BYTES);
    ck_assert_int_eq(cc_snapshot_config_parse(blob, strlen(blob), &scene.arena, &config, NULL), 0);
    if (port.locate(port.ctx, "source", &scene.arena, &location, &scene.err) != 0 ||
        port.fetch(port.ctx, location, &wanted, &scene.arena, &directory, &scene.err) != 0) {
        ck_assert_msg(scene.plans == plans && scene.err.code != CC_TIMEOUT, "%s", scene.err.msg);
        return false;
    }
    ck_assert_int_eq(cc_file_read(cc_arena_printf(&scene.arena, "%s/memory", directory), &received, NULL), 0);
    ck_assert(received.len == MEMORY_BYTES && memcmp(received.data, scene.memory, MEMORY_BYTES) == 0);
    return true;
}

static struct cc_http_client *new_client(const struct cc_tls_pair *pair) {
    struct cc_http_client_options options = {
        .proxy_url = "", .tls = {.insecure = true, .certificate_pem = pair->certificate, .key_pem = pair->key}};

    return cc_http_client_new(cc_loop_current(), &options);
}

/* 0 without a response. */
static int tls_status(struct cc_http_client *client) {
    struct cc_http_response *response cc_cleanup(cc_http_response_close_p) = NULL;
    struct cc_http_request request = {.method = "GET",
                                      .url = cc_arena_printf(&scene.arena, "https://" LOCAL ":%d" PLAN, scene.port)};

    return cc_http_open(client, &request, &response, NULL) == 0 ? cc_http_status(response) : 0;
}

static int connect_from(const char *source) {
    struct sockaddr_in from = {.sin_family = AF_INET, .sin_addr = {inet_addr(source)}};
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr = {inet_addr(LOCAL)}, .sin_port = htons(scene.port)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    ck_assert_int_eq(bind(fd, (struct sockaddr *)&from, sizeof from), 0);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
    ck_assert_int_eq(cc_sleep_ms(1, NULL), 0); /* the server accepts on this thread */
    return fd;
}

/* The server closes the connection, or resets it because of the unread request. */
static bool responds_to_plain_http(void) {
    static const char request[] = "GET " PLAN " HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
    int fd = connect_from(LOCAL);
    char byte;

    ck_assert_int_eq(send(fd, request, sizeof request - 1, MSG_NOSIGNAL), sizeof request - 1);
    ck_assert_int_eq(cc_io_wait(fd, CC_IO_READ, NULL), 0);
    bool responds = recv(fd, &byte, 1, MSG_DONTWAIT) > 0;

    close(fd);
    return responds;
}

static void client_needs_a_published_key(void) {
    struct cc_http_client *anonymous = new_client(&(struct cc_tls_pair){0});
    struct cc_http_client *stranger = new_client(cc_tls_pinned_pair(scene.stranger));

    ck_assert_msg(transfers(), "%s", scene.err.msg);
    ck_assert(!responds_to_plain_http());
    ck_assert_int_eq(tls_status(anonymous), 0);
    ck_assert_int_eq(tls_status(stranger), 0);
    publish("target", cc_tls_pinned_fingerprint(scene.stranger));
    ck_assert(!transfers());
    ck_assert_int_eq(tls_status(stranger), 200);
    /* The connection is still open when its Node goes. */
    ck_assert(fake_kube_drop(scene.fake, "nodes", "", "target"));
    await_watches();
    ck_assert_int_eq(tls_status(stranger), 403);
    cc_http_client_free(anonymous);
    cc_http_client_free(stranger);
}

static void server_needs_the_key_of_its_own_node(void) {
    const char *key = cc_tls_pinned_fingerprint(scene.stranger);

    vk_peers_free(cc_take(scene.source));
    struct vk_peer_server *server = open_server(cc_tls_pinned_port(scene.stranger));
    publish("third", key);
    ck_assert(!transfers());
    /* libcurl would read this as a list. */
    publish("source", cc_arena_printf(&scene.arena, "x;sha256//%s", key));
    ck_assert(!transfers());
    ck_assert_ptr_nonnull(strstr(scene.err.msg, CC_KEY_PEER_KEY));
    publish("source", key);
    ck_assert_msg(transfers(), "%s", scene.err.msg);
    vk_peer_server_free(server);
}

static void node_without_a_key_is_not_asked(void) {
    publish("source", "");
    vk_peers_free(cc_take(scene.source));
    struct vk_peer_server *server = open_server((struct cc_http_security){0});
    ck_assert(!transfers());
    ck_assert_ptr_nonnull(strstr(scene.err.msg, CC_KEY_PEER_KEY));
    vk_peer_server_free(server);
}

static bool is_open(int fd) {
    char byte;

    return recv(fd, &byte, 1, MSG_DONTWAIT) != 0;
}

static void idle_connections_lock_no_node_out(void) {
    int idle[VK_PEER_PENDING_MAX + 8], other_node = connect_from("127.0.0.9"), no_node = connect_from("127.0.0.8");

    for (size_t i = 0; i < CC_ARRAY_LENGTH(idle); i++)
        idle[i] = connect_from(LOCAL);
    ck_assert_int_eq(cc_io_wait(idle[8], CC_IO_READ, NULL), 0);
    ck_assert(!is_open(no_node) && !is_open(idle[0]) && !is_open(idle[8]));
    ck_assert(is_open(other_node) && is_open(idle[9]));
    ck_assert_msg(transfers(), "%s", scene.err.msg);
    /* A handshake that stalls ends at the deadline. */
    (void)!send(other_node, "\x16", 1, MSG_NOSIGNAL);
    CC_DEADLINE_MS(3 * VK_PEER_HANDSHAKE_MS);
    ck_assert_int_eq(cc_io_wait(other_node, CC_IO_READ, NULL), 0);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(idle); i++)
        close(idle[i]);
    close(other_node);
    close(no_node);
}

static void (*const cases[])(void) = {client_needs_a_published_key, server_needs_the_key_of_its_own_node,
                                      node_without_a_key_is_not_asked, idle_connections_lock_no_node_out};

static void run_case(void *arg) {
    open_scene();
    cases[*(const int *)arg]();
    close_scene();
}

START_TEST(peer_auth__cases) {
    cc_signal_setup();
    cc_test_run(run_case, &_i);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, peer_auth__cases, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("peer_auth", tests);
}
