/* The activator's relay and flags. */
#include <check.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "activator/options.h"
#include "activator/relay.h"
#include "aio/io.h"
#include "base/alloc.h"
#include "base/text.h"
#include "support/fiber_test.h"
#include "support/runner.h"

#define LARGE (2 * 1024 * 1024) /* more than all buffers on the way */

struct rig {
    int client[2], guest[2]; /* [0] is the test's end */
    struct cc_fiber *fiber;
    int rc, first_bytes;
};

static void count_first_byte(void *ctx) {
    ((struct rig *)ctx)->first_bytes++;
}

static void relay(void *arg) {
    struct rig *rig = arg;
    rig->rc = op_relay(rig->client[1], rig->guest[1], count_first_byte, rig, NULL);
}

static void start(struct rig *rig) {
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, rig->client), 0);
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, rig->guest), 0);
    rig->fiber = cc_fiber_start(cc_loop_current(), "relay", relay, rig);
}

static void expect_text(int fd, const char *text) {
    char bytes[16] = "";
    size_t count = 0;
    ck_assert_int_eq(cc_io_read(fd, bytes, sizeof bytes - 1, &count, NULL), 0);
    ck_assert_str_eq(bytes, text);
}

static void write_pattern(void *arg) {
    int fd = *(int *)arg;
    unsigned char *bytes cc_cleanup(cc_free_p) = cc_xmalloc(LARGE);
    for (size_t i = 0; i < LARGE; i++)
        bytes[i] = (unsigned char)(i % 251);
    ck_assert_int_eq(cc_io_write_all(fd, bytes, LARGE, NULL), 0);
    ck_assert_int_eq(shutdown(fd, SHUT_WR), 0);
}

static void expect_pattern(int fd) {
    unsigned char bytes[4096];
    size_t total = 0, wrong = 0, count = 0;
    do {
        ck_assert_int_eq(cc_io_read(fd, bytes, sizeof bytes, &count, NULL), 0);
        for (size_t i = 0; i < count; i++)
            wrong += bytes[i] != total++ % 251;
    } while (count > 0);
    ck_assert_uint_eq(total, LARGE);
    ck_assert_uint_eq(wrong, 0);
}

static void a_blocked_direction_does_not_stop_the_other(void *arg CC_UNUSED) {
    struct rig rig = {0};
    start(&rig);
    struct cc_fiber *up = cc_fiber_start(cc_loop_current(), "up", write_pattern, &rig.client[0]);
    struct cc_fiber *down = cc_fiber_start(cc_loop_current(), "down", write_pattern, &rig.guest[0]);
    expect_pattern(rig.client[0]);
    expect_pattern(rig.guest[0]);
    cc_fiber_join(up);
    cc_fiber_join(down);
    cc_fiber_join(rig.fiber);
    ck_assert_int_eq(rig.rc, 0);
    ck_assert_int_eq(rig.first_bytes, 1);
}

static void the_response_follows_a_half_close(void *arg CC_UNUSED) {
    struct rig rig = {0};
    start(&rig);
    ck_assert_int_eq(cc_io_write_all(rig.client[0], "ask", 3, NULL), 0);
    ck_assert_int_eq(shutdown(rig.client[0], SHUT_WR), 0);
    expect_text(rig.guest[0], "ask");
    expect_text(rig.guest[0], "");
    ck_assert_int_eq(rig.first_bytes, 0);
    ck_assert_int_eq(cc_io_write_all(rig.guest[0], "tell", 4, NULL), 0);
    close(rig.guest[0]);
    expect_text(rig.client[0], "tell");
    expect_text(rig.client[0], "");
    cc_fiber_join(rig.fiber);
    ck_assert_int_eq(rig.rc, 0);
}

/* A close with unread bytes is a reset. */
static void a_reset_ends_it_with_an_error(void *arg CC_UNUSED) {
    struct rig rig = {0};
    start(&rig);
    ck_assert_int_eq(cc_io_write_all(rig.client[0], "ask", 3, NULL), 0);
    ck_assert_int_eq(cc_io_wait(rig.guest[0], CC_IO_READ, NULL), 0);
    close(rig.guest[0]);
    cc_fiber_join(rig.fiber);
    ck_assert_int_eq(rig.rc, CC_UNAVAILABLE);
}

static void it_can_be_cancelled(void *arg CC_UNUSED) {
    struct rig rig = {0};
    start(&rig);
    ck_assert_int_eq(cc_io_write_all(rig.guest[0], "hello", 5, NULL), 0);
    expect_text(rig.client[0], "hello");
    cc_fiber_join_p(&rig.fiber);
    ck_assert_int_eq(rig.rc, CC_CANCELED);
}

static const cc_fiber_fn relay_cases[] = {a_blocked_direction_does_not_stop_the_other,
                                          the_response_follows_a_half_close, a_reset_ends_it_with_an_error,
                                          it_can_be_cancelled};

START_TEST(relay__cases) {
    cc_test_run(relay_cases[_i], NULL);
}
END_TEST

START_TEST(options__both_forms) {
    char *argv[] = {"activator", "--hold-timeout", "1m30s", "--max-connections=7"};
    struct op_activator_options options;
    ck_assert_int_eq(op_activator_options_parse(CC_ARRAY_LENGTH(argv), argv, &options, NULL), 0);
    ck_assert_int_eq(options.hold_timeout_s, 90);
    ck_assert_int_eq(options.max_connections, 7);
}
END_TEST

static char *const bad_flags[][2] = {{"--hold-timeout=0s", "--hold-timeout is \"0s\": must be from 1s to 3600s"},
                                     {"--max-connections=20001", "must be from 1 to 20000"},
                                     {"--buffer-bytes=1Mi", "--buffer-bytes is \"1Mi\""},
                                     {"--bind-address=::", "must be an IPv4 address"},
                                     {"--drain-timeout", "needs a value"},
                                     {"--guest-cidrs=10.0.0.0/8,fd00::/8", "--guest-cidrs has \"fd00::/8\""},
                                     {"--enforce-network-policy=yes", "must be true or false"},
                                     {"--max", "unknown flag"}};

START_TEST(options__a_bad_flag_is_explained) {
    struct op_activator_options options;
    struct cc_err err;
    ck_assert_int_eq(op_activator_options_parse(2, (char *[]){"activator", bad_flags[_i][0]}, &options, &err),
                     CC_INVALID);
    ck_assert_msg(cc_text_contains(err.msg, bad_flags[_i][1]), "%s", err.msg);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, relay__cases, 0, CC_ARRAY_LENGTH(relay_cases));
    tcase_add_test(tests, options__both_forms);
    tcase_add_loop_test(tests, options__a_bad_flag_is_explained, 0, CC_ARRAY_LENGTH(bad_flags));
    return cc_test_main("operator activator", tests);
}
