/* A part of the check `nodes`: the guests whose periodic copy is overdue. Their nodes decide that, so doctor compares
 * no clocks. Nothing here yields. */
#ifndef KC_DOCTOR_COPIES_H
#define KC_DOCTOR_COPIES_H

#include "doctor/report.h"

/* Zeroed before the first pod. */
struct kc_overdue_copies {
    struct kc_overdue_node *nodes; /* in the app's arena */
};
/* Call it once for each pod that is bound to a virtual Node. */
void kc_overdue_copies_add(struct kc_doctor *doctor, struct kc_overdue_copies *copies, const json_t *pod);
/* Adds a warning for each Node that has such guests. */
void kc_overdue_copies_report(struct kc_doctor *doctor, const struct kc_overdue_copies *copies);

#endif
