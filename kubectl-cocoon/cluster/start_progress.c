#include "cluster/start_progress.h"

#include "base/text.h"
#include "cluster/cluster.h"
#include "cluster/set_progress.h"
#include "meta/credentials.h"
#include "meta/egress.h"
#include "meta/fork.h"
#include "view/output.h"

/* For a set that runs. */
static void await_credentials(const struct cc_cocoonset *set, struct kc_progress *progress) {
    const struct cc_condition *ready =
        cc_condition_find(set->status.conditions, set->status.condition_count, CC_SET_CONDITION_CREDENTIALS);

    progress->is_done = (ready && cc_text_equal(ready->status, "True")) || cc_cocoonset_is_suspended(set);
    snprintf(progress->text, sizeof progress->text, "%s: %s", set->base.meta.name,
             ready ? ready->message : "its credentials are not confirmed");
}

static void print_notes(struct kc_app *app, const struct cc_cocoonset *set) {
    const char *warning = cc_strmap_get(&set->base.meta.annotations, CC_KEY_COPY_WARNING);
    bool has_deadline = cc_wall_is_set(set->fork.deadline) && set->fork.deadline.ns <= set->expiry.time.ns;
    char end[CC_RFC3339_BYTES];

    if (warning) {
        fputs("Warning: ", app->progress);
        kc_print_inline(app->progress, warning);
        fputc('\n', app->progress);
    }
    if (app->arguments.command == KC_FORK && cc_wall_is_set(set->expiry.time))
        fprintf(app->progress, "CocoonSet %s will be %s at %s, when the time limit of its source ends\n",
                set->base.meta.name, has_deadline || set->expiry.deletes ? "deleted" : "suspended",
                cc_rfc3339_seconds(has_deadline ? set->fork.deadline : set->expiry.time, end));
}

int kc_start_probe(void *ctx, struct kc_progress *ret, struct cc_err *err) {
    struct kc_change *change = (struct kc_change *)ctx;
    const struct cc_cocoonset *set = NULL;
    int rc = kc_get_set(change->app, change->name, &set, err);

    if (rc != 0)
        return rc;
    const struct cc_restore_status *origin = &set->origin_status;
    bool is_seen = set->status.observed_generation >= set->base.meta.generation;

    kc_progress_describe_set(ret, set, is_seen);
    ret->is_done = false;
    if (cc_object_is_deleting(&set->base.meta))
        rc = cc_err_set(err, CC_INVALID, "stopped waiting: CocoonSet %s is being deleted", change->name);
    else if (is_seen && !set->has_spec && cc_text_is_empty(origin->phase))
        rc = cc_err_set(err, CC_INVALID, "CocoonSet %s cannot start: " KC_CANNOT_COPY, change->name);
    else if (cc_text_equal(origin->phase, CC_RESTORE_SKIPPED))
        rc = cc_err_set(err, CC_INVALID, "CocoonSet %s is no copy: %s", change->name, origin->message);
    else if (is_seen)
        rc = kc_set_has_settled(change->app, set, &ret->is_done, err);
    if (!cc_text_is_empty(set->from_snapshot) && !cc_text_equal(origin->phase, CC_RESTORE_COMPLETED))
        ret->is_done = false;
    if (rc == 0 && ret->is_done && cc_egress_has_credentials(set->egress))
        await_credentials(set, ret);
    else if (rc == 0 && !ret->is_done)
        kc_progress_add_transfers(change->app, change->name, ret);
    if (rc == 0 && ret->is_done)
        print_notes(change->app, set);
    cc_object_unref(&set->base);
    return rc;
}
