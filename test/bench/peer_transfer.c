/* One transfer between two processes on loopback, with vk-cocoon's own server and client. For bench_peers.py.
 *
 *     peer-bench STORE STAGING
 *
 * Fetches the files in STORE/snapshot into a directory below STAGING, and prints the seconds that it took. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "aio/fiber.h"
#include "aio/signal.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "http/tls_pinned.h"
#include "snapshots/peer_accept.h"
#include "snapshots/peer_client.h"
#include "snapshots/peer_server.h"

static struct {
    const char *store, *staging;
    struct cc_tls_pinned *server, *client;
    int port_pipe[2];
    struct cc_err err;
} bench;

static void require(int rc) {
    if (rc == 0)
        return;
    fprintf(stderr, "peer-bench: %s\n", bench.err.msg);
    _exit(1);
}

static int inspect(void *ctx CC_UNUSED, const char *name CC_UNUSED, struct vk_snapshot_record **ret,
                   struct cc_err *err CC_UNUSED) {
    *ret = CC_NEW(struct vk_snapshot_record);
    (*ret)->id = "snapshot";
    return 0;
}

static bool is_client_key(void *ctx CC_UNUSED, const char *fingerprint) {
    return strcmp(fingerprint, cc_tls_pinned_fingerprint(bench.client)) == 0;
}

static bool is_loopback(void *ctx CC_UNUSED, const char *address) {
    return strcmp(address, "127.0.0.1") == 0;
}

static bool has_client_key(void *ctx CC_UNUSED, const struct cc_http_server_request *request) {
    return request->client != NULL;
}

/* The server runs until the process is killed. */
static void serve(void *arg CC_UNUSED) {
    static const struct vk_runtime_ops runtime = {.snapshot_inspect = inspect};
    struct vk_peer_accept_options accepting = {.tls = cc_tls_pinned_port(bench.server), .is_node = is_loopback};
    struct vk_peer_server_options options = {.runtime = {&runtime, NULL},
                                             .store_directory = bench.store,
                                             .security = vk_peer_accept_port(vk_peer_accept_new(&accepting)),
                                             .allows = has_client_key};
    struct vk_peer_server *server = vk_peer_server_new(cc_loop_current(), &options);

    require(vk_peer_server_listen(server, "127.0.0.1:0", &bench.err));
    int port = vk_peer_server_port(server);
    require(cc_io_write_all(bench.port_pipe[1], &port, sizeof port, &bench.err));
}

static void fetch(void *arg CC_UNUSED) {
    static const char blob[] = "{\"snapshotId\":\"snapshot\"}";
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_peer_client *client = vk_peer_client_new(cc_loop_current(), cc_tls_pinned_pair(bench.client));
    struct cc_snapshot_config config;
    const char *directory;
    int port = 0;

    close(bench.port_pipe[1]);
    if (read(bench.port_pipe[0], &port, sizeof port) != sizeof port)
        require(cc_err_set(&bench.err, CC_IO, "the server did not start"));
    require(cc_snapshot_config_parse(blob, strlen(blob), &arena, &config, &bench.err));
    struct vk_peer_request request = {
        .base_url = cc_arena_printf(&arena, "https://127.0.0.1:%d", port),
        .server_key = cc_tls_pinned_fingerprint(bench.server),
        .fetch = {.vm_name = "vm", .config = &config, .staging_root = bench.staging},
    };
    struct cc_mono begin = cc_now_mono();
    require(vk_peer_client_restore(client, &request, &arena, &directory, &bench.err));
    printf("%.3f\n", (double)cc_mono_diff_ms(cc_now_mono(), begin) / 1000);
    vk_peer_client_free(client);
}

int main(int argc, char **argv) {
    if (argc != 3) {
        fputs("usage: peer-bench STORE STAGING\n", stderr);
        return 2;
    }
    bench.store = argv[1];
    bench.staging = argv[2];
    require(cc_tls_pinned_new(is_client_key, NULL, &bench.server, &bench.err));
    require(cc_tls_pinned_new(is_client_key, NULL, &bench.client, &bench.err));
    pid_t server = pipe(bench.port_pipe) == 0 ? fork() : -1;
    cc_assert(server >= 0);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    cc_signal_setup();
    struct cc_loop *loop = cc_loop_new();
    if (cc_fiber_spawn(loop, "main", server == 0 ? serve : fetch, NULL))
        cc_loop_run(loop);
    if (server > 0) {
        kill(server, SIGKILL);
        waitpid(server, NULL, 0);
    }
    return 0;
}
