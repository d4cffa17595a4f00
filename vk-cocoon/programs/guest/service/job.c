#include "service/job.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "files/disk_tools.h"
#include "files/tools.h"
#include "process/kill.h"
#include "process/streams.h"
#include "system/io.h"

/* For a filter such as `tee` that is still writing when the command exits. */
#define LINGER_MS 100
#define PIPE_BYTES_MAX ((ssize_t)1 << 20)

struct cg_job *cg_job_new(const struct cg_request *request) {
    struct cg_job *job = cg_resize(NULL, sizeof *job);

    *job = (struct cg_job){.origin = request->origin,
                           .is_tool = request->is_tool,
                           .is_background = request->is_background,
                           .is_terminal = request->rows > 0,
                           .child.fd = -1,
                           .fds = {-1, -1, -1},
                           .deadline_ms = request->timeout_ms ? cg_now_ms() + (int64_t)request->timeout_ms : CG_NEVER};
    job->patience_ms = request->patience_ms ? (int64_t)request->patience_ms : CG_ABANDONED_MS;
    job->note = request->note ? cg_format("%.*s", CG_NOTE_BYTES, request->note) : NULL;
    cg_copy(job->id, sizeof job->id, request->id);
    for (size_t i = 0, at = 0; i < request->argv.count && at < sizeof job->title; i++)
        at += (size_t)snprintf(job->title + at, sizeof job->title - at, "%s%s", i ? " " : "", request->argv.items[i]);
    return job;
}

static void fail(struct cg_job *job, const struct cg_spawn_error *error) {
    cg_streams_close(job->fds);
    cg_buffer_append(&job->streams[2], error->message, strlen(error->message));
    job->child.pid = job->child.own_pid = 0;
    job->exit_code = error->exit_code;
    job->start_errno = error->cause;
    job->has_ended = true;
}

void cg_job_refuse(struct cg_job *job, int cause, const char *operation) {
    struct cg_spawn_error error = {.exit_code = CG_EXIT_CANNOT_RUN, .cause = cause};

    snprintf(error.message, sizeof error.message, "cocoon-guest: %s: %s\n", operation, strerror(cause));
    fail(job, &error);
}

static struct winsize size_of(const struct cg_request *request) {
    return (struct winsize){.ws_row = (uint16_t)request->rows, .ws_col = (uint16_t)request->columns};
}

void cg_job_start(const struct cg_guest *guest, struct cg_job *job, const struct cg_request *request) {
    struct cg_spawn spawn = {.argv = request->argv.items,
                             .env = request->env.items,
                             .directory = request->directory,
                             .user = request->user,
                             .run_id = job->id,
                             .is_privileged = request->is_privileged,
                             .is_terminal = job->is_terminal,
                             .tool = job->is_tool ? cg_file_tool : NULL,
                             .reads_disks = job->is_tool && cg_tool_reads_disks(request->argv.items[0]),
                             .streams = {-1, -1, -1}};
    struct winsize size = size_of(request);
    struct cg_spawn_error error;

    if (job->is_terminal ? !cg_streams_open_terminal(&size, job->fds, spawn.streams)
                         : !cg_streams_open_pipes(job->fds, spawn.streams))
        cg_job_refuse(job, errno, "open the command's streams");
    else if (!cg_spawn(guest, &spawn, &job->child, &error))
        fail(job, &error);
    cg_streams_close(spawn.streams);
}

void cg_job_free(struct cg_job *job) {
    cg_streams_close(job->fds);
    for (int i = 0; i < 3; i++)
        cg_buffer_clear(&job->streams[i]);
    free(job->note);
    free(job);
}

/* Descendants that outlive the command may still write. They must neither block nor get SIGPIPE. */
static bool discards_output(const struct cg_job *job) {
    return job->has_ended || job->is_forgotten;
}

static uint64_t needed_without_reader(const struct cg_job *job, int stream) {
    const struct cg_buffer *output = &job->streams[stream];

    if (!job->is_background)
        return output->begin;
    return job->awaits_reader_ms ? MAX(job->acknowledged[stream], output->begin) : output->end;
}

/* Returns whether there is space for more. */
static bool trim_output(struct cg_job *job, int stream) {
    struct cg_buffer *output = &job->streams[stream];
    uint64_t needed = job->needed[stream];

    if (needed == CG_NO_READER)
        needed = needed_without_reader(job, stream);
    uint64_t newest = output->end - MIN(output->end, CG_WINDOW_BYTES);

    cg_buffer_drop(output, job->is_background ? MIN(needed, newest) : needed);
    job->needed[stream] = CG_NO_READER;
    return discards_output(job) || output->end - needed < CG_WINDOW_BYTES;
}

static bool is_ending_terminal(const struct cg_job *job) {
    return job->terminal_end.is_active && !job->has_ended && job->fds[1] >= 0;
}

void cg_job_watch(struct cg_job *job, struct cg_waits *waits) {
    bool has_input = job->has_input_ended || cg_buffer_length(&job->streams[0]) > 0;

    if (job->awaits_reader_ms && job->needed[1] == CG_NO_READER && cg_now_ms() < job->awaits_reader_ms)
        cg_waits_until(waits, job->awaits_reader_ms);
    else
        job->awaits_reader_ms = 0;
    if (has_input && cg_now_ms() < job->next_write_ms) {
        cg_waits_until(waits, job->next_write_ms);
        has_input = false;
    }
    cg_waits_add(waits, has_input ? job->fds[0] : -1, POLLOUT, &job->is_ready[0]);
    for (int stream = 1; stream <= 2; stream++)
        cg_waits_add(waits, trim_output(job, stream) ? job->fds[stream] : -1, POLLIN, &job->is_ready[stream]);
    cg_waits_add(waits, job->child.fd, POLLIN, &job->has_exited);
    if (!job->has_ended)
        cg_waits_until(waits, job->deadline_ms);
    if (is_ending_terminal(job))
        cg_waits_until(waits, job->terminal_end.due_ms);
}

static void write_input(struct cg_job *job) {
    struct cg_buffer *input = &job->streams[0];
    size_t before = cg_buffer_length(input);

    if (before > 0) {
        cg_streams_widen(job->fds[0], (ssize_t)before, &job->is_wide[0]);
        if (cg_buffer_flush(input, job->fds[0])) {
            if (cg_buffer_length(input) > 0)
                job->next_write_ms = cg_streams_next_write_ms(before - cg_buffer_length(input), job->is_wide[0]);
            return;
        }
    } else if (job->is_terminal) {
        job->terminal_end.is_active = true;
    }
    cg_close(&job->fds[0]);
}

static ssize_t read_output(struct cg_job *job, int stream) {
    static struct cg_buffer discarded;
    ssize_t count = cg_buffer_fill(discards_output(job) ? &discarded : &job->streams[stream], job->fds[stream],
                                   job->is_wide[stream] ? CG_BATCH_BYTES : CG_DATA_BYTES);

    cg_streams_widen(job->fds[stream], count, &job->is_wide[stream]);
    cg_buffer_drop(&discarded, discarded.end);
    if (count < 0)
        cg_close(&job->fds[stream]);
    return count;
}

/* What the command has left in its pipes is kept even beyond the window. */
static void end(struct cg_job *job) {
    for (int stream = 1; stream <= 2; stream++) {
        for (ssize_t total = 0, count = 1; job->fds[stream] >= 0 && count > 0 && total < PIPE_BYTES_MAX; total += count)
            count = read_output(job, stream);
        cg_buffer_shrink(&job->streams[stream]); /* the ledger keeps only so many bytes of results */
    }
    cg_close(&job->fds[0]);
    job->has_ended = true;
    job->used_ms = cg_now_ms();
}

/* A tool removes its unfinished file at SIGTERM. */
static void stop_tool(const struct cg_job *job) {
    if (job->child.fd >= 0)
        kill(job->child.pid, SIGTERM);
}

static void stop(const struct cg_guest *guest, const struct cg_job *job) {
    if (job->is_tool)
        stop_tool(job);
    else if (job->child.pid > 0)
        cg_kill_tree(guest, &job->child, job->id);
}

void cg_job_step(const struct cg_guest *guest, struct cg_job *job) {
    if (job->is_ready[0])
        write_input(job);
    if (is_ending_terminal(job))
        cg_terminal_end_step(&job->terminal_end, job->fds[1]);
    for (int stream = 1; stream <= 2; stream++) {
        if (job->is_ready[stream])
            read_output(job, stream);
    }
    if (job->has_exited) {
        job->exit_code = cg_child_wait(&job->child);
        job->deadline_ms = cg_now_ms() + LINGER_MS;
    }
    if (job->has_ended)
        return;
    bool is_late = cg_now_ms() >= job->deadline_ms;

    if (job->child.fd < 0 && (is_late || (job->fds[1] < 0 && job->fds[2] < 0))) {
        end(job);
    } else if (is_late) {
        job->has_timed_out = true;
        job->deadline_ms = CG_NEVER;
        stop(guest, job);
    }
}

bool cg_job_take_input(struct cg_job *job, const char *call, const struct cg_packet *packet) {
    struct cg_buffer *input = &job->streams[0];

    if (packet->value == input->end && !cg_equal(call, job->writer)) {
        cg_copy(job->writer, sizeof job->writer, call);
        job->writer_begin = input->end;
    }
    if (!cg_equal(call, job->writer) || packet->value < job->writer_begin || packet->value > input->end)
        return false;
    size_t known = MIN((size_t)(input->end - packet->value), packet->bytes);

    if (cg_buffer_length(input) + packet->bytes - known > CG_WINDOW_BYTES)
        return false;
    cg_buffer_append(input, packet->payload + known, packet->bytes - known);
    job->has_input_ended |= packet->type == CG_PACKET_STDIN_END;
    return true;
}

void cg_job_control(const struct cg_guest *guest, struct cg_job *job, const struct cg_request *request) {
    struct winsize size = size_of(request);

    if (request->rows && job->is_terminal)
        ioctl(job->fds[1], TIOCSWINSZ, &size);
    if (request->signal && job->child.fd >= 0 && !cg_equal(request->call, job->signaller)) {
        cg_copy(job->signaller, sizeof job->signaller, request->call);
        kill(-job->child.pid, (int)request->signal);
    }
    if (request->kills)
        stop(guest, job);
}

void cg_job_forget(struct cg_job *job) {
    job->is_forgotten = true;
    if (job->is_tool)
        stop_tool(job);
    for (int stream = job->has_ended ? 0 : 1; stream <= 2; stream++)
        cg_buffer_clear(&job->streams[stream]);
}

void cg_job_release(struct cg_job *job) {
    if (!job->note || !job->has_ended) {
        cg_job_forget(job);
        return;
    }
    for (int stream = 0; stream <= 2; stream++)
        cg_buffer_clear(&job->streams[stream]);
}

bool cg_job_is_unused(const struct cg_job *job) {
    return job->is_forgotten && job->has_ended && job->channels == 0 && job->fds[1] < 0 && job->fds[2] < 0;
}
