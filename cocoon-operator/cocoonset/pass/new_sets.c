#include "cocoonset/pass/new_sets.h"

#include "base/text.h"
#include "store/namespaces.h"

/* If a set has a status, its namespace was confirmed before that was written. */
static bool is_new(const struct cc_cocoonset *set) {
    return cc_text_is_empty(set->status.phase);
}

CC_NO_YIELD static const char *index_new_set(const struct cc_object *set, struct cc_arena *arena) {
    (void)arena;
    return is_new(cc_cocoonset_of(set)) ? set->meta.namespace : NULL;
}

void op_new_sets_add_index(struct op_cocoonset *controller) {
    controller->new_sets_by_namespace = cc_cache_add_index(controller->options.sets, index_new_set);
}

/* A set cannot outlive its namespace, so a confirmation holds for good, and for every set that existed before its
 * request was sent. A set that appears during the request may already be in the next namespace of that name. */
int op_new_sets_confirm_namespace(struct op_cocoonset *controller, const struct cc_cocoonset *set, struct cc_err *err) {
    const struct op_cocoonset_options *options = &controller->options;
    const struct op_set_notes *own = op_notes_find(&controller->notes, set);
    struct cc_object_list waiting cc_cleanup(cc_object_list_done) = {0};
    bool must_read = is_new(set) && !(own && own->is_namespace_confirmed);

    if (must_read && options->namespaces)
        cc_cache_by_index(options->sets, controller->new_sets_by_namespace, set->base.meta.namespace, &waiting);
    int rc = op_namespace_confirm(options->kube, options->namespaces, set->base.meta.namespace, must_read, err);

    for (size_t i = 0; i < waiting.count && rc == 0; i++) {
        struct op_set_notes *notes = op_notes_put(&controller->notes, cc_cocoonset_of(waiting.items[i]));

        if (notes)
            notes->is_namespace_confirmed = true;
    }
    return rc;
}
