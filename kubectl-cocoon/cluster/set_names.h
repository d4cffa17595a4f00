/* Lets the name of a CocoonClaim stand for that of its set. */
#ifndef KC_CLUSTER_SET_NAMES_H
#define KC_CLUSTER_SET_NAMES_H

#include "cluster/context.h"

/* Replaces app->arguments.names[index] by the name of the claim's set, unless a set has that name. Then its type is
 * KC_NAME_OF_SET. A name that is neither, or that the user may not read, stays for the command to report, perhaps with
 * app->hint. INVALID: the claim has no set yet. NOT_FOUND: only for a name of the type KC_NAME_OF_CLAIM. */
CC_YIELDS CC_MUST_USE int kc_resolve_set_name(struct kc_app *app, int index, struct cc_err *err);
/* The same for each name that the command takes as that of a set. fork resolves its own. */
CC_YIELDS CC_MUST_USE int kc_resolve_set_names(struct kc_app *app, struct cc_err *err);
/* For a name that is no pod's: sets app->hint if a set or a claim has it. */
CC_YIELDS void kc_hint_at_set(struct kc_app *app, const char *name);

#endif
