#include "machine/relay.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "cli/vm.h"
#include "host/files.h"
#include "host/sockets.h"
#include "host/util.h"
#include "machine/child.h"
#include "serial/mux.h"

#define ALIVE_LOCK "relay.lock" /* held for the relay's life */
#define START_LOCK "start.lock"
#define PORT_LOCK "port.lock"
#define ALIVE_FD 3
#define STEP_MS 5
#define START_CHECK_MS 500 /* for which relay_ensure may hold START_LOCK only to find that a relay runs */

enum { SERIAL, MESSAGES, AGENT_LISTENER, CONSOLE_LISTENER, ATTACHED, OWN_FDS };

struct relay {
    struct pollfd polled[OWN_FDS + CG_MUX_POLL_MAX];
    struct cg_mux *mux;
    int log, port_lock;
    char typed[4096]; /* console input that QEMU has not taken yet */
    size_t typed_bytes;
};

/* The wait is bounded, because a jailed process may hold the lock. */
static int take_lock(const char *directory, const char *name) {
    int fd = open_file(directory, name, O_RDONLY | O_CREAT);
    for (int waited_ms = 0; !lock_file(fd, LOCK_EX | LOCK_NB); waited_ms += STEP_MS) {
        if (waited_ms > RESPONSE_S * 1000)
            die("lock %s/%s: still held after %d s", directory, name, RESPONSE_S);
        pause_ms(STEP_MS);
    }
    return fd;
}

int relay_hold(const char *directory) {
    return take_lock(directory, PORT_LOCK);
}

void relay_await_end(const char *directory) {
    close(take_lock(directory, ALIVE_LOCK));
}

/* A new relay cannot connect while the port is held, and its caller keeps START_LOCK until it has. */
bool relay_is_connected(const char *directory) {
    int starting cc_cleanup(cc_fd_close_p) = open_file(directory, START_LOCK, O_RDONLY | O_CREAT);
    int alive cc_cleanup(cc_fd_close_p) = open_file(directory, ALIVE_LOCK, O_RDONLY | O_CREAT);
    for (int waited_ms = 0; !lock_file(starting, LOCK_EX | LOCK_NB); waited_ms += STEP_MS) {
        if (waited_ms > START_CHECK_MS)
            return false;
        pause_ms(STEP_MS);
    }
    return !lock_file(alive, LOCK_EX | LOCK_NB);
}

void relay_ensure(const char *directory) {
    int starting cc_cleanup(cc_fd_close_p) = open_file(directory, START_LOCK, O_RDONLY | O_CREAT);
    int alive cc_cleanup(cc_fd_close_p) = open_file(directory, ALIVE_LOCK, O_RDONLY | O_CREAT);
    const char *const words[] = {"/proc/self/exe", "relay", directory, NULL};
    int messages[2];
    lock_file(starting, LOCK_EX);
    if (!lock_file(alive, LOCK_EX | LOCK_NB))
        return;
    messages_open(messages);
    child_start(&(struct child){.words = words,
                                .files = {-1, -1, messages[1], [ALIVE_FD] = alive},
                                .file_count = ALIVE_FD + 1,
                                .confinement = JAILS_ITSELF,
                                .file_bytes_max = LOG_BYTES_MAX});
    close(messages[1]);
    /* It closes the pipe without a word when it listens. */
    struct pollfd outcome = {.fd = messages[0]};
    poll(&outcome, 1, -1);
    outcome.events = POLLIN;
    if (poll(&outcome, 1, 0) != 1 || (outcome.revents & POLLIN))
        die("start the relay in %s: %s", directory, messages_read(messages[0]));
    close(messages[0]);
}

/* A full disk loses log lines and nothing else. */
static void append_log(int log, const char *bytes, size_t count) {
    off_t size = lseek(log, 0, SEEK_END);
    if (size + (off_t)count > LOG_BYTES_MAX) {
        char *newer cc_cleanup(cc_free_p) = cc_xmalloc(LOG_BYTES_MAX / 2);
        ssize_t kept = pread(log, newer, LOG_BYTES_MAX / 2, size - LOG_BYTES_MAX / 2);
        if (kept < 0 || lseek(log, 0, SEEK_SET) || !write_all(log, newer, (size_t)kept) || ftruncate(log, kept))
            return;
    }
    write_all(log, bytes, count);
}

/* Returns whether there was output. A client that does not keep up misses some; the guest never waits for it. */
static bool copy_output(struct relay *relay, int source) {
    char chunk[16384];
    ssize_t got = read(relay->polled[source].fd, chunk, sizeof chunk);
    if (got == 0 || (got < 0 && errno != EAGAIN))
        cc_fd_close_p(&relay->polled[source].fd);
    if (got <= 0)
        return false;
    append_log(relay->log, chunk, (size_t)got);
    if (source == SERIAL && relay->polled[ATTACHED].fd >= 0)
        send(relay->polled[ATTACHED].fd, chunk, (size_t)got, MSG_DONTWAIT);
    return true;
}

static void serve_console(struct relay *relay) {
    struct pollfd *polled = relay->polled;
    if (polled[ATTACHED].revents) {
        /* With input pending, only a hangup is polled for. */
        ssize_t got = relay->typed_bytes ? 0 : read(polled[ATTACHED].fd, relay->typed, sizeof relay->typed);
        if (got > 0)
            relay->typed_bytes = (size_t)got;
        else
            cc_fd_close_p(&polled[ATTACHED].fd);
    }
    ssize_t sent = relay->typed_bytes ? write(polled[SERIAL].fd, relay->typed, relay->typed_bytes) : 0;
    if (sent > 0) {
        relay->typed_bytes -= (size_t)sent;
        memmove(relay->typed, relay->typed + sent, relay->typed_bytes);
    }
    if (polled[CONSOLE_LISTENER].revents) {
        cc_fd_close(polled[ATTACHED].fd);
        polled[ATTACHED].fd = accept4(polled[CONSOLE_LISTENER].fd, NULL, NULL, SOCK_NONBLOCK);
    }
    for (int source = SERIAL; source <= MESSAGES; source++)
        if (polled[source].revents)
            copy_output(relay, source);
}

static void accept_session(struct relay *relay) {
    int client = accept4(relay->polled[AGENT_LISTENER].fd, NULL, NULL, SOCK_NONBLOCK);
    if (client >= 0 && write_all(client, "\n", 1))
        cg_mux_open(relay->mux, client);
    else
        cc_fd_close(client);
}

/* False when QEMU has ended. */
static bool step(struct relay *relay) {
    struct pollfd *polled = relay->polled;
    size_t count = cg_mux_prepare(relay->mux, polled + OWN_FDS);
    polled[AGENT_LISTENER].events = cg_mux_can_open(relay->mux) ? POLLIN : 0;
    polled[SERIAL].events = relay->typed_bytes ? POLLIN | POLLOUT : POLLIN;
    polled[ATTACHED].events = relay->typed_bytes ? 0 : POLLIN;
    if (poll(polled, OWN_FDS + count, -1) < 0)
        return errno == EINTR;
    serve_console(relay);
    lock_file(relay->port_lock, LOCK_EX);
    bool is_connected = cg_mux_step(relay->mux, polled + OWN_FDS, count);
    lock_file(relay->port_lock, LOCK_UN);
    if (polled[AGENT_LISTENER].revents && cg_mux_can_open(relay->mux))
        accept_session(relay);
    return is_connected;
}

static int nonblocking(int fd) {
    if (fd < 0 || fcntl(fd, F_SETFL, O_NONBLOCK))
        die("connect to QEMU: %m");
    return fd;
}

int relay_main(const char *directory) {
    static struct relay relay;
    char path[PATH_BYTES];
    uint64_t epoch;
    prctl(PR_SET_NAME, "cocoon-relay");
    relay.log = open_file(directory, CONSOLE_LOG, O_RDWR | O_CREAT);
    relay.port_lock = relay_hold(directory); /* a connection changes the guest's memory too */
    int port = nonblocking(socket_connect(directory, PORT_SOCKET));
    /* The kernel doubles the value, and may exceed it by half. */
    setsockopt(port, SOL_SOCKET, SO_SNDBUF, &(int){PORT_QUEUE_BYTES_MAX / 4}, sizeof(int));
    lock_file(relay.port_lock, LOCK_UN);
    path_of(path, "%s/" MESSAGES_FIFO, directory);
    const int fds[OWN_FDS] = {[SERIAL] = nonblocking(socket_connect(directory, SERIAL_SOCKET)),
                              [MESSAGES] = open(path, O_RDONLY | O_NONBLOCK),
                              [AGENT_LISTENER] = nonblocking(socket_listen(directory, AGENT_SOCKET)),
                              [CONSOLE_LISTENER] = nonblocking(socket_listen(directory, CONSOLE_SOCKET)),
                              [ATTACHED] = -1};
    for (size_t i = 0; i < OWN_FDS; i++)
        relay.polled[i] = (struct pollfd){.fd = fds[i], .events = POLLIN};
    random_bytes(&epoch, sizeof epoch);
    if (!(relay.mux = cg_mux_new_host(port, epoch)))
        die("out of memory");
    signal(SIGTERM, _exit); /* the first process of a PID namespace gets only the signals that it handles */
    jail_enter(NULL, false);
    dup2(STDOUT_FILENO, STDERR_FILENO);
    while (step(&relay))
        continue;
    /* The last lines say why the guest has ended. */
    while (copy_output(&relay, SERIAL) || copy_output(&relay, MESSAGES))
        continue;
    _exit(0);
}
