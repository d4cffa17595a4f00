/* Finds the drift (meta/drift.h) that a reboot cannot resolve, which is all drift but that of the sizes. Pure. */
#ifndef CC_META_SIZE_DRIFT_H
#define CC_META_SIZE_DRIFT_H

#include "meta/drift.h"

/* cc_pod_drift of a main agent, as if its CPUs, memory and storage agreed with the spec. */
enum cc_drift cc_main_drift_without_size(const struct cc_cocoonset *set, const struct cc_pod *pod,
                                         const char **ret_reason);

#endif
