/* Writes a snapshot's archive to stdout, without a cache. test/vm/guest_dumps.py links it with the library of an
 * earlier release. */
#include <stdio.h>
#include <stdlib.h>

#include "aio/fiber.h"
#include "aio/io.h"
#include "aio/loop.h"
#include "oci/encryption.h"
#include "oci/http_registry.h"
#include "oci/snapshot.h"

enum word { HOST = 1, REPOSITORY, TAG, NAMESPACE, SPOOL, KEY, WORDS };

static int exit_status = EXIT_FAILURE;

static int write_stdout(void *ctx CC_UNUSED, const void *bytes, size_t count, struct cc_err *err) {
    return fwrite(bytes, 1, count, stdout) == count ? 0 : cc_err_set(err, CC_IO, "write to stdout");
}

static int get_key(void *base64, const char *name, struct cc_snapshot_key *ret, struct cc_err *err) {
    return cc_snapshot_key_decode(name, base64, ret) ? 0 : cc_err_set(err, CC_PROTOCOL, "that is not key %s", name);
}

static void pull(void *arg) {
    char **words = arg;
    const struct cc_http_registry_options server = {.base = {.host = words[HOST], .path = "", .is_plain_http = true},
                                                    .user_agent = "snapshot-pull"};
    const struct cc_snapshot_pull_options options = {.repository = words[REPOSITORY],
                                                     .tag = words[TAG],
                                                     .spool_directory = words[SPOOL],
                                                     .namespace = words[NAMESPACE]};
    struct cc_http_registry *registry = NULL;
    struct cc_err err = {0};
    int rc = cc_http_registry_new(cc_loop_current(), &server, &registry, &err);
    if (rc == 0) {
        struct cc_registry port = cc_http_registry_port(registry);
        port.keys = &(struct cc_key_source){get_key, words[KEY]};
        rc = cc_snapshot_pull_with(&port, &options, &(struct cc_writer){write_stdout, NULL}, &err);
    }
    if (rc != 0)
        fprintf(stderr, "%s\n", err.msg);
    else if (fflush(stdout) == 0)
        exit_status = EXIT_SUCCESS;
    cc_http_registry_free(registry);
}

int main(int argc, char **argv) {
    if (argc != WORDS) {
        fputs("usage: snapshot-pull HOST REPOSITORY TAG NAMESPACE SPOOL KEY_IN_BASE64 > ARCHIVE\n", stderr);
        return 2;
    }
    struct cc_loop *loop = cc_loop_new();
    if (cc_fiber_spawn(loop, "pull", pull, argv))
        cc_loop_run(loop);
    cc_loop_free(loop);
    cc_work_shutdown();
    return exit_status;
}
