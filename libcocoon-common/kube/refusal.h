/* An API server that has just started responds to every request with 403 until it has loaded the roles. This tells that
 * apart from a missing right, by listing pods, which the roles of both daemons allow. */
#ifndef CC_KUBE_REFUSAL_H
#define CC_KUBE_REFUSAL_H

#include "kube/client.h"

/* Retries until the fiber is cancelled or its deadline passes. */
CC_YIELDS CC_MUST_USE int cc_kube_await_roles(const struct cc_kube *kube, struct cc_err *err);

#endif
