/* kc_guest_exec against a server that plays a script of bytes. */
#include "cluster/guest_exec.h"

#include <check.h>
#include <string.h>

#include "base/text.h"
#include "kube/channels.h"
#include "support/fiber_test.h"
#include "support/runner.h"

#define BYTES(text) (text), sizeof(text) - 1
#define SUCCESS "\x82\x15\x03{\"status\":\"Success\"}"
#define CLOSE "\x88\x02\x03\xe8"
/* A greeting, output in two frames with a ping between them, and an error's output. */
#define OUTPUT                                                                                                         \
    "\x82\x01\x01"                                                                                                     \
    "\x02\x03\x01xy"                                                                                                   \
    "\x89\x00"                                                                                                         \
    "\x80\x01z"                                                                                                        \
    "\x82\x02\x02!"

struct server {
    const char *script;
    size_t bytes, sent;
    bool stays_open;
    int opened, closed, frames, input_rc, output_rc;
    char output[8];
};

static int server_open(void *ctx, const struct cc_kube_exchange *exchange, struct cc_kube_answer *ret,
                       struct cc_err *err CC_UNUSED) {
    struct server *server = ctx;

    server->opened++;
    *ret = (struct cc_kube_answer){.status = 101, .protocol = exchange->websocket_protocols};
    return 0;
}

CC_YIELDS static int server_read(void *ctx, void *stream CC_UNUSED, void *bytes, size_t capacity CC_UNUSED,
                                 size_t *ret_count, struct cc_err *err) {
    struct server *server = ctx;

    *ret_count = server->sent < server->bytes;
    memcpy(bytes, server->script + server->sent, *ret_count);
    server->sent += *ret_count;
    return cc_sleep_ms(*ret_count == 0 && server->stays_open ? CC_CHANNELS_PING_MS * 5 / 2 : 1, err);
}

static int server_write(void *ctx, void *stream CC_UNUSED, const void *bytes CC_UNUSED, size_t count CC_UNUSED,
                        struct cc_err *err CC_UNUSED) {
    ((struct server *)ctx)->frames++;
    return 0;
}

static void server_close(void *ctx, void *stream CC_UNUSED) {
    ((struct server *)ctx)->closed++;
}

static int take_output(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct server *server = ctx;

    strncat(server->output, bytes, count);
    return server->output_rc ? cc_err_set(err, server->output_rc, "the writer") : 0;
}

static int give_input(void *ctx, const struct cc_writer *sink CC_UNUSED, struct cc_err *err) {
    struct server *server = ctx;

    return server->input_rc ? cc_err_set(err, server->input_rc, "the producer") : 0;
}

/* The exit code, or else the error. */
CC_YIELDS static int play(struct server *server) {
    static const struct cc_kube_transport_ops ops = {server_open, server_read, server_close, server_write};
    struct kc_app app = {.loop = cc_loop_current(), .kube = {.transport = {&ops, server}}, .namespace = "prod"};
    const struct kc_guest_command command = {.pod = "dev-0",
                                             .argv = (const char *[]){"true", nullptr},
                                             .input = {give_input, server},
                                             .output = {take_output, server},
                                             .error = {take_output, server}};
    struct cc_err err = {0};
    int exit_code = -1;
    int rc = kc_guest_exec(&app, &command, &exit_code, &err);

    ck_assert(rc == 0 || err.code == rc);
    ck_assert(server->opened == 1 && server->closed == 1 && !cc_fiber_is_canceled());
    return rc != 0 ? rc : exit_code;
}

CC_YIELDS static void cuts(void *arg CC_UNUSED) {
    struct server whole = {.script = BYTES(OUTPUT SUCCESS)};

    for (size_t bytes = 0; bytes < whole.bytes; bytes++)
        ck_assert_int_eq(play(&(struct server){.script = whole.script, .bytes = bytes}), CC_OUTCOME_UNKNOWN);
    ck_assert_int_eq(play(&whole), 0);
    ck_assert_str_eq(whole.output, "xyz!");
    ck_assert_int_eq(whole.frames, 2); /* the end of the input, and the pong */
}

START_TEST(guest_exec__a_stream_that_is_cut_anywhere_is_no_success) {
    cc_test_run_virtual(cuts, nullptr);
}
END_TEST

CC_YIELDS static void endings(void *arg CC_UNUSED) {
    static const struct {
        const char *script;
        size_t bytes;
        int result;
    } table[] = {
        {BYTES(OUTPUT CLOSE), CC_OUTCOME_UNKNOWN},
        {BYTES("\x82\x01\x03" CLOSE), CC_OUTCOME_UNKNOWN},
        {BYTES("\x82\x03\x03{}"), CC_OUTCOME_UNKNOWN},
        {BYTES("\x82\x02\x03{"), CC_PROTOCOL},
        {BYTES("\x82\x81zzzzz"), CC_PROTOCOL},
        {BYTES("\x82\x16\x03{\"reason\":\"Conflict\"}"), CC_UNAVAILABLE},
        {BYTES("\x82\x3d\x03{\"details\":{\"causes\":[{\"reason\":\"ExitCode\",\"message\":\"7\"}]}}"), 7},
        {BYTES("\x82\x3d\x03{\"details\":{\"causes\":[{\"reason\":\"ExitCode\",\"message\":\"0\"}]}}"),
         CC_OUTCOME_UNKNOWN},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(table); i++)
        ck_assert_msg(play(&(struct server){.script = table[i].script, .bytes = table[i].bytes}) == table[i].result,
                      "row %zu", i);
}

START_TEST(guest_exec__only_a_reported_code_counts) {
    cc_test_run_virtual(endings, nullptr);
}
END_TEST

CC_YIELDS static void local_errors(void *arg CC_UNUSED) {
    struct server silent = {.script = "", .stays_open = true, .input_rc = CC_IO};

    ck_assert_int_eq(play(&silent), CC_IO);
    ck_assert_int_eq(silent.frames, 0); /* the input has not ended */
    ck_assert_int_eq(play(&(struct server){.script = BYTES(OUTPUT SUCCESS), .output_rc = CC_LIMIT}), CC_LIMIT);
}

START_TEST(guest_exec__errors_of_the_producer_and_the_writers_win) {
    cc_test_run_virtual(local_errors, nullptr);
}
END_TEST

CC_YIELDS static void pings(void *arg CC_UNUSED) {
    struct server silent = {.script = "", .stays_open = true};

    ck_assert_int_eq(play(&silent), CC_OUTCOME_UNKNOWN);
    ck_assert_int_eq(silent.frames, 3); /* the end of the input, and two pings */
}

START_TEST(guest_exec__a_quiet_stream_is_pinged) {
    cc_test_run_virtual(pings, nullptr);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("guest_exec");

    tcase_add_test(tests, guest_exec__a_stream_that_is_cut_anywhere_is_no_success);
    tcase_add_test(tests, guest_exec__only_a_reported_code_counts);
    tcase_add_test(tests, guest_exec__errors_of_the_producer_and_the_writers_win);
    tcase_add_test(tests, guest_exec__a_quiet_stream_is_pinged);
    return cc_test_main("guest_exec", tests);
}
