/* What the commands of `kubectl cocoon` share. */
#ifndef KC_CLUSTER_CONTEXT_H
#define KC_CLUSTER_CONTEXT_H

#include <stdio.h>

#include "api/cocoonset.h"
#include "args/arguments.h"
#include "base/arena.h"
#include "base/time.h"
#include "kube/client.h"

#define KC_CALL_MS 30000 /* of one read or write */
#define KC_EXIT_SIGNAL_BASE 128
#define KC_SET_TYPE "cocoonset.cocoonset.cocoonstack.io"
#define KC_CLAIM_TYPE "cocoonclaim.cocoonset.cocoonstack.io"
#define KC_SNAPSHOT_TYPE "cocoonsnapshot.cocoonset.cocoonstack.io"

struct kc_app {
    struct cc_loop *loop;
    struct kc_arguments arguments;
    struct cc_kube kube;
    const char *namespace; /* of the flag or the context; "" = all */
    struct cc_arena arena;
    FILE *out, *progress;          /* results; the progress of --wait */
    const char *created_by;        /* user@host, for the sets and claims that are created; NULL = unknown */
    const char *hint;              /* printed after the command's error; NULL = none */
    bool is_terminal;              /* of the progress */
    bool wait_timed_out;           /* --timeout has passed, as opposed to the limit of one request */
    struct cc_mono downloading_at; /* when a wait last saw a download; see kc_wait */
    int exit_code;                 /* of the program; an error replaces it */
};

#endif
