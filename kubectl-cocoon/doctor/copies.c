#include "doctor/copies.h"

#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/last_copy.h"

struct kc_overdue_node {
    struct kc_overdue_node *next;
    const char *name, *example;
    int guests;
    bool has_failure; /* the example is then one */
};

void kc_overdue_copies_add(struct kc_doctor *doctor, struct kc_overdue_copies *copies, const json_t *pod) {
    struct cc_arena *arena = &doctor->app->arena;
    const json_t *metadata = cc_json_member(pod, "metadata"), *annotations = cc_json_member(metadata, "annotations");
    const char *cause = cc_json_text(annotations, CC_KEY_COPY_OVERDUE);
    const char *name = cc_text_or(cc_json_text(cc_json_member(pod, "spec"), "nodeName"), "");
    struct kc_overdue_node **link = &copies->nodes;

    if (cc_text_is_empty(cause) || cc_text_is_empty(cc_json_text(annotations, CC_KEY_VM_ID)))
        return;
    while (*link && !cc_text_equal((*link)->name, name))
        link = &(*link)->next;
    if (!*link) {
        *link = CC_ARENA_NEW(arena, struct kc_overdue_node);
        **link = (struct kc_overdue_node){.name = cc_arena_strdup(arena, name)};
    }
    struct kc_overdue_node *node = *link;
    bool is_failure = !cc_text_equal(cause, CC_COPY_CAUSE_BACKLOG);

    if (!node->example || (is_failure && !node->has_failure))
        node->example = cc_arena_printf(arena, "%s/%s: %s", cc_text_or(cc_json_text(metadata, "namespace"), ""),
                                        cc_text_or(cc_json_text(metadata, "name"), ""), cause);
    node->has_failure |= is_failure;
    node->guests++;
}

static const char *remedy_of(const struct kc_overdue_node *node) {
    if (node->has_failure)
        return "losing that host would lose all work since their last copy; check the registry and the host's "
               "free space, and see `kubectl cocoon status -A`";
    return "losing that host would lose all work since their last copy; none of these copies has failed, so wait, and "
           "run doctor again";
}

void kc_overdue_copies_report(struct kc_doctor *doctor, const struct kc_overdue_copies *copies) {
    for (const struct kc_overdue_node *node = copies->nodes; node; node = node->next)
        kc_doctor_add(doctor, KC_CHECK_NODES, KC_WARNING, remedy_of(node),
                      "%s has %d guest%s whose copy is overdue, such as %s", node->name, node->guests,
                      node->guests == 1 ? "" : "s", node->example);
}
