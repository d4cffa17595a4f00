#include "cocoonset/memory/early_expiry.h"

#include "api/cocoonpool.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/pass/snapshots.h"
#include "kube/cached_patch.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "pods/live.h"

static bool is_expiring(const struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot) {
    const struct cc_object_meta *meta = &snapshot->base.meta;

    return (op_snapshot_is_kind(snapshot, CC_KIND_DISCARDED) || op_snapshot_is_kind(snapshot, CC_KIND_REPLACED)) &&
           cc_text_equal(cc_strmap_text(&meta->annotations, CC_KEY_SET_UID), pass->set->base.meta.uid) &&
           snapshot->ttl_seconds >= 0 && !cc_object_is_deleting(meta);
}

static bool is_carried_out(const struct cc_restore_status *status) {
    return cc_text_equal(status->phase, CC_RESTORE_COMPLETED) || cc_text_equal(status->phase, CC_RESTORE_SKIPPED);
}

/* The spec decides, because a set that was just created or edited has no status for its request yet. */
static void add_needs(const struct cc_cocoonset *set, struct cc_arena *arena, struct cc_strlist *names) {
    const struct cc_restore_status *restored = &set->restore_status;

    if (!cc_text_is_empty(set->from_snapshot) && !is_carried_out(&set->origin_status))
        cc_strlist_add_unique(names, arena, set->from_snapshot);
    if (!cc_text_is_empty(set->restore.snapshot_name) &&
        !(is_carried_out(restored) && cc_text_equal(restored->request.snapshot_name, set->restore.snapshot_name) &&
          cc_text_equal(restored->request.request_id, set->restore.request_id)))
        cc_strlist_add_unique(names, arena, set->restore.snapshot_name);
}

/* The names of the snapshots from which a set or a pool of the namespace is going to start, in the arena. */
CC_YIELDS static int find_needed(struct op_pass *pass, struct cc_strlist *ret, struct cc_err *err) {
    struct cc_object_list pools cc_cleanup(cc_object_list_done) = {0};
    struct cc_object_list sets cc_cleanup(cc_object_list_done) = {0};
    struct cc_kube_selection selection = {.resource = &cc_cocoonpool_resource, .namespace = op_pass_namespace(pass)};
    int rc = op_list_live(pass->controller->options.kube, &selection, &pools, err);

    for (size_t i = 0; i < pools.count; i++)
        cc_strlist_add_unique(ret, &pass->arena, cc_cocoonpool_of(pools.items[i])->from_snapshot);
    cc_cache_list(pass->controller->options.sets, &sets);
    for (size_t i = 0; i < sets.count; i++)
        if (cc_text_equal(sets.items[i]->meta.namespace, selection.namespace) &&
            !cc_object_is_deleting(&sets.items[i]->meta))
            add_needs(cc_cocoonset_of(sets.items[i]), &pass->arena, ret);
    return rc;
}

/* Deletes those that is_due selects, in the version that was read: the user may be removing the time to live. */
CC_YIELDS static int expire(struct op_pass *pass, const struct cc_object_list *snapshots,
                            bool (*is_due)(const struct op_pass *, const struct cc_cocoonsnapshot *),
                            struct cc_err *err) {
    struct cc_strlist needed = {0};
    bool knows_needed = false;
    int rc = 0;

    for (size_t i = 0; i < snapshots->count && rc == 0; i++) {
        const struct cc_object_meta *meta = &snapshots->items[i]->meta;
        struct cc_kube_ref ref = op_pass_ref(pass, &cc_cocoonsnapshot_resource, meta->name);
        struct cc_kube_delete_options options = {meta->uid, -1, meta->resource_version};

        if (!is_due(pass, cc_cocoonsnapshot_of(snapshots->items[i])))
            continue;
        rc = knows_needed ? 0 : find_needed(pass, &needed, err);
        knows_needed = true;
        if (rc == 0 && !cc_strlist_has(&needed, meta->name))
            rc = cc_kube_delete(pass->controller->options.kube, &ref, &options, err);
        rc = rc == CC_NOT_FOUND ? 0 : rc;
    }
    return rc;
}

/* The API server is asked, because the set's finalizer goes next. */
int op_expire_with_set(struct op_pass *pass, struct cc_err *err) {
    struct cc_object_list snapshots cc_cleanup(cc_object_list_done) = {0};
    struct cc_kube_selection selection = {
        .resource = &cc_cocoonsnapshot_resource,
        .namespace = op_pass_namespace(pass),
        .label_selector = cc_arena_printf(&pass->arena, CC_KEY_SET_NAME "=%s", op_pass_set_name(pass))};

    op_snapshots_list(pass);
    if (!op_pass_registry(pass) || cc_should_snapshot(pass->set->snapshot_policy, CC_ROLE_IS_MAIN) ||
        (pass->snapshots.count == 0 && json_object_size(pass->memories.entries) == 0 &&
         pass->set->status.loss_count == 0))
        return 0;
    int rc = op_list_live(pass->controller->options.kube, &selection, &snapshots, err);

    if (rc == 0)
        rc = expire(pass, &snapshots, is_expiring, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "delete the discarded and replaced snapshots");
}

/* --- reboots ------------------------------------------------------------------------------------------------------ */

/* 0 unless it is an expiring snapshot of a completed reboot. */
static int64_t reboot_number(const struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot) {
    const char *text = cc_strmap_text(&snapshot->base.meta.annotations, CC_KEY_REBOOT_NUMBER);
    int64_t number = 0;

    return is_expiring(pass, snapshot) && cc_parse_int64(text, 1, INT64_MAX - 1, &number) ? number : 0;
}

static bool is_of_earlier_reboot(const struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot) {
    int64_t number = reboot_number(pass, snapshot);
    size_t later = 0;

    for (size_t i = 0; number > 0 && i < pass->snapshots.count; i++)
        later += reboot_number(pass, cc_cocoonsnapshot_of(pass->snapshots.items[i])) > number;
    return later >= OP_REBOOT_SNAPSHOTS_MAX;
}

/* Only a completed reboot's snapshot gets a number. After any other, it may have the only working guest. */
CC_YIELDS static int number_last_reboot(struct op_pass *pass, struct cc_err *err) {
    const struct cc_object_meta *meta = NULL;
    int64_t highest = 0;

    for (size_t i = 0; pass->reboot.stage == OP_REBOOT_COMPLETED && i < pass->snapshots.count; i++) {
        const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(pass->snapshots.items[i]);
        int64_t number = reboot_number(pass, snapshot);

        highest = number > highest ? number : highest;
        if (number == 0 && is_expiring(pass, snapshot) && op_snapshot_is_kind(snapshot, CC_KIND_DISCARDED) &&
            op_snapshot_has_copy(snapshot, pass->reboot.snapshot))
            meta = &snapshot->base.meta;
    }
    if (!meta)
        return 0;
    struct cc_kube_ref ref = op_pass_ref(pass, &cc_cocoonsnapshot_resource, meta->name);
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s, s:{s:s}}}", "metadata", "uid", meta->uid, "annotations", CC_KEY_REBOOT_NUMBER,
                  cc_arena_printf(&pass->arena, "%lld", (long long)highest + 1));
    int rc = cc_kube_patch_cached(pass->controller->options.kube, pass->controller->options.snapshots, &ref, patch,
                                  NULL, err);

    op_snapshots_list(pass);
    return rc;
}

void op_expire_earlier_reboots(struct op_pass *pass) {
    struct cc_err err = {0};
    int rc = number_last_reboot(pass, &err);

    if (rc == 0)
        rc = expire(pass, &pass->snapshots, is_of_earlier_reboot, &err);
    if (rc == 0 || rc == CC_CANCELED)
        return;
    cc_log_warn("snapshots of earlier reboots not deleted, it is retried", CC_KV("error", err.msg));
    op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
}
