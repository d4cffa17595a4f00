/* Evicts the guests of a host that is being drained. */
#ifndef OP_HOSTS_EVICT_H
#define OP_HOSTS_EVICT_H

#include "hosts/host.h"

#define OP_EVICT_RETRY_MS 5000

/* Sends one request to the Eviction API, for the pod with this UID. A pod that is gone is no error. The message is
 * logged after a success. */
CC_YIELDS CC_MUST_USE int op_evict_pod(const struct cc_kube *kube, const struct cc_pod *pod, const char *message,
                                       struct cc_err *err);
/* Evicts the pod with this UID as a kubelet does under pressure, whatever its PodDisruptionBudgets allow: it sets the
 * condition DisruptionTarget, which makes the node hibernate the guest, and then deletes the pod. Nothing resets that
 * condition, so the caller must repeat this while op_pod_is_half_evicted. A pod that is gone is no error. */
CC_YIELDS CC_MUST_USE int op_evict_pod_despite_budgets(const struct cc_kube *kube, const struct cc_pod *pod,
                                                       const char *message, struct cc_err *err);
/* The pod has the condition of op_evict_pod_despite_budgets, and has not been deleted. */
bool op_pod_is_half_evicted(const struct cc_pod *pod);
/* Uses the Eviction API, so that PodDisruptionBudgets and admission apply. A pod whose guest would be lost without its
 * owner's consent is not evicted. Each refusal is retried and reported as a Warning on the host; the result is 0 or
 * CANCELED. */
CC_YIELDS CC_MUST_USE int op_evict_guests(struct op_host *host, struct cc_err *err);

#endif
