/* The check before an upgrade, which the chart's hook and `kubectl cocoon doctor --upgrade` share. */
#ifndef CC_UPGRADE_CHECK_H
#define CC_UPGRADE_CHECK_H

#include "kube/client.h"

#define CC_UPGRADE_BYTES_MAX ((size_t)1024 * 1024) /* of the description, which a ConfigMap holds */

enum cc_upgrade_kind {
    CC_UPGRADE_TO_NEW_VALUES,
    /* To a revision that Helm has deployed. It may undo anything, but must not hide stored guests. */
    CC_UPGRADE_ROLLBACK,
};

/* Compares the cluster with `description`, the file upgrade.json of charts/cocoon/templates/crd-upgrade.yaml. It only
 * reads: the Nodes, and the operator, the agents and the Secret of the hosts' network by their names. It also reads
 * what upgrade/exemptions.h needs, unless the values state the exempt namespaces, and what upgrade/snapshots.h needs.
 * ret_refusals: as from cc_upgrade_decide, but one with "warning": true does not stop the upgrade; the caller releases
 * it. INVALID for another text. If a read fails, so does the check. */
CC_YIELDS CC_MUST_USE int cc_upgrade_check(const struct cc_kube *kube, const char *description,
                                           enum cc_upgrade_kind kind, json_t **ret_refusals, struct cc_err *err);

#endif
