/* The spec of a set that starts from a snapshot. Pure. */
#ifndef KC_COMMANDS_FORK_SPEC_H
#define KC_COMMANDS_FORK_SPEC_H

#include <jansson.h>

#include "api/cocoonsnapshot.h"

/* source_spec: that of the snapshot's set, with an object `agent`; borrowed. name: of the new set. node: for
 * spec.nodeName, or NULL. The result is a new reference. */
json_t *kc_fork_spec(const json_t *source_spec, const struct cc_cocoonsnapshot *snapshot, const char *name,
                     const char *node);

#endif
