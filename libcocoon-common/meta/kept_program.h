/* The command and the probe with which a discarded guest ran. Its set may have been edited since, and a pod with
 * another command would replace the guest's program. Its CocoonSnapshot therefore has the pod's CC_KEY_COMMAND and
 * CC_KEY_READINESS_PROBE, which may be secret and so never reach the registry. Pure. */
#ifndef CC_META_KEPT_PROGRAM_H
#define CC_META_KEPT_PROGRAM_H

#include <jansson.h>

#include "api/pod.h"

/* Those annotations, as a new reference. An empty command says that the pod had none. */
json_t *cc_kept_program_record(const struct cc_pod *pod);
/* Puts them in place of those of spec.agent. Does nothing if the snapshot has no record, or `spec` no agent. */
void cc_kept_program_apply(const struct cc_object_meta *snapshot, json_t *spec);

#endif
