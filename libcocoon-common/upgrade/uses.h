/* The images, networks and static addresses that the sets and pools of each namespace name. Tenants write these, so
 * only well-formed values are kept, and a limited number of them. */
#ifndef CC_UPGRADE_USES_H
#define CC_UPGRADE_USES_H

#include "kube/client.h"

#define CC_UPGRADE_USES_MAX 2048              /* of each kind */
#define CC_UPGRADE_USES_PER_NAMESPACE_MAX 128 /* of each kind, so that one tenant cannot hide the others' */
#define CC_UPGRADE_ITEMS_MAX 100              /* that one remedy adds */

enum cc_use_kind { CC_USE_IMAGE, CC_USE_NETWORK, CC_USE_ADDRESS, CC_USE_KIND_COUNT };

/* Zeroed storage is empty. */
struct cc_upgrade_uses {
    json_t *of[CC_USE_KIND_COUNT]; /* {NAMESPACE: {VALUE: true}}; NULL = none */
    size_t counts[CC_USE_KIND_COUNT];
    bool is_cut; /* a limit has left some out */
};
/* spec: of a set, or of a pool's template. Pure. */
void cc_upgrade_uses_add(struct cc_upgrade_uses *uses, const char *namespace, const json_t *spec);
/* Lists the sets and pools of all namespaces. Absent CRDs count as empty lists. */
CC_YIELDS CC_MUST_USE int cc_upgrade_uses_read(const struct cc_kube *kube, struct cc_upgrade_uses *uses,
                                               struct cc_err *err);
void cc_upgrade_uses_done(struct cc_upgrade_uses *uses);

#endif
