/* The journal is `<COCOON_ROOT_DIR>/vk-cocoon.bases`, with at most 4,096 bases. About two minutes after the push, or
 * after a restart, the node reads the base's set or template once, and deletes the base if its owner is gone, replaced
 * or terminating. A failure is retried for a day. For 60 seconds after a write has timed out, or after a restart, the
 * node also keeps the pods of that set if it is being deleted. */
#include "provider/host/base_writes.h"

#include <string.h>

#include "api/cocoonset.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/snapshot_owner.h"
#include "meta/vm_name.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "oci/late_write.h"
#include "oci/reference.h"
#include "provider/state/tasks.h"

#define PASS_MS 15000
#define CHECK_NOW_MS 10000
#define WAIT_MS (CC_REGISTRY_CALL_MS + CC_LATE_WRITE_MS)
#define FAILURES_MAX 800 /* about a day, for a registry that deletes nothing */

/* Fields of a record that hold only within one process. */
#define OPEN "open" /* pushes that are under way */
#define DUE "due"   /* monotonic nanoseconds */
#define FAILURES "failures"
#define LATE "late" /* until when a write may arrive, in monotonic nanoseconds */

static const char *text_of(const json_t *record, const char *key) {
    return cc_text_or(cc_json_text(record, key), "");
}

static int64_t add_to(json_t *record, const char *key, int64_t amount) {
    int64_t sum = cc_json_int(record, key, 0) + amount;

    cc_json_set_int(record, key, sum);
    return sum;
}

static void postpone(json_t *record) {
    cc_json_set_int(record, DUE, cc_mono_add_ms(cc_now_mono(), WAIT_MS).ns);
}

static void expect_late_write(const struct vk_provider *provider, json_t *record) {
    cc_json_set_int(record, LATE, cc_mono_add_ms(cc_loop_now_mono(provider->loop), provider->options.late_write_ms).ns);
}

static bool is_due(const json_t *record) {
    return cc_json_int(record, OPEN, 0) == 0 && cc_json_int(record, DUE, 0) <= cc_now_mono().ns;
}

/* --- one check ---------------------------------------------------------------------------------------------------- */

/* NULL for the base of a set. */
static const char *template_of(const json_t *record) {
    const char *tag = text_of(record, "tag");

    return cc_text_starts_with(tag, CC_TAG_BASE_OF) ? tag + strlen(CC_TAG_BASE_OF) : NULL;
}

/* A later set of the same name may lack that slot, and would then never delete its base. */
CC_YIELDS static int find_set(const struct vk_provider *provider, const json_t *record, bool *ret, struct cc_err *err) {
    const struct cc_kube_ref ref = {&cc_cocoonset_resource, text_of(record, "namespace"), text_of(record, "set"), NULL};
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_get(provider->options.kube, &ref, &set, err);
    const json_t *metadata = cc_json_member(set, "metadata");

    *ret = rc == 0 && cc_text_equal(text_of(metadata, "uid"), text_of(record, "uid")) &&
           !cc_json_member(metadata, "deletionTimestamp");
    return rc == CC_NOT_FOUND ? 0 : rc;
}

/* What another node has written since is in that node's journal. */
static bool is_recorded_write(const struct vk_provider *provider, const json_t *record, const struct cc_strmap *found) {
    return cc_text_equal(cc_strmap_text(found, CC_ANNOTATION_FROM_NODE), provider->options.node_name) &&
           cc_text_equal(cc_strmap_text(found, CC_ANNOTATION_OWNER_CLUSTER), text_of(record, "cluster")) &&
           cc_text_equal(cc_strmap_text(found, CC_ANNOTATION_OWNER_NAMESPACE), text_of(record, "namespace"));
}

CC_YIELDS static int delete_if_ownerless(const struct vk_provider *provider, const json_t *live, struct cc_err *err) {
    json_t *record cc_cleanup(cc_json_decref_p) = json_deep_copy(live); /* a new push replaces its strings */
    const struct cc_registry *registry = vk_registry(provider);
    const char *repository = text_of(record, "repository"), *tag = text_of(record, "tag");
    const char *template = template_of(record);
    struct cc_base_tag base cc_cleanup(cc_base_tag_done) = {0};
    bool has_owner = true;
    int rc = template ? cc_registry_has_tag(registry, repository, template, &has_owner, err)
                      : find_set(provider, record, &has_owner, err);

    if (rc != 0 || has_owner)
        return rc;
    rc = cc_base_tag_read(registry, repository, tag, &base, err);
    if (rc != 0 || base.kind != CC_BASE_TAG_BASE ||
        (!template && !is_recorded_write(provider, record, &base.manifest->annotations)))
        return rc;
    return cc_registry_delete_tag(registry, repository, tag, err);
}

/* --- the tasks ---------------------------------------------------------------------------------------------------- */

CC_YIELDS static void conclude(struct vk_provider *provider, const char *key, json_t *record) {
    struct cc_err err = {0};
    int64_t due = cc_json_int(record, DUE, 0);
    int rc = delete_if_ownerless(provider, record, &err);

    if (rc == CC_CANCELED || !is_due(record) || cc_json_int(record, DUE, 0) != due)
        return;
    if (rc != 0)
        cc_log_warn("base may have outlived its owner", CC_KV("base", key), CC_KV("error", err.msg));
    if (rc != 0 && add_to(record, FAILURES, 1) < FAILURES_MAX) {
        postpone(record);
        return;
    }
    json_object_del(provider->base_writes, key);
    cc_event_set(&provider->base_writes_changed);
}

CC_YIELDS static void check_loop(void *argument) {
    struct vk_provider *provider = argument;

    while (cc_sleep_ms(PASS_MS, NULL) == 0) {
        json_t *records cc_cleanup(cc_json_decref_p) = json_copy(provider->base_writes);
        const char *key;
        json_t *record;

        json_object_foreach (records, key, record)
            if (is_due(record) && !cc_fiber_is_canceled())
                conclude(provider, key, record);
    }
}

/* Beside the upload that precedes the write, so that no hibernate waits for the disk. */
CC_YIELDS static void store_loop(void *argument) {
    struct vk_provider *provider = argument;
    const struct vk_journal *journal = &provider->options.base_journal;

    while (cc_event_wait(&provider->base_writes_changed, NULL) == 0) {
        struct cc_err err = {0};

        cc_event_clear(&provider->base_writes_changed);
        if (journal->store(journal->ctx, provider->base_writes, &err) != 0)
            cc_log_warn("journal of bases not written", CC_KV("error", err.msg));
    }
}

void vk_base_writes_load(struct vk_provider *provider) {
    const struct vk_journal *journal = &provider->options.base_journal;
    json_t *stored cc_cleanup(cc_json_decref_p) = journal->load ? journal->load(journal->ctx) : NULL;
    const char *key;
    json_t *record;

    provider->base_writes = json_object();
    json_object_foreach (stored, key, record) {
        if (!cc_repository_is_valid(text_of(record, "repository")) || !cc_tag_is_valid(text_of(record, "tag")))
            continue;
        json_object_del(record, OPEN);
        json_object_del(record, FAILURES);
        postpone(record);
        expect_late_write(provider, record);
        cc_json_set_new(provider->base_writes, key, json_incref(record));
    }
}

void vk_base_writes_start(struct vk_provider *provider) {
    if (!vk_registry(provider))
        return;
    vk_task_start(provider, "base checks", check_loop, provider, NULL);
    if (provider->options.base_journal.store)
        vk_task_start(provider, "base journal", store_loop, provider, NULL);
}

/* --- pushes ------------------------------------------------------------------------------------------------------- */

json_t *vk_base_write_begin(struct vk_provider *provider, const struct cc_pod *pod, const struct vk_base *base) {
    char *key cc_cleanup(cc_free_p) = cc_xasprintf("%s:%s", base->repository, base->tag);
    const struct cc_owner_reference *set = cc_object_controller(&pod->base.meta);
    json_t *known = json_object_get(provider->base_writes, key);
    json_t *record = known ? json_incref(known) : json_object();

    cc_json_set_text(record, "repository", base->repository);
    cc_json_set_text(record, "tag", base->tag);
    cc_json_set_text(record, "cluster", cc_pod_annotation(pod, CC_KEY_CLUSTER));
    cc_json_set_text(record, "namespace", pod->base.meta.namespace);
    cc_json_set_text(record, "set", cc_owner_set(&pod->base.meta));
    cc_json_set_text(record, "uid", set ? cc_text_or(set->uid, "") : "");
    add_to(record, OPEN, 1);
    if (!known && json_object_size(provider->base_writes) < VK_BASE_WRITES_MAX)
        cc_json_set_new(provider->base_writes, key, json_incref(record));
    cc_event_set(&provider->base_writes_changed);
    return record;
}

void vk_base_write_end(struct vk_provider *provider, json_t *take_record, const struct vk_base *base, bool checks_now) {
    json_t *record cc_cleanup(cc_json_decref_p) = take_record;
    CC_SHIELD_MS(CHECK_NOW_MS);

    add_to(record, OPEN, -1);
    postpone(record);
    if (base->may_arrive_late)
        expect_late_write(provider, record);
    if (checks_now)
        cc_ignore(delete_if_ownerless(provider, record, &(struct cc_err){0}), "it is repeated when the record is due");
}

bool vk_base_writes_may_arrive(const struct vk_provider *provider, const struct cc_pod *pod) {
    const struct cc_owner_reference *set = cc_object_controller(&pod->base.meta);
    const char *key;
    json_t *record;

    json_object_foreach (provider->base_writes, key, record)
        if (set && cc_json_int(record, LATE, 0) > cc_now_mono().ns && !template_of(record) &&
            cc_text_equal(text_of(record, "uid"), set->uid))
            return true;
    return false;
}
