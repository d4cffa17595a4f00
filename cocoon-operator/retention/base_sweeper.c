/* The operator lists a VM's tags two to four minutes after the deletion of its set, its pod or one of its
 * CocoonSnapshots, and those of all VMs once after it has become the leader. It deletes this cluster's bases whose set
 * or template is gone. A failure that may pass is retried for ever, and any other five times.
 *
 * A deleted set's VMs are in a ConfigMap from before its finalizer goes until their sweep, so the next leader finds
 * them too. A late base can stay only if that ConfigMap is refused, the set has lost its finalizer otherwise, or the
 * base is that of a deleted template. Its host must then be lost, and the operator restart before the sweep. */
#include "retention/base_sweeper.h"

#include <string.h>

#include "api/cocoonset.h"
#include "api/cocoonsnapshot.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "guest/record.h"
#include "meta/discarded.h"
#include "meta/keys.h"
#include "meta/pod_origin.h"
#include "meta/records.h"
#include "meta/vm_name.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "oci/pages.h"
#include "oci/reference.h"
#include "retention/tag_reports.h"
#include "store/collect.h"
#include "store/copies.h"

#define ATTEMPTS_MAX 5
#define FAILURES_IN_A_ROW_MAX 10 /* that may pass; the rest of the batch then waits for the next */
#define RECORD_BYTES_MAX ((size_t)1024 * 1024)
#define KEY_SWEEP "cocoonset.cocoonstack.io/pending-sweep" /* the label of the records */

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

/* The repositories in which the set may have a base or a kept tag, as the keys of a new object. */
static json_t *repositories_of(const struct cc_object *set) {
    const struct cc_cocoonset_status *status = &cc_cocoonset_of(set)->status;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist pods = {0}, stashed = {0};
    struct op_record record cc_cleanup(op_record_done);
    json_t *repositories = json_object();

    op_record_parse(cc_strmap_get(&set->meta.annotations, CC_KEY_SNAPSHOTS), set->meta.name, &arena, &record);
    op_managed_slots(cc_cocoonset_of(set), &arena, &pods);
    op_record_add_former_slots(&record, &arena, &pods);
    for (size_t i = 0; i < status->guest_count; i++)
        cc_strlist_add(&pods, &arena, status->guests[i].pod_name);
    for (size_t i = 0; i < status->loss_count; i++)
        cc_strlist_add(&pods, &arena, status->losses[i].pod_name);
    for (size_t i = 0; i < pods.count; i++)
        cc_json_set_int(repositories, cc_vm_name(set->meta.namespace, pods.items[i], &arena), 0);
    cc_delete_names_parse(cc_strmap_text(&set->meta.annotations, CC_KEY_DELETE_VM_NAMES), &arena, &stashed);
    for (size_t i = 0; i < stashed.count; i++)
        if (cc_is_vm_name_of_set(set->meta.namespace, set->meta.name, stashed.items[i]))
            cc_json_set_int(repositories, stashed.items[i], 0);
    return repositories;
}

static void add_all(struct op_base_sweeper *sweeper, json_t *repositories) {
    const char *repository;
    json_t *unused;

    json_object_foreach (repositories, repository, unused)
        add(sweeper, repository, 0);
}

/* --- the records of deleted sets ---------------------------------------------------------------------------------- */

static const char *record_name(const struct cc_object *set, struct cc_arena *arena) {
    return cc_arena_printf(arena, "sweep-%s", set->meta.uid);
}

int op_base_sweep_record(const struct op_retention_policy *policy, const struct cc_kube *kube,
                         const struct cc_object *set, struct cc_err *err) {
    if (cc_text_is_empty(policy->namespace))
        return 0;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *repositories cc_cleanup(cc_json_decref_p) = repositories_of(set);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(repositories);
    const struct cc_kube_ref ref = {&op_retention_record_resource, policy->namespace, record_name(set, &arena), NULL};
    json_t *record cc_cleanup(cc_json_decref_p) = json_pack(
        "{s:s, s:s, s:{s:s, s:{s:s}}, s:{s:s, s:s}}", "apiVersion", "v1", "kind", "ConfigMap", "metadata", "name",
        ref.name, "labels", KEY_SWEEP, set->meta.namespace, "data", "set", set->meta.name, "repositories", text);
    int rc = cc_kube_create(kube, &ref, record, NULL, err);

    if (op_is_refusal(rc, err))
        cc_log_warn("the sweep for late bases is not recorded", CC_KV("error", err->msg));
    else if (rc != 0 && rc != CC_EXISTS)
        return cc_err_wrap(err, "record the sweep for late bases");
    return 0;
}

/* A standby notes none, because the leader deletes them, and it lists the rest when it takes over. */
static void add_record(struct op_base_sweeper *sweeper, const char *name, json_t *repositories) {
    add_all(sweeper, repositories);
    if (sweeper->records && !cc_text_is_empty(sweeper->retention.namespace) &&
        json_object_size(sweeper->records) < OP_BASE_SWEEPS_MAX)
        cc_json_set_new(sweeper->records, name, json_incref(repositories));
}

/* Its deletion was interrupted, and on_set follows when that ends. */
static bool has_set(const struct op_base_sweeper *sweeper, const json_t *record) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const json_t *metadata = cc_json_member(record, "metadata");
    const struct cc_object *set =
        cc_cache_get(sweeper->sets, cc_text_or(cc_json_text(cc_json_member(metadata, "labels"), KEY_SWEEP), ""),
                     cc_text_or(cc_json_text(cc_json_member(record, "data"), "set"), ""));
    bool is_same = set && cc_text_equal(record_name(set, &arena), cc_json_text(metadata, "name"));

    cc_object_unref(set);
    return is_same;
}

static int add_listed(void *sweeper, const json_t *item, struct cc_err *err CC_UNUSED) {
    const char *name = cc_json_text(cc_json_member(item, "metadata"), "name");
    const char *text = cc_text_or(cc_json_text(cc_json_member(item, "data"), "repositories"), "");
    json_t *repositories cc_cleanup(cc_json_decref_p) = NULL;

    if (name && !has_set(sweeper, item) &&
        cc_json_parse(text, strlen(text), RECORD_BYTES_MAX, &repositories, NULL) == 0)
        add_record(sweeper, name, repositories);
    return 0;
}

/* False: it is to be tried again. */
CC_YIELDS static bool load_records(struct op_base_sweeper *sweeper) {
    const struct cc_kube_selection selection = {.resource = &op_retention_record_resource,
                                                .namespace = sweeper->retention.namespace,
                                                .label_selector = KEY_SWEEP};
    struct cc_err failure = {0};
    int rc = cc_text_is_empty(selection.namespace)
                 ? 0
                 : cc_kube_list(sweeper->kube, &selection, add_listed, NULL, sweeper, NULL, &failure);

    return rc == 0 || op_is_refusal(rc, &failure);
}

static bool is_any_in(const json_t *unswept, json_t *repositories) {
    const char *repository;
    json_t *unused;

    json_object_foreach (repositories, repository, unused)
        if (json_object_get(unswept, repository))
            return true;
    return false;
}

/* A record stays only for a repository that its own batch has left, or a name that is reused would pile them up. */
CC_YIELDS static void end_records(struct op_base_sweeper *sweeper, json_t *records, const json_t *unswept) {
    const char *name;
    json_t *repositories;

    json_object_foreach (records, name, repositories) {
        const struct cc_kube_ref ref = {&op_retention_record_resource, sweeper->retention.namespace, name, NULL};
        struct cc_err failure = {0};
        int rc = cc_fiber_is_canceled() || is_any_in(unswept, repositories)
                     ? CC_UNAVAILABLE
                     : cc_kube_delete(sweeper->kube, &ref, &(struct cc_kube_delete_options){NULL, -1, NULL}, &failure);

        if (rc != 0 && !op_is_refusal(rc, &failure))
            cc_json_set_new(sweeper->records, name, json_incref(repositories));
    }
}

/* --- the sweep ---------------------------------------------------------------------------------------------------- */

CC_NO_YIELD static void on_set(void *ctx, const struct cc_object *before, const struct cc_object *after,
                               bool initial CC_UNUSED) {
    if (!before || (after && cc_text_equal(before->meta.uid, after->meta.uid)))
        return;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *repositories cc_cleanup(cc_json_decref_p) = repositories_of(before);

    add_record(ctx, record_name(before, &arena), repositories);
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

/* A later set of the same name that lacks the slot would never delete that base. */
static bool may_use(const struct cc_object *set, const char *repository, const struct cc_strmap *base) {
    const char *writer = cc_strmap_text(base, CC_ANNOTATION_SET_UID);

    if (!*writer || cc_text_equal(writer, set->meta.uid))
        return true;
    json_t *repositories cc_cleanup(cc_json_decref_p) = repositories_of(set);

    return json_object_get(repositories, repository) != NULL;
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
        has_owner = set && may_use(set, repository, &base.manifest->annotations);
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

/* Leaves in the batch what is to be tried again. What has failed goes last, so that it holds up nothing. */
CC_YIELDS static void sweep_all(const struct op_base_sweeper *sweeper, json_t *batch) {
    json_t *failed cc_cleanup(cc_json_decref_p) = json_object(), *attempts;
    const char *repository;
    int in_a_row = 0;
    void *next;

    json_object_foreach_safe (batch, next, repository, attempts) {
        struct cc_err failure = {0};
        int rc = sweep(sweeper, repository, &failure);
        int64_t counted = json_integer_value(attempts) + !cc_code_is_transient(failure.code);

        if (cc_fiber_is_canceled())
            return;
        in_a_row = cc_code_is_transient(rc) ? in_a_row + 1 : 0;
        if (rc != 0 && counted < ATTEMPTS_MAX)
            cc_json_set_int(failed, repository, counted);
        if (rc != 0 && (counted >= ATTEMPTS_MAX || in_a_row == FAILURES_IN_A_ROW_MAX))
            cc_log_warn("cannot check for leftover bases", CC_KV("vm", repository), CC_KV("error", failure.msg));
        json_object_del(batch, repository);
        if (in_a_row == FAILURES_IN_A_ROW_MAX)
            break;
    }
    json_object_foreach (failed, repository, attempts)
        cc_json_set_int(batch, repository, json_integer_value(attempts));
}

/* What is added from now on waits for the next batch, so that each repository gets the whole delay. */
CC_YIELDS static int sweep_batch(struct op_base_sweeper *sweeper, struct cc_err *err) {
    json_t *batch cc_cleanup(cc_json_decref_p) = sweeper->pending;
    json_t *records cc_cleanup(cc_json_decref_p) = sweeper->records;
    const char *repository;
    json_t *attempts;

    sweeper->pending = json_object();
    sweeper->records = json_object();
    int rc = cc_sleep_ms(CC_REGISTRY_CALL_MS + sweeper->late_write_ms, err);

    if (rc != 0)
        return rc;
    sweep_all(sweeper, batch);
    json_object_foreach (batch, repository, attempts)
        add(sweeper, repository, json_integer_value(attempts));
    end_records(sweeper, records, batch);
    return 0;
}

int op_base_sweeper_run(void *arg, struct cc_err *err) {
    struct op_base_sweeper *sweeper = arg;
    struct cc_object_list sets = {0};
    int rc = 0;

    if (!sweeper->pending)
        return 0;
    json_decref(sweeper->records);
    sweeper->records = json_object();
    cc_cache_list(sweeper->sets, &sets);
    for (size_t i = 0; i < sets.count; i++) {
        json_t *repositories cc_cleanup(cc_json_decref_p) = repositories_of(sets.items[i]);
        add_all(sweeper, repositories);
    }
    cc_object_list_done(&sets);
    for (bool has_records = false; rc == 0; rc = sweep_batch(sweeper, err))
        has_records = has_records || load_records(sweeper);
    return rc;
}

void op_base_sweeper_done(struct op_base_sweeper *sweeper) {
    json_decref(cc_take(sweeper->pending));
    json_decref(cc_take(sweeper->records));
}
