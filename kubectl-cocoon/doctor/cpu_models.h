/* The advice of `kubectl cocoon doctor` for node pools with unlike CPUs. Nothing here yields. */
#ifndef KC_DOCTOR_CPU_MODELS_H
#define KC_DOCTOR_CPU_MODELS_H

#include "base/strmap.h"
#include "doctor/report.h"

/* nodes: the labels of each virtual Node. Adds at most one warning. */
void kc_doctor_check_cpu_models(struct kc_doctor *doctor, const struct cc_strmap *nodes, size_t count);

#endif
