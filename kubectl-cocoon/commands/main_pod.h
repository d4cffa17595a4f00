/* The pod of a set's main agent, for a session with its guest. */
#ifndef KC_COMMANDS_MAIN_POD_H
#define KC_COMMANDS_MAIN_POD_H

#include "aio/sync.h"
#include "cluster/context.h"

/* Wakes the set if it is suspended, and waits until that guest can run commands. Its program need not be ready. Prints
 * nothing if it runs already. NOT_FOUND; INVALID if it has expired, is being deleted or is held in hibernation; else
 * the errors of kc_wait. */
CC_YIELDS CC_MUST_USE int kc_main_pod_await(struct kc_app *app, const char *set_name, struct cc_err *err);
/* Only reads. NOT_FOUND; INVALID, with the remedy, if the set is suspended. */
CC_YIELDS CC_MUST_USE int kc_main_pod_check_awake(struct kc_app *app, const char *set_name, struct cc_err *err);
/* DENIED if the user may not forward ports of the pod. */
CC_YIELDS CC_MUST_USE int kc_main_pod_check_forward(struct kc_app *app, const char *pod, struct cc_err *err);

/* For a command that uses one sandbox many times. The strings are in app->arena. */
struct kc_main_pod {
    const char *set_name, *set_uid, *pod;
    struct cc_mutex waiting;
};
/* As kc_main_pod_await. */
CC_YIELDS CC_MUST_USE int kc_main_pod_await_first(struct kc_app *app, const char *set_name, struct kc_main_pod *ret,
                                                  struct cc_err *err);
/* Before each use; several fibers may call it. It wakes only an idle set, and gives INVALID for one that a user has
 * suspended. NOT_FOUND only if the set is gone, also if another has its name. */
CC_YIELDS CC_MUST_USE int kc_main_pod_await_again(struct kc_app *app, struct kc_main_pod *sandbox, struct cc_err *err);

#endif
