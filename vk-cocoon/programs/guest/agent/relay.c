#include "agent/relay.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/param.h>

#include "serial/chunk.h"
#include "process/streams.h"
#include "system/io.h"

/* How long a background process that has inherited the output may delay the exit code. */
#define LINGER_MS 2000

struct relay {
    struct cg_reader *reader;
    int *pipes;
    struct cg_message input;
    size_t written; /* of the input */
    int64_t next_write_ms;
    bool has_input_ended, is_broken, is_wide[3];
};

static bool has_pending_input(const struct relay *relay) {
    return relay->pipes[0] >= 0 && relay->input.type == CG_MESSAGE_STDIN && relay->written < relay->input.bytes;
}

static void end_input(struct relay *relay) {
    relay->has_input_ended = true;
    cg_close(&relay->pipes[0]);
}

/* Input that the command no longer reads is discarded, so that the peer does not block. */
static void take_messages(struct relay *relay) {
    while (!relay->has_input_ended && !has_pending_input(relay)) {
        cg_message_done(&relay->input);
        relay->written = 0;
        enum cg_next next = cg_reader_next(relay->reader, &relay->input);

        if (next == CG_NEXT_INVALID) {
            cg_send_error(relay->reader->fd, "read input", "the message is malformed or exceeds 8 MiB");
            relay->is_broken = true;
        }
        if (next != CG_NEXT_MESSAGE)
            return;
        if (relay->input.type == CG_MESSAGE_STDIN_CLOSE)
            end_input(relay);
    }
}

static void write_input(struct relay *relay) {
    ssize_t count = write(relay->pipes[0], relay->input.data + relay->written, relay->input.bytes - relay->written);

    cg_streams_widen(relay->pipes[0], count, &relay->is_wide[0]);
    if (count >= 0)
        relay->written += (size_t)count;
    else if (errno != EAGAIN)
        cg_close(&relay->pipes[0]);
    if (count >= 0 && has_pending_input(relay))
        relay->next_write_ms = cg_streams_next_write_ms((size_t)count, relay->is_wide[0]);
}

/* Returns the result of its read. */
static ssize_t send_output(struct relay *relay, int stream) {
    static uint8_t chunk[CG_CHUNK_HEADER_BYTES + CG_CHUNK_SEND_BYTES];
    const struct cg_reader *peer = relay->reader;
    uint8_t *data = chunk + CG_CHUNK_HEADER_BYTES;
    ssize_t count = read(relay->pipes[stream], data, peer->has_chunks ? CG_CHUNK_SEND_BYTES : CG_LINE_DATA_BYTES);

    if (count == 0)
        cg_close(&relay->pipes[stream]);
    if (count <= 0)
        return count;
    cg_streams_widen(relay->pipes[stream], count, &relay->is_wide[stream]);
    cg_chunk_put_header(chunk, stream, (size_t)count);
    if (peer->has_chunks ? !cg_write_all(peer->fd, chunk, CG_CHUNK_HEADER_BYTES + (size_t)count)
                         : !cg_send_data(peer->fd, stream == 1 ? "stdout" : "stderr", data, (size_t)count))
        relay->is_broken = true;
    return count;
}

/* What the command wrote before it exited is delivered however slow the peer is. */
static void flush_output(struct relay *relay, int stream) {
    int left = 0;

    ioctl(relay->pipes[stream], FIONREAD, &left);
    for (ssize_t sent = 1; left > 0 && sent > 0 && !relay->is_broken; left -= (int)sent)
        sent = send_output(relay, stream);
}

/* Waits once and moves what is ready. Returns whether exit_fd is readable. */
static bool transfer(struct relay *relay, int exit_fd, int64_t deadline_ms) {
    enum { PEER = 3, EXIT };
    bool is_writing = has_pending_input(relay);
    bool is_early = is_writing && cg_now_ms() < relay->next_write_ms;
    struct pollfd fds[] = {
        {is_writing && !is_early ? relay->pipes[0] : -1, POLLOUT, 0},
        {relay->pipes[1], POLLIN, 0},
        {relay->pipes[2], POLLIN, 0},
        [PEER] = {is_writing || relay->has_input_ended ? -1 : relay->reader->fd, POLLIN, 0},
        [EXIT] = {exit_fd, POLLIN, 0},
    };

    poll(fds, CG_LENGTH(fds), cg_ms_until(is_early ? MIN(deadline_ms, relay->next_write_ms) : deadline_ms));
    if (fds[0].revents)
        write_input(relay);
    for (int stream = 1; stream <= 2; stream++) {
        if (fds[stream].revents)
            send_output(relay, stream);
    }
    if (fds[PEER].revents && !cg_reader_fill(relay->reader))
        end_input(relay);
    take_messages(relay);
    return fds[EXIT].revents != 0;
}

void cg_relay(struct cg_reader *reader, struct cg_child *child, int pipes[3]) {
    struct relay relay = {
        .reader = reader, .pipes = pipes, .is_broken = !cg_send_started(reader->fd, child->pid, reader->has_chunks)};

    cg_child_reap_early(child);
    for (int i = 0; i < 3; i++)
        fcntl(pipes[i], F_SETFL, O_NONBLOCK);
    take_messages(&relay);
    while (!relay.is_broken && !transfer(&relay, child->fd, CG_NEVER))
        continue;
    if (relay.is_broken) {
        /* A built-in call may not have its process group yet. */
        kill(child->pid, SIGKILL);
        kill(-child->pid, SIGKILL);
    }
    int code = cg_child_wait(child);
    int64_t deadline_ms = cg_now_ms() + LINGER_MS;

    cg_close(&pipes[0]);
    while (!relay.is_broken && (pipes[1] >= 0 || pipes[2] >= 0) && cg_now_ms() < deadline_ms)
        transfer(&relay, -1, deadline_ms);
    for (int stream = 1; stream <= 2; stream++) {
        flush_output(&relay, stream);
        cg_close(&pipes[stream]);
    }
    if (!relay.is_broken)
        cg_send_exit(reader->fd, code);
    cg_message_done(&relay.input);
}
