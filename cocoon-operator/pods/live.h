/* Before a snapshot goes its pod is read past the cache: decision 41 and the rule that no state is ever lost. */
#ifndef OP_PODS_LIVE_H
#define OP_PODS_LIVE_H

#include "api/pod.h"
#include "kube/watch_cache.h"

/* The VM runs, is not being hibernated and has not failed: it no longer needs its tag. Pure. */
bool op_pod_is_awake(const struct cc_pod *pod);
/* now: whatever has the pod's name, or NULL. */
bool op_pod_still_runs(const struct cc_pod *pod, const struct cc_pod *now);
/* The caller calls cc_object_list_done, also after an error. A malformed item is left out, but a pod may have a guest,
 * so it fails the list. */
CC_YIELDS CC_MUST_USE int op_list_live(const struct cc_kube *kube, const struct cc_kube_selection *selection,
                                       struct cc_object_list *ret, struct cc_err *err);
/* The object as the server has it now; *ret NULL when there is none, else a new reference. */
CC_YIELDS CC_MUST_USE int op_read_live(const struct cc_kube *kube, const struct cc_kube_ref *ref,
                                       const struct cc_object **ret, struct cc_err *err);
CC_YIELDS CC_MUST_USE int op_read_live_pod(const struct cc_kube *kube, const char *namespace, const char *name,
                                           const struct cc_pod **ret, struct cc_err *err);
/* *ret: the server has this very pod (by uid), and it is awake. */
CC_YIELDS CC_MUST_USE int op_confirm_awake(const struct cc_kube *kube, const struct cc_pod *pod, bool *ret,
                                           struct cc_err *err);

#endif
