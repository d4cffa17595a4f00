/* The part of the check `registry` that says how fast periodic copies fill a registry that does not free them. */
#ifndef KC_DOCTOR_GROWTH_H
#define KC_DOCTOR_GROWTH_H

#include "doctor/report.h"
#include "oci/registry.h"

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

#endif
