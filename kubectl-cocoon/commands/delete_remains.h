/* What goes with a deleted sandbox and what is left, as clauses for the result of `delete`. They are in the app's
 * arena. `before` has the namespace's CocoonSnapshots from before the deletion. */
#ifndef KC_COMMANDS_DELETE_REMAINS_H
#define KC_COMMANDS_DELETE_REMAINS_H

#include "commands/delete_targets.h"
#include "kube/watch_cache.h"

bool kc_is_owned_by(const struct cc_object *object, const char *uid);
/* Names each snapshot and tag that may go, or is "". The operator spares one from which another set or a pool starts.
 */
const char *kc_remains_predict(struct kc_app *app, const struct kc_target *target, const struct cc_object_list *before);
/* For a target whose set is gone: what has become of its guest and its snapshots. */
CC_YIELDS const char *kc_remains_describe(struct kc_app *app, const struct kc_target *target,
                                          const struct cc_object_list *before);

#endif
