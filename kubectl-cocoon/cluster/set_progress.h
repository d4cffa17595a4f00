/* What --wait reads from a CocoonSet and its pods. All objects are borrowed. */
#ifndef KC_CLUSTER_SET_PROGRESS_H
#define KC_CLUSTER_SET_PROGRESS_H

#include "cluster/context.h"
#include "cluster/wait.h"
#include "kube/watch_cache.h"

/* One of these CocoonHibernations keeps the pod hibernated. */
bool kc_pod_is_held(const struct cc_object_list *hibernations, const char *pod);
/* *ret: a set that stays suspended is Suspended; in another, each pod is Ready or held. Errors are those of a list,
 * and INVALID if the set has the condition Failed. */
CC_YIELDS CC_MUST_USE int kc_set_has_settled(struct kc_app *app, const struct cc_cocoonset *set, bool *ret,
                                             struct cc_err *err);
/* Replaces the text by the set's phase and counters. is_seen: the operator has observed the awaited generation. */
void kc_progress_describe_set(struct kc_progress *progress, const struct cc_cocoonset *set, bool is_seen);
/* Appends the snapshot transfers of the set's pods; nothing before the wait is slow, or when they cannot be listed. */
CC_YIELDS void kc_progress_add_transfers(struct kc_app *app, const char *set_name, struct kc_progress *progress);

#endif
