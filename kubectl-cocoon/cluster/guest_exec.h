/* Runs a command in a pod's guest, on an exec stream of the API server. */
#ifndef KC_CLUSTER_GUEST_EXEC_H
#define KC_CLUSTER_GUEST_EXEC_H

#include <stdint.h>

#include "aio/io.h"
#include "cluster/context.h"

#define KC_COMMAND_BYTES_MAX ((size_t)240 * 1024) /* of the command line in a URL's encoding */

struct kc_input {
    /* Writes the command's whole standard input to the sink, which waits while the guest does not read. The input ends
     * when this returns 0. It must return the sink's error. */
    CC_YIELDS int (*produce)(void *ctx, const struct cc_writer *sink, struct cc_err *err);
    void *ctx;
};

struct kc_terminal_size {
    uint16_t columns, rows;
};
struct kc_terminal_sizes {
    /* Returns the present size at the first call, and then waits for each change. */
    CC_YIELDS int (*next)(void *ctx, struct kc_terminal_size *ret, struct cc_err *err);
    void *ctx;
};

struct kc_guest_command {
    const char *pod;         /* in app->namespace */
    const char *const *argv; /* ends with NULL */
    struct kc_input input;   /* produce NULL = no standard input */
    /* write NULL = discarded. While a writer waits, nothing more is read from the guest. */
    struct cc_writer output, error;
    struct kc_terminal_sizes terminal; /* next NULL = no terminal; with one, `output` gets both streams */
};

/* Returns 0 only if the guest has reported the command's exit code, and the writers have taken all its output. An exit
 * code other than 0 is not an error. The writers run on the caller's fiber. The producer runs on a fiber of its own,
 * which has ended when this returns: if the command exits first, it is cancelled, and that is no error.
 *
 * An error of the producer or of a writer is returned as it is. It closes the stream without
 * ending the input, but some guests cannot tell these apart. Other errors: DENIED, NOT_FOUND, LIMIT (the command line)
 * and UNAVAILABLE when nothing has run; OUTCOME_UNKNOWN when the stream ended without an exit code; PROTOCOL; CANCELED
 * and TIMEOUT (the scope's). The request is bounded by KC_CALL_MS, and the command only by the caller's scope. */
CC_YIELDS CC_MUST_USE int kc_guest_exec(struct kc_app *app, const struct kc_guest_command *command, int *ret_exit_code,
                                        struct cc_err *err);

#endif
