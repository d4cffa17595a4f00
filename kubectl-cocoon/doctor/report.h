/* The findings of `kubectl cocoon doctor`. Nothing here yields. */
#ifndef KC_DOCTOR_REPORT_H
#define KC_DOCTOR_REPORT_H

#include "cluster/context.h"

enum kc_verdict { KC_OK, KC_SKIPPED, KC_WARNING, KC_FAILED };

struct kc_doctor {
    struct kc_app *app;
    const char *namespace; /* of the operator */
    json_t *findings;      /* [{check, status, message, remedy}] */
};

/* Adds a finding. remedy: NULL unless the verdict is a warning or a failure. Strings are copied. */
void kc_doctor_add(struct kc_doctor *doctor, enum kc_check check, enum kc_verdict verdict, const char *remedy,
                   const char *format, ...) CC_PRINTF(5, 6);
/* Adds the failure of a check that could not read its objects. */
void kc_doctor_add_unreadable(struct kc_doctor *doctor, enum kc_check check, const struct cc_err *why);

int kc_doctor_count(const struct kc_doctor *doctor, enum kc_verdict verdict);
/* On app->out, in the order of the checks. */
void kc_doctor_print(const struct kc_doctor *doctor);

#endif
