/* Fits the spec of a fork to the command line, and to a snapshot of a single VM. Pure. */
#ifndef KC_COMMANDS_FORK_SPEC_H
#define KC_COMMANDS_FORK_SPEC_H

#include <jansson.h>

#include "api/cocoonsnapshot.h"

/* template_spec: that of cc_fork_template, with an object `agent`; borrowed. name: of the new set. node: for
 * spec.nodeName, or NULL. The result is a new reference. */
json_t *kc_fork_spec(const json_t *template_spec, const struct cc_cocoonsnapshot *snapshot, const char *name,
                     const char *node);

#endif
