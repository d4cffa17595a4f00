/* `kubectl cocoon status`: sets, their VMs, and what each one waits for. Pure. */
#ifndef KC_VIEW_TREE_H
#define KC_VIEW_TREE_H

#include <jansson.h>
#include <stdio.h>

#include "api/cocoonhibernation.h"
#include "api/cocoonset.h"
#include "api/pod.h"
#include "base/arena.h"
#include "base/time.h"

/* What was read; the objects are borrowed. */
struct kc_view {
    const struct cc_object *const *sets, *const *pods, *const *hibernations;
    size_t set_count, pod_count, hibernation_count;
    struct cc_wall now;
    bool with_namespace; /* "namespace/name" */
};

/* One line of the tree. Texts are "" when there is nothing to say. */
struct kc_line {
    const char *name, *role; /* role: "set", "main", "sub-agent", "toolbox" */
    const char *state, *ready, *vm, *vm_id, *address, *node, *age;
    const char *waits_for;
    const char *times; /* "idle for 12m, claim c", or a pod's "copied 5m ago". Not in JSON, which a watch compares */
    bool is_last;      /* pod of its set */
    const struct cc_object *object; /* NULL: a pod that is not there */
};
struct kc_lines {
    struct kc_line *items;
    size_t count;
};

/* Sets by namespace and name, below each its pods: main, sub-agents by slot, toolboxes by name; those that the spec
 * asks for but do not exist too. Texts in the arena. */
void kc_tree_build(const struct kc_view *view, struct cc_arena *arena, struct kc_lines *ret);

#define KC_TABLE_COLUMNS 9
/* The form of a table. Columns only widen from one print to the next, so that the rows of a watch line up. */
struct kc_table {
    bool wide; /* with IP and VM ID */
    bool no_headers;
    size_t widths[KC_TABLE_COLUMNS]; /* zero at first */
};
void kc_tree_print(const struct kc_lines *lines, struct kc_table *table, FILE *out);
/* {"sets": [{"name", "namespace", "phase", ..., "pods": [...]}]}. New reference. */
json_t *kc_tree_json(const struct kc_lines *lines);

/* The message of the condition that says what the set waits for or why it is stuck; "" when no condition of this
 * generation says more than the phase. Borrowed from the set. */
const char *kc_set_explanation(const struct cc_cocoonset *set);

/* By spec.suspend, idleness or expiry; not for the moment that a restore takes. */
bool kc_set_stays_suspended(const struct cc_cocoonset *set);

/* As kubectl shows ages: 45s, 5m30s, 3h5m, 12d. In the arena. */
const char *kc_age(struct cc_wall since, struct cc_wall now, struct cc_arena *arena);

#endif
