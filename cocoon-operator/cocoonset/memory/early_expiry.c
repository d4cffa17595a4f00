#include "cocoonset/memory/early_expiry.h"

#include "api/cocoonpool.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/memory/garbage.h"
#include "cocoonset/pass/snapshots.h"
#include "kube/cached_patch.h"
#include "meta/kept.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "pods/live.h"
#include "retention/tag_reports.h"
#include "retention/uses.h"
#include "store/copies.h"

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

/* The snapshots from which a set or a pool of the namespace is going to start. In the arena. */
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

/* 0 unless it is this set's snapshot of a completed reboot, and is going to expire. */
static int64_t reboot_number(const struct op_pass *pass, const struct cc_object *snapshot) {
    const struct cc_kept kept = cc_kept_of_snapshot(cc_cocoonsnapshot_of(snapshot));
    int64_t number = 0;

    if (cc_text_equal(kept.owner, pass->set->base.meta.uid) && !kept.is_for_good &&
        !cc_object_is_deleting(&snapshot->meta))
        cc_ignore(cc_parse_int64(cc_strmap_text(&snapshot->meta.annotations, CC_KEY_REBOOT_NUMBER), 1, INT64_MAX - 1,
                                 &number),
                  "it stays 0");
    return number;
}

/* A reboot can have two snapshots, which share its number. */
static size_t count_later_reboots(const struct op_pass *pass, const struct cc_object_list *snapshots, int64_t number) {
    for (size_t count = 0;; count++) {
        int64_t next = INT64_MAX;

        for (size_t i = 0; number > 0 && i < snapshots->count; i++) {
            int64_t other = reboot_number(pass, snapshots->items[i]);

            next = other > number && other < next ? other : next;
        }
        if (next == INT64_MAX)
            return count;
        number = next;
    }
}

/* Each is deleted in the version that was read: the user may be removing the time to live. */
CC_YIELDS static int expire(struct op_pass *pass, const struct cc_object_list *snapshots, enum cc_set_event event,
                            struct cc_err *err) {
    const struct cc_kept_event of_set = {.set_uid = pass->set->base.meta.uid, .set = event};
    int rc = 0;

    for (size_t i = 0; i < snapshots->count && rc == 0; i++) {
        const struct cc_object_meta *meta = &snapshots->items[i]->meta;
        struct cc_kept kept = cc_kept_of_snapshot(cc_cocoonsnapshot_of(snapshots->items[i]));
        struct cc_strlist needed = {0};

        kept.later_reboots = count_later_reboots(pass, snapshots, reboot_number(pass, snapshots->items[i]));
        if (cc_object_is_deleting(meta) || !cc_kept_may_go(&kept, of_set))
            continue; /* what is needed is looked up only if it matters */
        rc = find_needed(pass, &needed, err);
        kept.is_needed = cc_strlist_has(&needed, meta->name);
        if (rc == 0 && cc_kept_may_go(&kept, of_set))
            rc = op_snapshots_delete_at(pass, meta, meta->resource_version, err);
    }
    return rc;
}

/* The API server is asked, because the set's finalizer goes next. */
int op_expire_with_set(struct op_pass *pass, struct cc_err *err) {
    struct cc_object_list snapshots cc_cleanup(cc_object_list_done) = {0};

    op_snapshots_list(pass);
    if (!op_pass_registry(pass) || cc_should_snapshot(pass->set->snapshot_policy, CC_ROLE_IS_MAIN) ||
        (pass->snapshots.count == 0 && json_object_size(pass->memories.entries) == 0 &&
         pass->set->status.loss_count == 0))
        return 0;
    int rc = op_snapshots_list_live(pass, "", &snapshots, err);

    if (rc == 0)
        rc = expire(pass, &snapshots, CC_SET_DELETED_UNSAVED, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "delete the discarded and replaced snapshots");
}

CC_YIELDS static int expire_tag(struct op_pass *pass, struct op_collection *of, const char *tag, struct cc_err *err) {
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    const struct cc_kept_event deletion = {.set_uid = pass->set->base.meta.uid, .set = CC_SET_DELETED_UNSAVED};
    int rc = op_stored_read(of->registry, of->vm_name, tag, &stored, err);

    if (rc != 0 || !stored.manifest)
        return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
    const struct cc_kept kept = {op_discarded_owner(&stored, tag), CC_KIND_DISCARDED,
                                 .is_needed =
                                     op_is_image_of_a_set(pass->controller->options.sets, of->vm_name, tag, &stored)};

    return cc_kept_may_go(&kept, deletion) ? op_collect_own_tag(of, tag, err) : 0;
}

int op_expire_tags_with_set(struct op_pass *pass, const char *vm_name, struct cc_err *err) {
    struct op_collection of = op_garbage_of(pass, vm_name);
    struct cc_strlist tags = {0};
    int rc = of.registry->ops->list_tags(of.registry->ctx, vm_name, &pass->arena, &tags, err);

    if (rc != 0)
        return rc == CC_CANCELED || cc_code_is_transient(rc) ? rc : 0;
    for (size_t i = 0; i < tags.count && rc == 0; i++)
        if (cc_text_starts_with(tags.items[i], CC_KIND_DISCARDED "-"))
            rc = expire_tag(pass, &of, tags.items[i], err);
    return rc;
}

static bool is_of_last_reboot(const struct op_pass *pass, const struct cc_object *object) {
    const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(object);

    return op_snapshot_is_kind(snapshot, CC_KIND_DISCARDED) && cc_cocoonsnapshot_is_ready(snapshot) &&
           (op_snapshot_has_copy(snapshot, pass->reboot.snapshot) ||
            cc_text_equal(object->meta.name, pass->reboot.undo));
}

/* Only a completed reboot's snapshots get a number. After any other, they may have the only working guest. */
CC_YIELDS static int number_last_reboot(struct op_pass *pass, struct cc_err *err) {
    int64_t highest = 0;
    bool has_written = false;
    int rc = 0;

    if (pass->reboot.stage != OP_REBOOT_COMPLETED)
        return 0;
    for (size_t i = 0; i < pass->snapshots.count; i++) {
        int64_t number = reboot_number(pass, pass->snapshots.items[i]);

        highest = number > highest && !is_of_last_reboot(pass, pass->snapshots.items[i]) ? number : highest;
    }
    for (size_t i = 0; rc == 0 && i < pass->snapshots.count; i++) {
        const struct cc_object_meta *meta = &pass->snapshots.items[i]->meta;

        if (cc_strmap_has(&meta->annotations, CC_KEY_REBOOT_NUMBER) ||
            !is_of_last_reboot(pass, pass->snapshots.items[i]))
            continue;
        struct cc_kube_ref ref = op_pass_ref(pass, &cc_cocoonsnapshot_resource, meta->name);
        json_t *patch cc_cleanup(cc_json_decref_p) =
            json_pack("{s:{s:s, s:{s:s}}}", "metadata", "uid", meta->uid, "annotations", CC_KEY_REBOOT_NUMBER,
                      cc_arena_printf(&pass->arena, "%lld", (long long)highest + 1));

        rc = cc_kube_patch_cached(pass->controller->options.kube, pass->controller->options.snapshots, &ref, patch,
                                  NULL, err);
        has_written = true;
    }
    if (has_written)
        op_snapshots_list(pass);
    return rc;
}

void op_expire_earlier_reboots(struct op_pass *pass) {
    struct cc_err err = {0};
    int rc = number_last_reboot(pass, &err);

    if (rc == 0)
        rc = expire(pass, &pass->snapshots, CC_SET_REBOOTED, &err);
    if (rc == 0 || rc == CC_CANCELED)
        return;
    cc_log_warn("snapshots of earlier reboots not deleted, it is retried", CC_KV("error", err.msg));
    op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
}
