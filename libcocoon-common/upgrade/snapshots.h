/* The part of the check before an upgrade that keeps a new registry.url from hiding stored guests. */
#ifndef CC_UPGRADE_SNAPSHOTS_H
#define CC_UPGRADE_SNAPSHOTS_H

#include "kube/client.h"

#define CC_UPGRADE_SNAPSHOTS_MS 150000 /* for all reads of the registry */

/* installed, wanted: values of OCI_REGISTRY; `installed` is "" if it is unknown. Reads nothing if both name the same
 * place. Otherwise appends a finding of upgrade/confirm.h if the wanted registry lacks something of upgrade/needs.h, or
 * if something is needed and that registry cannot be read. It uses the login and the CA of this process's environment,
 * and never asks the installed registry, which may be lost. Fails if a read of the cluster does. */
CC_YIELDS CC_MUST_USE int cc_upgrade_check_snapshots(const struct cc_kube *kube, const char *installed,
                                                     const char *wanted, json_t *findings, struct cc_err *err);

#endif
