/* Goal: a command's output arrives whole on the right descriptor, however the guest spells its JSON, and a line that is
 * no valid message writes nothing. */
#include <check.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "host/files.h"
#include "machine/agent.h"
#include "support/runner.h"

#define EXIT_LINE "\n{\"type\":\"exit\",\"exit_code\":3}\n"
#define STARTED "{\"type\":\"started\",\"pid\":9}\n"
#define CHUNKS "{\"type\":\"started\",\"pid\":9,\"chunks\":true}\n"
#define JOINED "{\"type\":\"joined\"}\n"
#define LINE(text) text EXIT_LINE, sizeof(text EXIT_LINE) - 1

static const struct {
    const char *session;
    size_t bytes;
    int rc;
    const char *out, *error;
} SESSIONS[] = {
    {LINE("{\"type\":\"stdout\",\"data\":\"Zm9vYmE=\"}"), 0, "fooba", ""},
    {LINE("{\"type\":\"stderr\",\"data\":\"Zm9vYmE=\"}"), 0, "", "fooba"},
    {LINE("{\"type\":\"stdout\",\"data\":\"\"}"), 0, "", ""},
    {LINE("{\"data\": \"Zm9v\", \"type\": \"stderr\"}"), 0, "", "foo"},
    {LINE("{\"type\":\"stdout\",\"data\":\"Pz8\\/\"}"), 0, "???", ""},
    {LINE("{\"type\":\"stdout\",\"data\":\"Zm9v\",\"more\":\"YmFy\"}"), 0, "foo", ""},
    {LINE("{\"type\":\"stdlog\",\"data\":\"Zm9v\"}"), 0, "", ""},
    {LINE("{\"type\":\"stdout\",\"data\":\"}"), CC_PROTOCOL, "", ""},
    {LINE("{\"type\":\"stdout\",\"data\":\"Zm9v\0YmFy\"}"), CC_PROTOCOL, "", ""},
    {LINE("{\"type\":\"stdout\",\"data\":\"Zm9vY*Fy\"}"), CC_PROTOCOL, "", ""},
    {LINE("{\"type\":\"stdout\",\"data\":\"Zm9vYmFy"), CC_PROTOCOL, "", ""},
    {LINE(CHUNKS "\1\0\0\3{\n}\2\0\0\0\2\0\0\2\1\377\1\0\0\1!{}"), 0, "{\n}!", "\1\377"},
    {LINE(CHUNKS "{\"type\":\"stderr\",\"data\":\"Zm9v\"}"), 0, "", "foo"},
    {LINE(CHUNKS "\3\0\0\1a{}"), CC_PROTOCOL, "", ""},
    {LINE(STARTED "\1\0\0\1a{}"), CC_PROTOCOL, "", ""},
    {LINE(STARTED CHUNKS JOINED "\1\0\0\1a{}"), CC_PROTOCOL, "", ""},
    {CHUNKS "\1\377\377\377abc", sizeof CHUNKS + 6, CC_IO, "abc", ""},
};

static void expect_content(int fd, const char *wanted) {
    char found[16] = {0};
    ck_assert_int_ge(pread(fd, found, sizeof found - 1, 0), 0);
    ck_assert_str_eq(found, wanted);
}

START_TEST(output__is_the_same_in_any_spelling) {
    int session cc_cleanup(cc_fd_close_p) = memfd_create("session", 0);
    int out cc_cleanup(cc_fd_close_p) = memfd_create("out", 0);
    int error cc_cleanup(cc_fd_close_p) = memfd_create("error", 0);
    struct cc_err err;
    int status;
    ck_assert(write_all(session, SESSIONS[_i].session, SESSIONS[_i].bytes) && lseek(session, 0, SEEK_SET) == 0);
    ck_assert_int_eq(agent_receive(session, out, error, NULL, &status, &err), SESSIONS[_i].rc);
    ck_assert_int_eq(status, SESSIONS[_i].rc ? -1 : 3);
    expect_content(out, SESSIONS[_i].out);
    expect_content(error, SESSIONS[_i].error);
}
END_TEST

static const struct {
    const char *session, *out;
    enum agent_framing framing;
    int starts, status;
} STARTS[] = {
    {STARTED CHUNKS "{}" EXIT_LINE, "", AGENT_LINES, 1, 3},
    {CHUNKS "{}" EXIT_LINE, "", AGENT_CHUNKS, 1, 3},
    {JOINED "+\1{}\n", "+\1{}\n", AGENT_JOINED, 1, 1},
    {&EXIT_LINE[1], "", AGENT_LINES, 0, 3},
};
static enum agent_framing chosen;
static int starts;

static void note_start(enum agent_framing framing) {
    chosen = framing;
    starts++;
}

/* The socket returns one byte for each read. */
START_TEST(start__the_first_line_chooses_the_framing) {
    int out cc_cleanup(cc_fd_close_p) = memfd_create("out", 0);
    int ends[2], status;
    chosen = AGENT_LINES;
    starts = 0;
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends), 0);
    for (const char *at = STARTS[_i].session; *at; at++)
        ck_assert(write_all(ends[1], at, 1));
    close(ends[1]);
    ck_assert_int_eq(agent_receive(ends[0], out, out, note_start, &status, NULL), 0);
    close(ends[0]);
    ck_assert(chosen == STARTS[_i].framing && starts == STARTS[_i].starts && status == STARTS[_i].status);
    expect_content(out, STARTS[_i].out);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_add_loop_test(tests, output__is_the_same_in_any_spelling, 0, CC_ARRAY_LENGTH(SESSIONS));
    tcase_add_loop_test(tests, start__the_first_line_chooses_the_framing, 0, CC_ARRAY_LENGTH(STARTS));
    return cc_test_main("qemu agent", tests);
}
