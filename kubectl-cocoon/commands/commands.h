/* The commands other than doctor. Each reads app->arguments, prints on app->out, and leaves its error to the caller. */
#ifndef KC_COMMANDS_COMMANDS_H
#define KC_COMMANDS_COMMANDS_H

#include "cluster/context.h"
#include "oci/registry.h"

CC_YIELDS CC_MUST_USE int kc_status(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_list_sandboxes(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_suspend(struct kc_app *app, struct cc_err *err); /* and wake */
CC_YIELDS CC_MUST_USE int kc_migrate(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_hibernate(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_take_snapshot(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_restore(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_reboot(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_fork(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_claim(struct kc_app *app, struct cc_err *err); /* sets app->exit_code */
CC_YIELDS CC_MUST_USE int kc_create(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_delete(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_copy(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_port_forward(struct kc_app *app, struct cc_err *err);
/* exec, shell and logs. Sets app->exit_code. */
CC_YIELDS CC_MUST_USE int kc_session(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_credential(struct kc_app *app, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_snapshots(struct kc_app *app, struct cc_err *err);

/* Adds a row {pod, repository, tag, digest, image} for each snapshot of the set's VMs. */
CC_YIELDS CC_MUST_USE int kc_list_snapshots(struct kc_app *app, const struct cc_registry *registry,
                                            const struct cc_cocoonset *set, json_t *rows, struct cc_err *err);

#endif
