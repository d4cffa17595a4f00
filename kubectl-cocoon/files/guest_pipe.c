#include "files/guest_pipe.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "aio/sync.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "cluster/guest_exec.h"

/* A queue takes another write while it has less than this. */
#define QUEUE_BYTES ((size_t)256 << 10)

/* The writer fills one buffer while the reader empties the other. */
struct queue {
    struct cc_buf filling, draining;
    size_t drained;
    bool has_no_writer, has_no_reader;
    struct cc_event changed;
};

struct kc_pipe {
    struct kc_app *app;
    struct kc_guest_command command;
    struct cc_fiber *fiber;
    struct queue input, output;
    int rc, exit_code;
    struct cc_err err;
};

CC_YIELDS static int await_change(struct queue *queue, struct cc_err *err) {
    cc_event_clear(&queue->changed);
    return cc_event_wait(&queue->changed, err);
}

static void end_writing(struct queue *queue) {
    queue->has_no_writer = true;
    cc_event_set(&queue->changed);
}

static void end_reading(struct queue *queue) {
    queue->has_no_reader = true;
    cc_event_set(&queue->changed);
}

CC_YIELDS static int put(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct queue *queue = ctx;
    int rc = cc_yield_if_due(err);

    while (rc == 0 && queue->filling.len >= QUEUE_BYTES && !queue->has_no_reader)
        rc = await_change(queue, err);
    if (rc == 0 && !queue->has_no_reader) {
        cc_buf_append(&queue->filling, bytes, count);
        cc_event_set(&queue->changed);
    }
    return rc;
}

/* Leaves nothing to drain only at the end. */
CC_YIELDS static int refill(struct queue *queue, struct cc_err *err) {
    int rc = cc_yield_if_due(err);

    if (queue->drained < queue->draining.len)
        return rc;
    while (rc == 0 && queue->filling.len == 0 && !queue->has_no_writer)
        rc = await_change(queue, err);
    struct cc_buf empty = queue->draining;

    cc_buf_clear(&empty);
    queue->draining = queue->filling;
    queue->filling = empty;
    queue->drained = 0;
    cc_event_set(&queue->changed);
    return rc;
}

CC_YIELDS static int produce(void *ctx, const struct cc_writer *sink, struct cc_err *err) {
    struct queue *input = ctx;
    int rc;

    while ((rc = refill(input, err)) == 0 && input->draining.len > 0 &&
           (rc = sink->write(sink->ctx, input->draining.data, input->draining.len, err)) == 0)
        input->drained = input->draining.len;
    end_reading(input);
    return rc;
}

static int keep_message(void *messages, const void *bytes, size_t count, struct cc_err *err CC_UNUSED) {
    cc_buf_append(messages, bytes, count);
    return 0;
}

CC_YIELDS static void run(void *arg) {
    struct kc_pipe *pipe = arg;

    pipe->rc = kc_guest_exec(pipe->app, &pipe->command, &pipe->exit_code, &pipe->err);
    end_reading(&pipe->input);
    end_writing(&pipe->output);
}

struct kc_pipe *kc_pipe_new(struct kc_app *app, const char *pod, const char *const *argv, bool has_input,
                            struct cc_buf *messages) {
    struct kc_pipe *pipe = cc_xcalloc(1, sizeof *pipe);
    struct cc_buf *buffers[] = {&pipe->input.filling, &pipe->input.draining, &pipe->output.filling,
                                &pipe->output.draining};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(buffers); i++)
        cc_buf_init(buffers[i], SIZE_MAX / 2); /* put() bounds them */
    pipe->app = app;
    pipe->command = (struct kc_guest_command){.pod = pod,
                                              .argv = argv,
                                              .input = {has_input ? produce : nullptr, &pipe->input},
                                              .output = {put, &pipe->output},
                                              .error = {messages ? keep_message : nullptr, messages}};
    pipe->fiber = cc_fiber_start(app->loop, "guest command", run, pipe);
    cc_assert(pipe->fiber);
    return pipe;
}

void kc_pipe_free(struct kc_pipe *pipe) {
    if (!pipe)
        return;
    cc_fiber_join_p(&pipe->fiber);
    cc_buf_done(&pipe->input.filling);
    cc_buf_done(&pipe->input.draining);
    cc_buf_done(&pipe->output.filling);
    cc_buf_done(&pipe->output.draining);
    free(pipe);
}

int kc_pipe_read(void *pipe, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    struct queue *output = &((struct kc_pipe *)pipe)->output;
    int rc = refill(output, err);

    if (rc != 0)
        return rc;
    *ret_count = MIN(capacity, output->draining.len - output->drained);
    memcpy(bytes, output->draining.data + output->drained, *ret_count);
    output->drained += *ret_count;
    return 0;
}

int kc_pipe_write(void *pipe, const void *bytes, size_t count, struct cc_err *err) {
    struct queue *input = &((struct kc_pipe *)pipe)->input;
    int rc = put(input, bytes, count, err);

    return rc == 0 && input->has_no_reader ? cc_err_set(err, CC_GONE, "the guest has stopped reading") : rc;
}

int kc_pipe_wait(struct kc_pipe *pipe, int *ret_exit_code, struct cc_err *err) {
    int rc = 0;

    end_writing(&pipe->input);
    end_reading(&pipe->output);
    while (rc == 0 && !pipe->output.has_no_writer)
        rc = await_change(&pipe->output, err);
    if (rc != 0)
        return rc;
    if (pipe->rc == 0)
        *ret_exit_code = pipe->exit_code;
    else if (err)
        *err = pipe->err;
    return pipe->rc;
}
