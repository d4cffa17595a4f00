#include "commands/sandbox_list.h"

#include <stdlib.h>
#include <string.h>

#include "api/cocoonpool.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/cluster.h"

static int compare_metas(const struct cc_object_meta *a, const struct cc_object_meta *b) {
    int order = strcmp(a->namespace, b->namespace);

    return order ? order : strcmp(a->name, b->name);
}

static int compare_sandboxes(const void *a, const void *b) {
    return compare_metas(kc_sandbox_meta(a), kc_sandbox_meta(b));
}

/* Maps the UID of each object to its index. New reference. */
static json_t *index_by_uid(const struct cc_object_list *list) {
    json_t *index = json_object();

    for (size_t i = 0; i < list->count; i++)
        cc_json_set_int(index, list->items[i]->meta.uid, (int64_t)i);
    return index;
}

/* A claimed set whose claim is not listed stands for itself. */
static bool is_own_sandbox(const struct cc_object *set, const json_t *claims_by_uid) {
    const struct cc_owner_reference *owner = cc_object_controller(&set->meta);

    return !owner ||
           (!cc_text_equal(owner->kind, cc_cocoonpool_resource.kind) && !json_object_get(claims_by_uid, owner->uid));
}

/* sets: those that are selected. all_sets: those among which the claims' sets are. */
static size_t join(const struct cc_object_list *claims, const struct cc_object_list *sets,
                   const struct cc_object_list *all_sets, struct kc_sandbox *ret) {
    json_t *claims_by_uid cc_cleanup(cc_json_decref_p) = index_by_uid(claims);
    json_t *sets_by_uid cc_cleanup(cc_json_decref_p) = index_by_uid(all_sets);
    size_t count = 0;

    for (size_t i = 0; i < claims->count; i++) {
        const struct cc_cocoonclaim *claim = cc_cocoonclaim_of(claims->items[i]);
        int64_t at = cc_json_int(sets_by_uid, claim->status.set_uid, -1);

        ret[count++] = (struct kc_sandbox){claim, at < 0 ? NULL : cc_cocoonset_of(all_sets->items[at])};
    }
    for (size_t i = 0; i < sets->count; i++)
        if (is_own_sandbox(sets->items[i], claims_by_uid))
            ret[count++] = (struct kc_sandbox){.set = cc_cocoonset_of(sets->items[i])};
    qsort(ret, count, sizeof *ret, compare_sandboxes);
    return count;
}

int kc_sandbox_list_read(struct kc_app *app, struct kc_sandbox_list *ret, struct cc_err *err) {
    const char *selector = app->arguments.selector;
    int rc = kc_list_if_allowed(app, &cc_cocoonclaim_resource, selector, &ret->claims, err);

    if (rc == 0 || rc == CC_NOT_FOUND) /* the cluster has no CRD for claims */
        rc = kc_list(app, &cc_cocoonset_resource, selector, &ret->sets, err);
    if (rc == 0 && selector && ret->claims.count > 0)
        rc = kc_list(app, &cc_cocoonset_resource, CC_KEY_CLAIM_UID, &ret->claimed_sets, err);
    if (rc != 0)
        return rc;
    ret->items = CC_ARENA_ARRAY(&app->arena, struct kc_sandbox, ret->claims.count + ret->sets.count + 1);
    ret->count = join(&ret->claims, &ret->sets, selector ? &ret->claimed_sets : &ret->sets, ret->items);
    return 0;
}

void kc_sandbox_list_done(struct kc_sandbox_list *list) {
    cc_object_list_done(&list->claims);
    cc_object_list_done(&list->sets);
    cc_object_list_done(&list->claimed_sets);
}
