/* `kubectl cocoon doctor`: runs the checks and prints their report.
 *
 * The checks need these rights:
 * - crds: get customresourcedefinitions.
 * - operator: get leases and deployments. Without list on nodes and pods, the pods' placement is skipped.
 * - nodes and cli: list nodes. Without list on deployments and daemonsets, the workloads are skipped.
 * - kubelet: get nodes/proxy. Without list on certificatesigningrequests, requests are skipped.
 * - network: list nodes, cocoonsets and daemonsets, or it is skipped.
 * - drain: list nodes, pods, cocoonsets and resourcequotas in all namespaces, or it is skipped.
 * - sandbox: rights to sets and logs in the namespace cocoon-test.
 * - upgrade: list nodes, cocoonsets and cocoonpools, and get the daemons' workloads and the Secret
 *   cocoon-host-network.
 * - keys: list secrets and configmaps in the keys' namespace, and cocoonsets and cocoonsnapshots in all. */
#ifndef KC_DOCTOR_DOCTOR_H
#define KC_DOCTOR_DOCTOR_H

#include "cluster/context.h"

#define KC_DOCTOR_NAMESPACE "cocoon-system"

CC_YIELDS CC_MUST_USE int kc_doctor(struct kc_app *app, struct cc_err *err); /* UNAVAILABLE: a check failed */

#endif
