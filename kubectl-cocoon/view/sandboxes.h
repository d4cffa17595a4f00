/* `kubectl cocoon list`: one row for each sandbox. Pure. */
#ifndef KC_VIEW_SANDBOXES_H
#define KC_VIEW_SANDBOXES_H

#include <stdio.h>

#include "api/cocoonclaim.h"
#include "args/arguments.h"

/* Annotation of a set: the sandbox that it was copied from, or snapshot/NAME. Any user can write it. */
#define KC_KEY_SOURCE "client.cocoonstack.io/source"

/* A claim with its set, or a set alone. Both are borrowed, and one may be NULL. */
struct kc_sandbox {
    const struct cc_cocoonclaim *claim;
    const struct cc_cocoonset *set;
};
/* Of the claim, if there is one. */
const struct cc_object_meta *kc_sandbox_meta(const struct kc_sandbox *sandbox);
/* {"sandboxes": [{"namespace", "name", "kind", "state", ...}]}, with the fields of status.summary. New reference. */
json_t *kc_sandboxes_json(const struct kc_sandbox *sandboxes, size_t count);
/* As -A, -o wide and --no-headers say. */
void kc_sandboxes_print(const struct kc_sandbox *sandboxes, size_t count, const struct kc_arguments *arguments,
                        struct cc_wall now, FILE *out);

#endif
