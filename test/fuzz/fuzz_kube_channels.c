/* What a server sends on an exec or port-forward stream. The channels' data does not depend on how the bytes are split,
 * and the stream ends with a proper error. */
#include <string.h>
#include <sys/param.h>

#include "api/pod.h"
#include "base/buf.h"
#include "fuzz/fuzz.h"
#include "kube/channels.h"
#include "support/fiber_test.h"

struct server {
    const uint8_t *bytes;
    size_t left, step;
    struct cc_buf log;
};

static int server_open(void *ctx CC_UNUSED, const struct cc_kube_exchange *exchange CC_UNUSED,
                       struct cc_kube_answer *ret, struct cc_err *err CC_UNUSED) {
    *ret = (struct cc_kube_answer){.status = 101};
    return 0;
}

static int server_read(void *ctx, void *stream CC_UNUSED, void *bytes, size_t capacity, size_t *ret_count,
                       struct cc_err *err CC_UNUSED) {
    struct server *server = ctx;

    *ret_count = MIN(MIN(server->left, server->step), capacity);
    if (*ret_count > 0)
        memcpy(bytes, server->bytes, *ret_count);
    server->bytes += *ret_count;
    server->left -= *ret_count;
    return 0;
}

static int server_write(void *ctx CC_UNUSED, void *stream CC_UNUSED, const void *bytes CC_UNUSED,
                        size_t count CC_UNUSED, struct cc_err *err CC_UNUSED) {
    return 0;
}

static void server_close(void *ctx CC_UNUSED, void *stream CC_UNUSED) {}

CC_YIELDS static void run(void *arg) {
    static const struct cc_kube_transport_ops ops = {server_open, server_read, server_close, server_write};
    struct server *server = arg;
    const struct cc_kube kube = {.transport = {&ops, server}};
    const struct cc_kube_ref ref = {&cc_pod_resource, "ns", "pod", "exec"};
    struct cc_channels *channels = nullptr;
    struct cc_channel_data data;
    struct cc_err err = {0};
    int rc = cc_channels_open(&kube, &ref, "", CC_CHANNELS_V4, &channels, &err);

    cc_buf_init(&server->log, SIZE_MAX / 2);
    while (rc == 0 && (rc = cc_channels_receive(channels, &data, &err)) == 0) {
        for (size_t i = 0; i < data.count; i++)
            cc_buf_append(&server->log, (uint8_t[]){data.channel, data.bytes[i]}, 2);
    }
    fuzz_require_error(rc, &err);
    fuzz_require(rc == CC_GONE || rc == CC_UNAVAILABLE || rc == CC_PROTOCOL);
    cc_buf_printf(&server->log, "%d", rc);
    cc_channels_close(channels);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct server whole = {.bytes = data, .left = size, .step = SIZE_MAX};
    struct server split = {.bytes = data, .left = size, .step = 1};
    struct cc_loop *loop = cc_test_loop_virtual();

    fuzz_require(cc_fiber_spawn(loop, "whole", run, &whole) && cc_fiber_spawn(loop, "split", run, &split));
    cc_loop_run(loop);
    fuzz_require(cc_loop_fiber_count(loop) == 0);
    cc_loop_free(loop);
    fuzz_require(whole.log.len == split.log.len && memcmp(whole.log.data, split.log.data, whole.log.len) == 0);
    cc_buf_done(&whole.log);
    cc_buf_done(&split.log);
    return 0;
}
