/* What a guest sends in a session, after a correct greeting, while one tool is read and another is written. The session
 * ends at a random place, and the next one has the rest. Each call ends, and each failure says why. */
#include <string.h>
#include <sys/param.h>

#include "files/guest_pipe.h"
#include "files/guest_tools.h"
#include "fuzz/fuzz.h"
#include "support/fiber_test.h"

static const char GREETING[] = "{\"run\":\"1\"}\n\4\0\0\0\0\0\0\0\0\0\0\0\1\0\0\0\0";

struct kc_pipe {
    struct fuzz_input input;
    struct fuzz_dice dice;
    size_t greeted;
};
static struct kc_pipe guest;

struct kc_pipe *kc_pipe_new(struct kc_app *app CC_UNUSED, const char *pod CC_UNUSED, const char *const *argv CC_UNUSED,
                            bool has_input CC_UNUSED, struct cc_buf *messages CC_UNUSED) {
    guest.greeted = 0;
    return &guest;
}

void kc_pipe_free(struct kc_pipe *pipe CC_UNUSED) {}

int kc_pipe_read(void *pipe CC_UNUSED, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err CC_UNUSED) {
    size_t part = fuzz_roll(&guest.dice, 200) - 1;

    if (guest.greeted < sizeof GREETING - 1) {
        *(char *)bytes = GREETING[guest.greeted++];
        *ret_count = 1;
        return 0;
    }
    *ret_count = MIN(MIN(capacity, part), (size_t)(guest.input.end - guest.input.at));
    memcpy(bytes, guest.input.at, *ret_count);
    guest.input.at += *ret_count;
    return 0;
}

int kc_pipe_write(void *pipe CC_UNUSED, const void *bytes, size_t count, struct cc_err *err CC_UNUSED) {
    static char sent[64 << 10];

    fuzz_require(count <= sizeof sent);
    memcpy(sent, bytes, count);
    return 0;
}

int kc_pipe_wait(struct kc_pipe *pipe CC_UNUSED, int *ret_exit_code, struct cc_err *err CC_UNUSED) {
    *ret_exit_code = 1;
    return 0;
}

static int run_tool(struct kc_tools *tools, bool writes, struct cc_err *err) {
    static char data[(2 << 20) + 100];
    int rc = kc_tools_start(tools, (const char *[]){"tool", "/path", nullptr}, err), exit_code = -1;

    if (rc == 0 && writes)
        rc = kc_tools_write(tools, data, sizeof data, err);
    for (size_t count = 1; rc == 0 && count > 0 && !writes;) {
        rc = kc_tools_read(tools, data, 10, &count, err);
        fuzz_require(count <= 10);
    }
    if (rc == 0 && (rc = kc_tools_wait(tools, &exit_code, err)) == 0)
        fuzz_require(exit_code >= 0 && exit_code <= 255);
    return rc;
}

static void run_session(void *arg CC_UNUSED) {
    struct kc_app app = {.loop = cc_loop_current()};
    struct cc_buf messages cc_cleanup(cc_buf_done);
    struct kc_tools *tools = nullptr;
    struct cc_err err = {0};

    cc_buf_init(&messages, 100);
    fuzz_require(kc_tools_open(&app, "pod", "uid", &messages, &tools, &err) == 0);
    int rc = run_tool(tools, false, &err);

    fuzz_require_error(rc != 0 ? rc : run_tool(tools, true, &err), &err);
    kc_tools_free(tools);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct cc_loop *loop = cc_test_loop_virtual();

    guest = (struct kc_pipe){.input = fuzz_input_of(data, size), .dice = fuzz_dice_of(data, size)};
    cc_fiber_detach(cc_fiber_start(loop, "session", run_session, nullptr));
    cc_loop_run(loop);
    fuzz_require(cc_loop_fiber_count(loop) == 0);
    cc_loop_free(loop);
    return 0;
}
