/* `kubectl cocoon list`: joins claims with their sets. */
#include "commands/commands.h"

#include <stdlib.h>
#include <string.h>

#include "aio/fiber.h"
#include "api/cocoonpool.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/cluster.h"
#include "view/output.h"
#include "view/sandboxes.h"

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

static void print(struct kc_app *app, const struct kc_sandbox *sandboxes, size_t count) {
    if (kc_output_is_document(app->arguments.output)) {
        json_t *document cc_cleanup(cc_json_decref_p) = kc_sandboxes_json(sandboxes, count);

        kc_print_document(app->out, app->arguments.output, document);
    } else if (count == 0) {
        fprintf(app->progress, *app->namespace ? "No sandboxes found in %s namespace.\n" : "No sandboxes found.%s\n",
                app->namespace);
    } else if (app->arguments.output == KC_OUTPUT_NAME) {
        for (size_t i = 0; i < count; i++)
            fprintf(app->out, "%s/%s\n", sandboxes[i].claim ? KC_CLAIM_TYPE : KC_SET_TYPE,
                    kc_sandbox_meta(&sandboxes[i])->name);
    } else {
        kc_sandboxes_print(sandboxes, count, &app->arguments, cc_now_wall(), app->out);
    }
}

int kc_list_sandboxes(struct kc_app *app, struct cc_err *err) {
    struct cc_object_list claims cc_cleanup(cc_object_list_done) = {0};
    struct cc_object_list sets cc_cleanup(cc_object_list_done) = {0};
    struct cc_object_list all_sets cc_cleanup(cc_object_list_done) = {0};
    const char *selector = app->arguments.selector;
    int rc = kc_list_if_allowed(app, &cc_cocoonclaim_resource, selector, &claims, err);

    if (rc == 0 || rc == CC_NOT_FOUND) /* the cluster has no CRD for claims */
        rc = kc_list(app, &cc_cocoonset_resource, selector, &sets, err);
    if (rc == 0 && selector && claims.count > 0)
        rc = kc_list(app, &cc_cocoonset_resource, CC_KEY_CLAIM_UID, &all_sets, err);
    if (rc != 0)
        return rc;
    struct kc_sandbox *sandboxes = CC_ARENA_ARRAY(&app->arena, struct kc_sandbox, claims.count + sets.count + 1);

    print(app, sandboxes, join(&claims, &sets, selector ? &all_sets : &sets, sandboxes));
    return 0;
}
