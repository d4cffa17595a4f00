#include "host/monitor.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "host/files.h"
#include "host/sockets.h"
#include "host/util.h"
#include "meta/qemu_layout.h"

#define LINE_BYTES 32768 /* the description of the disks is the longest response */
#define EVENTS_MAX 10000 /* before one response */
#define STEP_MS 1
#define ID_LENGTH 6 /* QEMU polls all of its monitor's descriptors for each byte of a request */

static struct cc_err failure;

const char *monitor_error(void) {
    return failure.msg;
}

static bool fail(const char *operation, const char *cause) {
    cc_err_set(&failure, CC_IO, "%s: %s", operation, cause);
    return false;
}

/* A copy of the devices' state between a file and a migration's socket. */
struct transfer {
    int from, to;
    int64_t bytes;
    bool has_ended;
};

static bool transfer_chunk(struct transfer *transfer) {
    static char chunk[65536];
    ssize_t got = TEMP_FAILURE_RETRY(read(transfer->from, chunk, sizeof chunk));
    if (got < 0 || !write_all(transfer->to, chunk, (size_t)got))
        return fail(DEVICES_FILE, strerror(errno));
    transfer->bytes += got;
    transfer->has_ended = got == 0;
    return transfer->bytes <= DEVICES_BYTES_MAX || fail(DEVICES_FILE, "larger than 64 MiB");
}

static bool transfer_rest(struct transfer *transfer) {
    while (!transfer->has_ended)
        if (!transfer_chunk(transfer))
            return false;
    return true;
}

/* A migration that has filled its socket can hold the lock that QEMU needs to respond. */
static bool transfer_until_readable(struct transfer *transfer, int monitor) {
    while (!transfer->has_ended) {
        struct pollfd polled[] = {{.fd = monitor, .events = POLLIN}, {.fd = transfer->from, .events = POLLIN}};
        if (TEMP_FAILURE_RETRY(poll(polled, 2, RESPONSE_S * 1000)) <= 0)
            return fail("migrate", "QEMU does not respond");
        if (polled[0].revents)
            break;
        if (!transfer_chunk(transfer))
            return false;
    }
    return true;
}

/* Events are skipped, and so is the response to a caller that was killed. meanwhile: may be NULL. */
static json_t *call(int monitor, const char *command, json_t *take_arguments, int passed, struct transfer *meanwhile) {
    char *id cc_cleanup(cc_free_p) = new_id();
    id[ID_LENGTH] = '\0';
    json_t *request cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s,s:s,s:o*}", "execute", command, "id", id, "arguments", take_arguments);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(request);
    char line[LINE_BYTES];
    bool is_sent = socket_send(monitor, text, strlen(text), &passed, passed >= 0);
    for (int i = 0; is_sent && i < EVENTS_MAX; i++) {
        if (meanwhile && !transfer_until_readable(meanwhile, monitor))
            return NULL;
        if (!read_line(monitor, line, sizeof line))
            break;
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

json_t *monitor_call(int monitor, const char *command, json_t *take_arguments, int passed) {
    return call(monitor, command, take_arguments, passed, NULL);
}

bool monitor_do(int monitor, const char *command, json_t *take_arguments) {
    json_t *returned cc_cleanup(cc_json_decref_p) = monitor_call(monitor, command, take_arguments, -1);
    return returned != NULL;
}

/* QEMU runs one command at a time, each in a later round. It refuses a malformed request without one, so that would not
 * do. The responses have no id, so the last call skips them. */
bool monitor_await_rounds(int monitor, size_t count) {
    static const char request[] = "{\"execute\":\"query-name\"}";
    const size_t length = sizeof request - 1;
    char *requests cc_cleanup(cc_free_p) = cc_xmalloc(count * length);
    for (size_t i = 0; i < count; i++)
        memcpy(requests + i * length, request, length);
    if (!socket_send(monitor, requests, count * length, nullptr, 0))
        return fail("await QEMU's main loop", strerror(errno));
    return monitor_do(monitor, "query-status", nullptr);
}

/* Repeats the query while its status matches `busy`; true when it then matches `wanted`. */
static bool await_status(int monitor, const char *query, const char *busy, const char *wanted) {
    for (int waited_ms = 0; waited_ms < RESPONSE_S * 1000; waited_ms += STEP_MS) {
        json_t *returned cc_cleanup(cc_json_decref_p) = monitor_call(monitor, query, NULL, -1);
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

void monitor_hold(const char *directory) {
    rename_file(directory, MONITOR_SOCKET, MONITOR_HELD);
}

bool monitor_is_held(const char *directory) {
    return !has_file(directory, MONITOR_SOCKET) && has_file(directory, MONITOR_HELD);
}

void monitor_release(const char *directory) {
    rename_file(directory, MONITOR_HELD, MONITOR_SOCKET);
}

/* An exit handler resumes the guest, and QEMU would not serve it beside a connection that die() has left open. */
static void end_previous_connection(int next) {
    static int previous = -1;
    static struct stat identity;
    struct stat now;
    if (previous >= 0 && fstat(previous, &now) == 0 && now.st_dev == identity.st_dev && now.st_ino == identity.st_ino)
        shutdown(previous, SHUT_RDWR);
    previous = fstat(next, &identity) == 0 ? next : -1;
}

int monitor_open(const char *directory) {
    /* `vm pause` takes no lock, so the socket may get its first name back meanwhile. */
    static const char *const names[] = {MONITOR_SOCKET, MONITOR_HELD, MONITOR_SOCKET};
    int fd = -1;
    if (has_file(directory, CC_QEMU_FROZEN)) {
        fail("connect to QEMU", "it is frozen, since it holds far more in files than the guest's size");
        return -1;
    }
    for (size_t i = 0; i < CC_ARRAY_LENGTH(names) && fd < 0 && (i == 0 || errno == ENOENT); i++)
        fd = socket_connect(directory, names[i]);
    if (fd < 0) {
        fail("connect to QEMU", strerror(errno));
        return -1;
    }
    end_previous_connection(fd);
    if (!monitor_do(fd, "qmp_capabilities", NULL))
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
static int prepare_migration(int monitor) {
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends))
        die("socketpair: %m");
    socket_set_timeout(ends[0], RESPONSE_S);
    json_t *taken cc_cleanup(cc_json_decref_p) =
        monitor_call(monitor, "getfd", json_pack("{s:s}", "fdname", "state"), ends[1]);
    close(ends[1]);
    if (!taken ||
        !monitor_do(monitor, "migrate-set-capabilities",
                    json_pack("{s:[{s:s,s:b}]}", "capabilities", "capability", "x-ignore-shared", "state", true)))
        cc_fd_close_p(&ends[0]);
    return ends[0];
}

bool monitor_save_devices(int monitor, int file) {
    int stream cc_cleanup(cc_fd_close_p) = prepare_migration(monitor);
    struct transfer transfer = {.from = stream, .to = file};
    json_t *started cc_cleanup(cc_json_decref_p) =
        stream < 0 ? NULL : call(monitor, "migrate", json_pack("{s:s}", "uri", "fd:state"), -1, &transfer);
    return started && transfer_rest(&transfer) && await_migration(monitor, "^completed$");
}

bool monitor_load_devices(int monitor, int file) {
    int stream = prepare_migration(monitor);
    bool is_sent = stream >= 0 && monitor_do(monitor, "migrate-incoming", json_pack("{s:s}", "uri", "fd:state")) &&
                   transfer_rest(&(struct transfer){.from = file, .to = stream});
    cc_fd_close(stream);
    return is_sent && await_status(monitor, "query-status", "^inmigrate$", "^(paused|io-error)$");
}
