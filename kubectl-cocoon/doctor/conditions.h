/* Reads one condition of many objects, for `kubectl cocoon doctor`. */
#ifndef KC_DOCTOR_CONDITIONS_H
#define KC_DOCTOR_CONDITIONS_H

#include "doctor/report.h"

/* Returns a new reference to an object that maps each "namespace/name", or name, to its condition, or to JSON null if
 * it has none. If the list fails, that is reported as a skipped part of the check. */
CC_YIELDS json_t *kc_doctor_list_conditions(struct kc_doctor *doctor, enum kc_check check,
                                            struct cc_kube_selection selection, const char *type);

#endif
