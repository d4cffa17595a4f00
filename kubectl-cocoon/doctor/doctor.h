/* `kubectl cocoon doctor`: runs the checks and prints their report. */
#ifndef KC_DOCTOR_DOCTOR_H
#define KC_DOCTOR_DOCTOR_H

#include "cluster/context.h"

#define KC_DOCTOR_NAMESPACE "cocoon-system"

CC_YIELDS CC_MUST_USE int kc_doctor(struct kc_app *app, struct cc_err *err); /* UNAVAILABLE: a check failed */

#endif
