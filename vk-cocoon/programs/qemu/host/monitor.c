#include "host/monitor.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "host/files.h"
#include "host/sockets.h"
#include "host/util.h"

#define LINE_BYTES 8192
#define EVENTS_MAX 10000 /* before one response */
#define STEP_MS 5

static struct cc_err failure;

const char *monitor_error(void) {
    return failure.msg;
}

static bool fail(const char *operation, const char *cause) {
    cc_err_set(&failure, CC_IO, "%s: %s", operation, cause);
    return false;
}

static bool send_request(int monitor, char *text, int passed) {
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof passed)] = {0};
    struct msghdr message = {.msg_iov = &(struct iovec){text, strlen(text)}, .msg_iovlen = 1};
    if (passed >= 0) {
        message.msg_control = control;
        message.msg_controllen = sizeof control;
        struct cmsghdr *header = CMSG_FIRSTHDR(&message);
        *header =
            (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof passed), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
        memcpy(CMSG_DATA(header), &passed, sizeof passed);
    }
    return sendmsg(monitor, &message, MSG_NOSIGNAL) == (ssize_t)strlen(text);
}

/* A new reference to what the command returns, NULL when it failed. Events are skipped, and so is the response to a
 * caller that was killed. passed: a descriptor, or -1. */
static json_t *call(int monitor, const char *command, json_t *take_arguments, int passed) {
    char *id cc_cleanup(cc_free_p) = new_id();
    json_t *request cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s,s:s,s:o*}", "execute", command, "id", id, "arguments", take_arguments);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(request);
    char line[LINE_BYTES];
    bool is_sent = send_request(monitor, text, passed);
    for (int i = 0; is_sent && i < EVENTS_MAX && read_line(monitor, line, sizeof line); i++) {
        json_t *response cc_cleanup(cc_json_decref_p) = NULL;
        if (cc_json_parse(line, strlen(line), sizeof line, &response, NULL) ||
            !cc_text_equal(cc_json_text(response, "id"), id))
            continue;
        json_t *returned = json_object_get(response, "return");
        if (!returned)
            fail(command, cc_text_or(cc_json_text(cc_json_member(response, "error"), "desc"), "failed"));
        return json_incref(returned);
    }
    fail(command, "QEMU does not respond");
    return NULL;
}

bool monitor_do(int monitor, const char *command, json_t *take_arguments) {
    json_t *returned cc_cleanup(cc_json_decref_p) = call(monitor, command, take_arguments, -1);
    return returned != NULL;
}

/* Repeats the query while its status matches `busy`; true when it then matches `wanted`. */
static bool await_status(int monitor, const char *query, const char *busy, const char *wanted) {
    for (int waited_ms = 0; waited_ms < RESPONSE_S * 1000; waited_ms += STEP_MS) {
        json_t *returned cc_cleanup(cc_json_decref_p) = call(monitor, query, NULL, -1);
        const char *status = cc_text_or(cc_json_text(returned, "status"), "none");
        if (!returned)
            return false;
        if (!matches(busy, status))
            return matches(wanted, status) || fail(query, cc_text_or(cc_json_text(returned, "error-desc"), status));
        pause_ms(STEP_MS);
    }
    return fail(query, "timed out");
}

static bool await_migration(int monitor, const char *wanted) {
    return await_status(monitor, "query-migrate", "^(setup|active|device|cancelling|failing)$", wanted) &&
           await_status(monitor, "query-status", "^(finish-migrate|inmigrate)$", ".");
}

int monitor_open(const char *directory) {
    int fd = socket_connect(directory, MONITOR_SOCKET);
    if (fd < 0)
        fail("connect to QEMU", strerror(errno));
    else if (!monitor_do(fd, "qmp_capabilities", NULL))
        cc_fd_close_p(&fd);
    return fd;
}

/* The migration of a killed save ends by itself, since its socket is closed. */
bool monitor_resume(int monitor) {
    return await_migration(monitor, ".") && monitor_do(monitor, "cont", NULL);
}

/* QEMU migrates a machine again only after it has run. */
bool monitor_pause(int monitor) {
    return monitor_resume(monitor) && monitor_do(monitor, "stop", NULL);
}

/* Returns our end of the stream, or -1. A socket works in QEMU's sandbox, unlike `exec:`, and in every version. */
static int start_migration(int monitor, const char *command) {
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends))
        die("socketpair: %m");
    socket_set_timeout(ends[0], RESPONSE_S);
    json_t *taken cc_cleanup(cc_json_decref_p) = call(monitor, "getfd", json_pack("{s:s}", "fdname", "state"), ends[1]);
    close(ends[1]);
    if (!taken ||
        !monitor_do(monitor, "migrate-set-capabilities",
                    json_pack("{s:[{s:s,s:b}]}", "capabilities", "capability", "x-ignore-shared", "state", true)) ||
        !monitor_do(monitor, command, json_pack("{s:s}", "uri", "fd:state")))
        cc_fd_close_p(&ends[0]);
    return ends[0];
}

static bool transfer(int from, int to) {
    static char chunk[65536];
    for (int64_t total = 0; total <= DEVICES_BYTES_MAX;) {
        ssize_t got = TEMP_FAILURE_RETRY(read(from, chunk, sizeof chunk));
        if (got == 0)
            return true;
        if (got < 0 || !write_all(to, chunk, (size_t)got))
            return fail(DEVICES_FILE, strerror(errno));
        total += got;
    }
    return fail(DEVICES_FILE, "larger than 64 MiB");
}

bool monitor_save_devices(int monitor, int file) {
    int stream cc_cleanup(cc_fd_close_p) = start_migration(monitor, "migrate");
    return stream >= 0 && transfer(stream, file) && await_migration(monitor, "^completed$");
}

bool monitor_load_devices(int monitor, int file) {
    int stream = start_migration(monitor, "migrate-incoming");
    bool is_sent = stream >= 0 && transfer(file, stream);
    cc_fd_close(stream);
    return is_sent && await_status(monitor, "query-status", "^inmigrate$", "^(paused|io-error)$");
}
