/* The names of builds, which are labels of their CocoonSnapshots. Lists and objects are borrowed. */
#ifndef KC_CLUSTER_BUILDS_H
#define KC_CLUSTER_BUILDS_H

#include "cluster/context.h"
#include "kube/watch_cache.h"

#define KC_KEY_BUILD_NAME_PREFIX "name.build.cocoonstack.io/" /* the value is a number, and the highest one counts */

/* The build's name in a label's key, borrowed from it; NULL for another key. */
const char *kc_build_name_of_key(const char *key);
/* The snapshot to which the name leads, or NULL. */
const struct cc_object *kc_builds_current(const struct cc_object_list *snapshots, const char *name);
/* The snapshots with that name's label, as kc_list gives them. *ret is left alone if no build can have the name. */
CC_YIELDS CC_MUST_USE int kc_builds_list(struct kc_app *app, const char *name, struct cc_object_list *ret,
                                         struct cc_err *err);

#endif
