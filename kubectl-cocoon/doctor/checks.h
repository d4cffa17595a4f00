/* The checks of `kubectl cocoon doctor`. */
#ifndef KC_DOCTOR_CHECKS_H
#define KC_DOCTOR_CHECKS_H

#include "doctor/report.h"
#include "oci/registry.h"

#define KC_DOCTOR_REPOSITORY "cocoon-doctor" /* below the registry's base; names of VMs begin with "vk-" */
#define KC_DOCTOR_SANDBOX_NAMESPACE "cocoon-test"
#define KC_DOCTOR_KUBELET_MS 10000

/* Each check reports through kc_doctor_add, also its errors. */
CC_YIELDS void kc_doctor_check_crds(struct kc_doctor *doctor);
CC_YIELDS void kc_doctor_check_operator(struct kc_doctor *doctor);
/* A part of the check `operator`. */
CC_YIELDS void kc_doctor_check_placement(struct kc_doctor *doctor);
/* The checks nodes, cli and kubelet, except those that are skipped. */
CC_YIELDS void kc_doctor_check_nodes(struct kc_doctor *doctor);
/* A part of the check `nodes`. */
CC_YIELDS void kc_doctor_check_refusals(struct kc_doctor *doctor);
/* A part of the check `kubelet`. */
CC_YIELDS void kc_doctor_check_certificates(struct kc_doctor *doctor);
CC_YIELDS void kc_doctor_check_registry(struct kc_doctor *doctor);
CC_YIELDS void kc_doctor_check_network(struct kc_doctor *doctor);
/* A part of the check `network`. */
CC_YIELDS void kc_doctor_check_allowances(struct kc_doctor *doctor);
/* Lists all pods of the cluster. */
CC_YIELDS void kc_doctor_check_drain(struct kc_doctor *doctor);
/* Creates a CocoonSet and deletes it. Each step may take --timeout. */
CC_YIELDS void kc_doctor_check_sandbox(struct kc_doctor *doctor);
CC_YIELDS void kc_doctor_check_keys(struct kc_doctor *doctor, const struct cc_registry *registry);
/* Returns an error only if the file of --upgrade is unreadable, above CC_YAML_BYTES_MAX, or no rendering of the chart.
 */
CC_YIELDS CC_MUST_USE int kc_doctor_check_upgrade(struct kc_doctor *doctor, struct cc_err *err);

extern const struct cc_kube_resource kc_deployment_resource, kc_daemon_set_resource;
/* That of the node agents, according to the operator's Deployment, or else the default. */
CC_YIELDS const char *kc_doctor_node_namespace(struct kc_doctor *doctor);
/* A variable of the operator's Deployment, or a flag if name is "--FLAG=", in the app's arena; NULL when it cannot be
 * read. */
CC_YIELDS const char *kc_doctor_operator_setting(struct kc_doctor *doctor, const char *name);
#define KC_GROWTH_SAMPLES_MAX 32 /* guests whose last copy is read */

/* What becomes of a manifest whose tag has been overwritten. */
enum kc_replaced {
    KC_REPLACED_UNKNOWN,
    KC_REPLACED_DELETED,
    KC_REPLACED_HIDDEN, /* it reads as absent at once, so only the registry can free it, as on Quay */
    KC_REPLACED_KEPT,   /* a DELETE leaves it */
};

/* Deletes such a manifest, as a node does after each copy. Errors give KC_REPLACED_UNKNOWN. */
CC_YIELDS enum kc_replaced kc_delete_replaced(const struct cc_registry *registry, const char *repository,
                                              const char *digest);
/* Adds a warning if copies are on and `replaced` is HIDDEN or KEPT. It then lists all pods of the cluster, and gives
 * the rate for an example guest if it may not, or no guest has a copy. base: for messages. */
CC_YIELDS void kc_doctor_check_growth(struct kc_doctor *doctor, const struct cc_registry *registry, const char *base,
                                      enum kc_replaced replaced);
/* Pushes, overwrites, reads and deletes one tag of KC_DOCTOR_REPOSITORY. base: for messages. The result is
 * KC_REPLACED_UNKNOWN after a failure. */
CC_YIELDS enum kc_replaced kc_doctor_probe_registry(struct kc_doctor *doctor, const struct cc_registry *registry,
                                                    const char *base);

#endif
