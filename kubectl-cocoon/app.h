/* `kubectl cocoon`: what its commands share. */
#ifndef KC_APP_H
#define KC_APP_H

#include <stdio.h>

#include "api/cocoonset.h"
#include "arguments.h"
#include "base/arena.h"
#include "kube/client.h"
#include "oci/registry.h"

#define KC_EXIT_FAILED 1
#define KC_EXIT_USAGE 2
#define KC_EXIT_TIMEOUT 3
#define KC_CALL_MS 30000 /* of one read or write */
#define KC_SET_TYPE "cocoonset.cocoonset.cocoonstack.io"
#define KC_SNAPSHOT_TYPE "cocoonsnapshot.cocoonset.cocoonstack.io"

struct kc_app {
    struct cc_loop *loop;
    struct kc_arguments arguments;
    struct cc_kube kube;
    const char *namespace; /* of the flag or the context; "" = all */
    struct cc_arena arena;
    FILE *out, *progress; /* results; the progress of --wait */
    bool is_terminal;     /* of the progress */
    bool wait_timed_out;  /* --timeout has passed, as opposed to the limit of one request */
};

/* The program. */
int kc_main(int argc, char **argv);

/* Runs the command of the arguments. The error that it returns is not printed here. */
CC_YIELDS CC_MUST_USE int kc_run(struct kc_app *app, struct cc_err *err);
/* "Error from server (NotFound): cocoonsets... \"x\" not found", as kubectl says it. In the arena. */
const char *kc_error_text(const struct cc_err *err, struct cc_arena *arena);

/* The commands. */
CC_YIELDS CC_MUST_USE int kc_status(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_suspend(struct kc_app *app, struct cc_err *err); /* and wake */
CC_YIELDS CC_MUST_USE int kc_migrate(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_hibernate(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_take_snapshot(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_restore(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_fork(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_snapshots(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_doctor(struct kc_app *app, struct cc_err *err); /* UNAVAILABLE: a check failed */

/* Adds a row {pod, repository, tag, digest, image} for each snapshot of the set's VMs. */
CC_YIELDS CC_MUST_USE int kc_list_snapshots(struct kc_app *app, const struct cc_registry *registry,
                                            const struct cc_cocoonset *set, json_t *rows, struct cc_err *err);

#endif
