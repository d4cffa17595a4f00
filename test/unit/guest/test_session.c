/* Sessions whose command is a built-in call of this test, so that none reads or runs a file of this machine. */
#include <check.h>
#include <linux/vm_sockets.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "agent/listener.h"
#include "agent/message.h"
#include "agent/session.h"
#include "support/runner.h"
#include "system/io.h"

#define EXEC_WITH(verb, fields) "{\"type\":\"exec\",\"argv\":[\"" CG_PROGRAM_PATH "\",\"" verb "\"]," fields "}\n"
#define EXEC(verb) EXEC_WITH(verb, "\"env\":null")
#define EXEC_RAW(verb) EXEC_WITH(verb, "\"chunks\":true,\"join\":true")

static pid_t server;

static int play(const struct cg_guest *guest, size_t count, char **words) {
    char chunk[4096] = "";

    (void)guest, (void)count;
    if (cg_equal(words[0], "die"))
        raise(SIGKILL);
    while (cg_equal(words[0], "flood"))
        cg_write_all(STDOUT_FILENO, chunk, sizeof chunk);
    char *input CG_AUTO_FREE = cg_read_all(STDIN_FILENO, SIZE_MAX, NULL);

    return cg_write_all(cg_equal(words[0], "session") ? STDOUT_FILENO : STDERR_FILENO, input, strlen(input)) ? 3 : 1;
}

static int open_session(const char *request) {
    int pair[2];

    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_DGRAM, 0, pair), 0);
    int client = cg_pair_connect(pair[0]);

    server = fork();
    if (server == 0) {
        close(client);
        signal(SIGPIPE, SIG_IGN);
        cg_session_serve(&(struct cg_guest){.random = -1}, cg_pair_accept(pair[1]), play);
        _exit(0);
    }
    close(pair[0]);
    close(pair[1]);
    ck_assert(cg_write_all(client, request, strlen(request)));
    return client;
}

static void close_session(int client) {
    int status;

    close(client);
    ck_assert(waitpid(server, &status, 0) == server && status == 0);
}

static void expect_end(const char *request, const char *end) {
    int client = open_session(request);
    char *response CG_AUTO_FREE = cg_read_all(client, SIZE_MAX, NULL);

    ck_assert_uint_ge(strlen(response), strlen(end));
    ck_assert_str_eq(response + strlen(response) - strlen(end), end);
    close_session(client);
}

START_TEST(session__carries_streams_and_exit_codes) {
    expect_end(EXEC("echo") "{\"type\":\"stdin\",\"data\":\"YQ==\"}\n{\"type\":\"later\",\"data\":\"YQ==\"}\n"
                            "{\"data\":\"YmM=\",\"type\":\"stdin\"}\n{\"type\":\"stdin_close\"}\n",
               "{\"type\":\"stderr\",\"data\":\"YWJj\"}\n{\"type\":\"exit\",\"exit_code\":3}\n");
    expect_end(EXEC("die"), "\"exit_code\":137}\n");
}
END_TEST

static void expect_first_line(int client, const char *end) {
    char line[128] = "";

    for (size_t i = 0; !strchr(line, '\n'); i++)
        ck_assert(i + 1 < sizeof line && cg_read_exactly(client, line + i, 1));
    ck_assert_ptr_nonnull(strstr(line, end));
}

START_TEST(session__carries_chunks_if_the_host_asks) {
    static const char input[] = "\0\0\0\2{\n\0\0\0\0{\"type\":\"stdin\",\"data\":\"YQ==\"}\n\0\0\0\1\377"
                                "{\"type\":\"stdin_close\"}\n";
    static const char output[] = "\2\0\0\4{\na\377{\"type\":\"exit\",\"exit_code\":3}\n";
    int client = open_session(EXEC_RAW("echo"));
    size_t bytes;

    expect_first_line(client, ",\"chunks\":true}\n");
    ck_assert(cg_write_all(client, input, sizeof input - 1));
    char *response CG_AUTO_FREE = cg_read_all(client, SIZE_MAX, &bytes);

    ck_assert(bytes == sizeof output - 1 && memcmp(response, output, bytes) == 0);
    close_session(client);
}
END_TEST

START_TEST(session__joins_only_if_the_host_asks) {
    int client = open_session(EXEC_RAW("session"));

    expect_first_line(client, "{\"type\":\"joined\"}\n");
    ck_assert(cg_write_all(client, "\1{}\n", 4) && shutdown(client, SHUT_WR) == 0);
    char *response CG_AUTO_FREE = cg_read_all(client, SIZE_MAX, NULL);

    ck_assert_str_eq(response, "\1{}\n");
    close_session(client);
    expect_end(EXEC("session") "{\"type\":\"stdin\",\"data\":\"YQ==\"}\n{\"type\":\"stdin_close\"}\n",
               "{\"type\":\"stdout\",\"data\":\"YQ==\"}\n{\"type\":\"exit\",\"exit_code\":3}\n");
}
END_TEST

START_TEST(session__an_error_is_the_last_message) {
    expect_end("{\"type\":\"exec\"}\n", "argv is empty\"}\n");
    expect_end("{\"type\":\"stdin\"}\n", "exec or reseed\"}\n");
    expect_end("{\"type\":\"reseed\",\"data\":\"YQ==\"}\n", "reseed: Bad file descriptor\"}\n");
    expect_end(EXEC("echo") "damaged\n", "malformed or exceeds 8 MiB\"}\n");
}
END_TEST

START_TEST(session__an_endless_line_is_refused) {
    char *line CG_AUTO_FREE = cg_format("%*s", (int)CG_MESSAGE_BYTES_MAX + 1, "");

    expect_end(line, "exceeds 8 MiB\"}\n");
}
END_TEST

START_TEST(session__ends_when_its_peer_has_gone) {
    static const char *const requests[] = {EXEC("flood"), EXEC("echo") "{\"type\":\"std"};

    for (size_t i = 0; i < CG_LENGTH(requests); i++) {
        int client = open_session(requests[i]);

        ck_assert(cg_await_readable(client, CG_NEVER));
        close_session(client);
    }
    close_session(open_session("{\"type\":\"ex"));
}
END_TEST

START_TEST(listener__only_the_host_is_a_peer) {
    for (unsigned cid = 0; cid < 5; cid++) {
        struct sockaddr_vm address = {.svm_family = AF_VSOCK, .svm_cid = cid};
        struct sockaddr_storage peer = {0};

        memcpy(&peer, &address, sizeof address);
        ck_assert(cg_peer_is_host(&peer) == (cid == VMADDR_CID_HOST));
    }
}
END_TEST

int main(void) {
    Suite *suite = suite_create("session");
    TCase *tests = tcase_create("session");
    tcase_add_test(tests, session__carries_streams_and_exit_codes);
    tcase_add_test(tests, session__carries_chunks_if_the_host_asks);
    tcase_add_test(tests, session__joins_only_if_the_host_asks);
    tcase_add_test(tests, session__an_error_is_the_last_message);
    tcase_add_test(tests, session__an_endless_line_is_refused);
    tcase_add_test(tests, session__ends_when_its_peer_has_gone);
    tcase_add_test(tests, listener__only_the_host_is_a_peer);
    suite_add_tcase(suite, tests);
    return cc_test_suite_main(suite);
}
