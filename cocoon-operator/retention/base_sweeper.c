/* The operator lists a VM's tags two to four minutes after the deletion of its set, its pod or one of its
 * CocoonSnapshots, and those of all VMs once after it has become the leader. It deletes this cluster's bases whose set
 * or template is gone, in up to five attempts. A late base stays in the registry if its host is lost, the operator
 * restarts in that time too, and no pod has waited for the write. A pod does not wait if it is deleted by force or
 * before its set, or if its own deletion has caused the write. */
#include "retention/base_sweeper.h"

#include <string.h>

#include "api/cocoonset.h"
#include "api/cocoonsnapshot.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/discarded.h"
#include "meta/keys.h"
#include "meta/records.h"
#include "meta/vm_name.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "oci/late_write.h"
#include "oci/pages.h"
#include "oci/reference.h"
#include "retention/tag_reports.h"
#include "store/collect.h"
#include "store/copies.h"

#define ATTEMPTS_MAX 5

static void add(struct op_base_sweeper *sweeper, const char *repository, int64_t attempts) {
    if (cc_repository_is_valid(repository))
        cc_json_set_int(sweeper->pending, repository, attempts);
    if (json_object_size(sweeper->pending) > OP_BASE_SWEEPS_MAX)
        json_object_del(sweeper->pending, json_object_iter_key(json_object_iter(sweeper->pending)));
}

static void add_pod(struct op_base_sweeper *sweeper, const struct cc_object *owner, const char *pod_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    add(sweeper, cc_vm_name(owner->meta.namespace, pod_name, &arena), 0);
}

static void add_set(struct op_base_sweeper *sweeper, const struct cc_object *set) {
    const struct cc_cocoonset_status *status = &cc_cocoonset_of(set)->status;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist names = {0};

    op_managed_slots(cc_cocoonset_of(set), &arena, &names);
    for (size_t i = 0; i < names.count; i++)
        add_pod(sweeper, set, names.items[i]);
    for (size_t i = 0; i < status->guest_count; i++)
        add_pod(sweeper, set, status->guests[i].pod_name);
    for (size_t i = 0; i < status->loss_count; i++)
        add_pod(sweeper, set, status->losses[i].pod_name);
    names = (struct cc_strlist){0};
    cc_delete_names_parse(cc_strmap_text(&set->meta.annotations, CC_KEY_DELETE_VM_NAMES), &arena, &names);
    for (size_t i = 0; i < names.count; i++)
        if (cc_is_vm_name_of_set(set->meta.namespace, set->meta.name, names.items[i]))
            add(sweeper, names.items[i], 0);
}

CC_NO_YIELD static void on_set(void *ctx, const struct cc_object *before, const struct cc_object *after,
                               bool initial CC_UNUSED) {
    if (!after)
        add_set(ctx, before);
}

CC_NO_YIELD static void on_snapshot(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                    bool initial CC_UNUSED) {
    for (size_t i = 0; !after && i < cc_cocoonsnapshot_of(before)->status.member_count; i++)
        add_pod(ctx, before, cc_cocoonsnapshot_of(before)->status.members[i].pod_name);
}

CC_NO_YIELD static void on_pod(void *ctx, const struct cc_object *before, const struct cc_object *after,
                               bool initial CC_UNUSED) {
    if (before && (!after || !cc_text_equal(before->meta.uid, after->meta.uid)) &&
        cc_pod_is_managed(cc_pod_of(before)) && !cc_flag_is_set(&before->meta.annotations, CC_KEY_KEEP_SNAPSHOT))
        add_pod(ctx, before, before->meta.name);
}

void op_base_sweeper_watch(struct op_base_sweeper *sweeper) {
    if (!sweeper->registry || cc_text_is_empty(sweeper->cluster_id))
        return;
    sweeper->pending = json_object();
    cc_cache_add_handler(sweeper->sets, on_set, sweeper);
    cc_cache_add_handler(sweeper->snapshots, on_snapshot, sweeper);
    cc_cache_add_handler(sweeper->pods, on_pod, sweeper);
}

/* The manifest names the owner, so it does not matter who had the repository swept. */
CC_YIELDS static int delete_if_ownerless(const struct op_base_sweeper *sweeper, const char *repository, const char *tag,
                                         struct cc_err *err) {
    struct op_collection of = {sweeper->registry, .vm_name = repository};
    struct cc_base_tag base cc_cleanup(cc_base_tag_done) = {0};
    bool has_owner = true;
    int rc = cc_base_tag_read(of.registry, repository, tag, &base, err);

    if (rc != 0 || base.kind != CC_BASE_TAG_BASE)
        return rc;
    cc_snapshot_owner_parse(&base.manifest->annotations, &of.user);
    if (!cc_text_equal(of.user.cluster, sweeper->cluster_id))
        return 0;
    if (cc_text_starts_with(tag, CC_TAG_BASE_OF)) {
        rc = cc_registry_has_tag(of.registry, repository, tag + strlen(CC_TAG_BASE_OF), &has_owner, err);
    } else if (!cc_text_is_empty(of.user.namespace) && !cc_text_is_empty(of.user.set)) {
        const struct cc_object *set = cc_cache_get(sweeper->sets, of.user.namespace, of.user.set);
        has_owner = set != NULL;
        cc_object_unref(set);
    }
    return rc != 0 || has_owner ? rc : op_collect_base(&of, tag, err);
}

/* The name of a discarded guest's CocoonSnapshot ends with its tag. */
static bool is_claimed(const struct op_base_sweeper *sweeper, const char *namespace, const char *tag) {
    struct cc_object_list all cc_cleanup(cc_object_list_done) = {0};

    cc_cache_list(sweeper->snapshots, &all);
    for (size_t i = 0; i < all.count; i++)
        if (cc_text_equal(all.items[i]->meta.namespace, namespace) && cc_text_ends_with(all.items[i]->meta.name, tag))
            return true;
    return false;
}

/* A copy has the annotation of its source, which names another tag. */
CC_YIELDS static int adopt_if_unclaimed(const struct op_base_sweeper *sweeper, const char *repository, const char *tag,
                                        struct cc_arena *arena, struct cc_err *err) {
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    int rc = op_stored_read(sweeper->registry, repository, tag, &stored, err);
    const struct cc_kube_ref ref = {&cc_cocoonset_resource,
                                    op_stored_annotation(&stored, CC_ANNOTATION_OWNER_NAMESPACE),
                                    op_stored_annotation(&stored, CC_ANNOTATION_OWNER_SET), NULL};

    if (!stored.manifest || is_claimed(sweeper, ref.namespace, tag))
        return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
    const struct cc_object *set = cc_cache_get(sweeper->sets, ref.namespace, ref.name);
    json_t *report cc_cleanup(cc_json_decref_p) =
        set ? op_tag_report(cc_cocoonset_of(set), repository, tag, &stored) : NULL;

    cc_object_unref(set);
    if (cc_text_ends_with(op_stored_annotation(&stored, CC_ANNOTATION_KEPT_FOR), tag))
        rc = op_retention_record(&sweeper->retention, sweeper->kube, sweeper->registry,
                                 cc_arena_printf(arena, "%s/%s", ref.namespace, ref.name), repository, tag,
                                 sweeper->discard_retention_s > 0 ? sweeper->discard_retention_s : 1, err);
    if (rc == 0 && report)
        rc = cc_kube_patch(sweeper->kube, &ref, CC_PATCH_MERGE, report, NULL, err);
    return op_is_refusal(rc, err) ? 0 : rc;
}

CC_YIELDS static int sweep(const struct op_base_sweeper *sweeper, const char *repository, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};
    int rc = sweeper->registry->ops->list_tags(sweeper->registry->ctx, repository, &arena, &tags, err);

    for (size_t i = 0; rc == 0 && i < tags.count; i++)
        if (cc_text_starts_with(tags.items[i], CC_TAG_BASE))
            rc = delete_if_ownerless(sweeper, repository, tags.items[i], err);
        else if (cc_text_starts_with(tags.items[i], CC_KIND_DISCARDED "-"))
            rc = adopt_if_unclaimed(sweeper, repository, tags.items[i], &arena, err);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

/* What is added from now on waits for the next batch, so that each repository gets the whole delay. */
CC_YIELDS static int sweep_batch(struct op_base_sweeper *sweeper, struct cc_err *err) {
    json_t *batch cc_cleanup(cc_json_decref_p) = sweeper->pending;
    const char *repository;
    json_t *attempts;

    sweeper->pending = json_object();
    int rc = cc_sleep_ms(CC_REGISTRY_CALL_MS + sweeper->late_write_ms, err);
    json_object_foreach (batch, repository, attempts) {
        struct cc_err failure = {0};
        if (cc_fiber_is_canceled() || sweep(sweeper, repository, &failure) == 0)
            continue;
        if (json_integer_value(attempts) + 1 < ATTEMPTS_MAX)
            add(sweeper, repository, json_integer_value(attempts) + 1);
        else
            cc_log_warn("cannot check for leftover bases", CC_KV("vm", repository), CC_KV("error", failure.msg));
    }
    return rc;
}

int op_base_sweeper_run(void *arg, struct cc_err *err) {
    struct op_base_sweeper *sweeper = arg;
    struct cc_object_list sets = {0};
    int rc = 0;

    if (!sweeper->pending)
        return 0;
    cc_cache_list(sweeper->sets, &sets);
    for (size_t i = 0; i < sets.count; i++)
        add_set(sweeper, sets.items[i]);
    cc_object_list_done(&sets);
    while (rc == 0)
        rc = sweep_batch(sweeper, err);
    return rc;
}

void op_base_sweeper_done(struct op_base_sweeper *sweeper) {
    json_decref(cc_take(sweeper->pending));
}
