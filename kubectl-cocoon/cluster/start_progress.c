#include "cluster/start_progress.h"

#include "aio/fiber.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/cluster.h"
#include "cluster/restore_progress.h"
#include "cluster/set_progress.h"
#include "meta/credentials.h"
#include "meta/egress.h"
#include "meta/vm_name.h"
#include "meta/state_loss.h"
#include "view/output.h"

#define CHECK_WAIT_MS 5000 /* for the operator's checks of all new sets */
#define CHECK_POLL_MS 100

/* For a set that runs. */
static int check_credentials(const struct cc_cocoonset *set, struct kc_progress *progress, struct cc_err *err) {
    const struct cc_condition *ready =
        cc_condition_find(set->status.conditions, set->status.condition_count, CC_SET_CONDITION_CREDENTIALS);
    const char *name = set->base.meta.name;

    if (!ready)
        return cc_err_set(err, CC_UNSUPPORTED,
                          "CocoonSet %s runs, but its credentials are not confirmed; run `kubectl cocoon doctor`",
                          name);
    if (cc_credentials_lasting_error(ready->reason) != CC_OK)
        return cc_err_set(err, CC_INVALID, "CocoonSet %s runs without its credentials: %s", name, ready->message);
    progress->is_done = cc_text_equal(ready->status, "True") || cc_cocoonset_is_suspended(set);
    snprintf(progress->text, sizeof progress->text, "%s: %s", name, ready->message);
    return 0;
}

/* A node boots a VM that has stopped from its disk, also one that is not ready yet. */
static int check_not_booted(const struct cc_cocoonset *set, struct cc_err *err) {
    for (size_t i = 0; i < set->status.loss_count; i++)
        if (cc_text_equal(set->status.losses[i].cause, CC_LOSS_VM_STOPPED))
            return cc_err_set(err, CC_INVALID,
                              "CocoonSet %s has lost its source's memory: %s; delete it and fork again",
                              set->base.meta.name, set->status.losses[i].message);
    return 0;
}

int kc_fork_probe(void *ctx, struct kc_progress *ret, struct cc_err *err) {
    struct kc_change *change = (struct kc_change *)ctx;
    const char *snapshot = cc_json_text(cc_json_member(change->object, "spec"), "fromSnapshot");
    const struct cc_cocoonset *set = NULL;
    int rc = kc_get_set(change->app, change->name, &set, err);

    if (rc != 0)
        return rc;
    const struct cc_restore_status *status = &set->origin_status;
    if (cc_text_equal(set->from_snapshot, snapshot))
        rc = kc_restore_progress(change, set, cc_text_equal(status->request.snapshot_name, snapshot) ? status : NULL,
                                 "The set starts once that is fixed; to give up, delete it", ret, err);
    else
        rc = cc_err_set(err, CC_INVALID, "stopped waiting: another client changed spec.fromSnapshot of CocoonSet %s",
                        change->name);
    if (rc == 0)
        rc = check_not_booted(set, err);
    if (rc == 0 && ret->is_done && cc_egress_has_credentials(set->egress))
        rc = check_credentials(set, ret, err);
    cc_object_unref(&set->base);
    return rc;
}

/* The operator would try again, but a new guest has nothing to lose, and the cause is usually in the command line. */
static int check_not_failed(const struct cc_cocoonset *set, struct cc_err *err) {
    const struct cc_cocoonset_status *status = &set->status;
    const struct cc_condition *stalled = cc_condition_find(status->conditions, status->condition_count, "Stalled");
    const struct cc_condition *waiting = cc_condition_find(status->conditions, status->condition_count, "Reconciling");
    const char *name = set->base.meta.name;

    if (cc_object_is_deleting(&set->base.meta))
        return cc_err_set(err, CC_INVALID, "stopped waiting: CocoonSet %s is being deleted", name);
    if (stalled && cc_text_equal(stalled->status, "True"))
        return cc_err_set(err, CC_INVALID, "CocoonSet %s cannot start: %s", name, stalled->message);
    if (waiting && cc_text_equal(waiting->reason, "PodFailed"))
        return cc_err_set(err, CC_INVALID, "CocoonSet %s cannot start: %s", name, waiting->message);
    return 0;
}

int kc_boot_probe(void *ctx, struct kc_progress *ret, struct cc_err *err) {
    struct kc_change *change = (struct kc_change *)ctx;
    const struct cc_cocoonset *set = NULL;

    int rc = kc_get_set(change->app, change->name, &set, err);

    if (rc != 0)
        return rc;
    bool is_seen = set->status.observed_generation >= change->generation;

    kc_progress_describe_set(ret, set, is_seen);
    ret->is_done = false;
    rc = check_not_failed(set, err);
    if (rc == 0 && is_seen)
        rc = kc_set_has_settled(change->app, set, &ret->is_done, err);
    if (rc == 0 && ret->is_done && cc_egress_has_credentials(set->egress))
        rc = check_credentials(set, ret, err);
    else if (rc == 0 && !ret->is_done)
        kc_progress_add_transfers(change->app, change->name, ret);
    cc_object_unref(&set->base);
    return rc;
}

/* "" = none. In the arena. */
CC_YIELDS static const char *await_warning(struct kc_app *app, const char *name, struct cc_mono until) {
    struct cc_kube_ref ref = kc_ref(app, &cc_cocoonset_resource, name);

    do {
        json_t *set cc_cleanup(cc_json_decref_p) = NULL;

        if (cc_kube_get(&app->kube, &ref, &set, &(struct cc_err){0}) != 0)
            break;
        if (cc_json_path(set, "status", "fork", NULL))
            return cc_json_text_dup(cc_json_path(set, "status", "fork", NULL), "warning", &app->arena);
    } while (cc_mono_is_before(cc_now_mono(), until) && cc_sleep_ms(CHECK_POLL_MS, NULL) == 0);
    return cc_arena_printf(&app->arena,
                           "the operator has not yet confirmed that CocoonSet %s has the NetworkPolicies of its "
                           "source; see its status.fork later",
                           name);
}

void kc_fork_print_warnings(struct kc_app *app, const json_t *names) {
    struct cc_mono until = cc_mono_add_ms(cc_now_mono(), CHECK_WAIT_MS);

    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *warning = await_warning(app, json_string_value(json_array_get(names, i)), until);

        if (!*warning)
            continue;
        fputs("Warning: ", app->progress);
        kc_print_inline(app->progress, warning);
        fputc('\n', app->progress);
    }
}
