#include "agent/session.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "agent/relay.h"
#include "files/kubectl_cp.h"
#include "process/streams.h"
#include "system/entropy.h"
#include "system/io.h"

#define REQUEST_MS 60000
#define CLOSE_MS 60000

static void serve_exec(const struct cg_guest *guest, struct cg_reader *reader, const struct cg_message *request,
                       cg_verb *built_in) {
    struct cg_spawn spawn = {.argv = request->argv.items,
                             .env = request->env.items,
                             .substitute = cg_kubectl_cp_tool(request->argv.items),
                             .streams = {-1, -1, -1}};
    bool is_built_in = cg_equal(spawn.argv[0], CG_PROGRAM_PATH);
    struct cg_spawn_error error;
    struct cg_child child;
    int pipes[3] = {-1, -1, -1};

    if (!cg_streams_open_pipes(pipes, spawn.streams) || (is_built_in && !cg_child_fork(spawn.streams, &child))) {
        cg_send_error(reader->fd, "create a process", strerror(errno));
    } else if (!is_built_in && !cg_spawn(guest, &spawn, &child, &error)) {
        cg_send_started(reader->fd, child.pid, reader->has_chunks);
        cg_send_data(reader->fd, "stderr", error.message, strlen(error.message));
        cg_send_exit(reader->fd, error.exit_code);
    } else if (child.pid == 0) {
        close(reader->fd);
        cg_streams_close(pipes);
        cg_streams_close(spawn.streams);
        _exit(built_in(guest, request->argv.count - 1, request->argv.items + 1));
    } else {
        cg_streams_close(spawn.streams);
        cg_relay(reader, &child, pipes);
    }
    cg_streams_close(pipes);
    cg_streams_close(spawn.streams);
}

/* Closing with unread input resets the connection, which can discard the last messages on their way to the peer. */
static void await_close(int connection) {
    int64_t deadline_ms = cg_now_ms() + CLOSE_MS;
    char unread[4096];

    shutdown(connection, SHUT_WR);
    while (cg_now_ms() < deadline_ms && cg_await_readable(connection, deadline_ms) &&
           read(connection, unread, sizeof unread) > 0)
        continue;
}

static bool joins(const struct cg_message *request) {
    return request->wants_join && request->argv.count == 2 && cg_equal(request->argv.items[0], CG_PROGRAM_PATH) &&
           cg_equal(request->argv.items[1], "session");
}

/* The command service gets the connection itself, so no process copies its data. That needs no fork either. */
static void serve_joined(const struct cg_guest *guest, int connection, const struct cg_message *request,
                         cg_verb *built_in) {
    if (!cg_send_joined(connection) || dup2(connection, STDIN_FILENO) < 0 || dup2(connection, STDOUT_FILENO) < 0)
        return;
    close(connection);
    built_in(guest, request->argv.count - 1, request->argv.items + 1);
    await_close(STDIN_FILENO);
    _exit(0);
}

/* regen_machine_id is ignored: the CLI sets it for every clone, and only `setup` can tell a fork from a resume. */
static void serve_reseed(const struct cg_guest *guest, int connection, const struct cg_message *request) {
    if (cg_reseed(guest, request->data, request->bytes))
        cg_send_exit(connection, 0);
    else
        cg_send_error(connection, "reseed", strerror(errno));
}

void cg_session_serve(const struct cg_guest *guest, int connection, cg_verb *built_in) {
    int64_t deadline_ms = cg_now_ms() + REQUEST_MS;
    struct cg_reader reader = {.fd = connection};
    struct cg_message request = {0};
    enum cg_next next = CG_NEXT_INCOMPLETE;

    while (next == CG_NEXT_INCOMPLETE && cg_await_readable(connection, deadline_ms) && cg_reader_fill(&reader))
        next = cg_reader_next(&reader, &request);
    reader.has_chunks = request.wants_chunks;
    if (next != CG_NEXT_MESSAGE)
        cg_send_error(connection, "read the request", "the message is incomplete, malformed or exceeds 8 MiB");
    else if (request.type == CG_MESSAGE_RESEED)
        serve_reseed(guest, connection, &request);
    else if (request.type != CG_MESSAGE_EXEC)
        cg_send_error(connection, "read the request", "the first message must be exec or reseed");
    else if (request.argv.count == 0)
        cg_send_error(connection, "exec", "argv is empty");
    else if (joins(&request))
        serve_joined(guest, connection, &request, built_in);
    else
        serve_exec(guest, &reader, &request, built_in);
    cg_message_done(&request);
    free(reader.buffer);
    await_close(connection);
}
