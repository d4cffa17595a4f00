/* A command in a guest whose streams the caller reads and writes in turn. Its exec runs on a fiber of its own. */
#ifndef KC_FILES_GUEST_PIPE_H
#define KC_FILES_GUEST_PIPE_H

#include "base/buf.h"
#include "cluster/context.h"

struct kc_pipe;

/* pod, argv, messages: borrowed until kc_pipe_free. Standard error is appended to `messages`, as far as it fits; that
 * may be NULL. */
struct kc_pipe *kc_pipe_new(struct kc_app *app, const char *pod, const char *const *argv, bool has_input,
                            struct cc_buf *messages);
/* Closes the stream if the command still runs. NULL is fine. */
CC_YIELDS void kc_pipe_free(struct kc_pipe *pipe);

/* These two fit cc_reader and cc_writer. The output ends, and a write fails with GONE, once the exec has ended for any
 * reason, which kc_pipe_wait tells. Other errors: CANCELED, TIMEOUT. A write may be queued. */
CC_YIELDS CC_MUST_USE int kc_pipe_read(void *pipe, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_pipe_write(void *pipe, const void *bytes, size_t count, struct cc_err *err);
/* Ends the input, discards the remaining output, and returns as kc_guest_exec does. */
CC_YIELDS CC_MUST_USE int kc_pipe_wait(struct kc_pipe *pipe, int *ret_exit_code, struct cc_err *err);

#endif
