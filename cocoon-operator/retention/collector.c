#include "retention/collector.h"

#include "api/cocoonsnapshot.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/kept.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "retention/tag_reports.h"
#include "retention/uses.h"
#include "store/collect.h"
#include "store/copies.h"

#define SETS_FRESH_MS 5000

struct collection {
    const struct op_collector *collector;
    json_t *uses, *due; /* due: an array of records */
    struct cc_mono sets_listed;
};

/* A record of 0.8.0 names no readers. */
static bool is_due(const struct collection *collection, const json_t *item, const struct op_retention_record *record) {
    const char *readers = cc_text_or(cc_json_text(cc_json_member(item, "data"), "readers"), "*");
    int64_t seconds = collection->collector->policy.seconds;
    struct cc_kept kept = {.expiry = record->expires, .is_needed = op_uses_need(collection->uses, record, readers)};

    if (cc_wall_is_set(record->deleted) && seconds > 0)
        kept.expiry.ns = record->deleted.ns + (seconds * CC_NS_PER_S);
    return cc_kept_may_go(&kept, (struct cc_kept_event){.now = cc_now_wall()});
}

static int add_if_due(void *ctx, const json_t *item, struct cc_err *err CC_UNUSED) {
    struct collection *collection = ctx;
    struct op_retention_record record;

    if (!op_retention_record_read(item, &record))
        cc_log_warn("malformed record of a tag ignored", CC_KV("configmap", record.name));
    else if (is_due(collection, item, &record) && json_array_size(collection->due) < OP_COLLECT_TAGS_MAX)
        cc_json_append_new(collection->due, json_deep_copy(item));
    return 0;
}

CC_YIELDS static int list_due(struct collection *collection, struct cc_err *err) {
    struct cc_kube_selection records = {.resource = &op_retention_record_resource,
                                        .namespace = collection->collector->policy.namespace,
                                        .label_selector = OP_KEY_RETAINED};

    json_array_clear(collection->due);
    return cc_kube_list(collection->collector->kube, &records, add_if_due, NULL, collection, NULL, err);
}

CC_YIELDS static int list_sets(struct collection *collection, struct cc_err *err) {
    int rc = op_uses_add(collection->uses, collection->collector->kube, &cc_cocoonset_resource, err);
    collection->sets_listed = cc_now_mono();
    return rc;
}

/* The records are listed again, so that those in use do not fill every collection. */
CC_YIELDS static int narrow_to_unused(struct collection *collection, struct cc_err *err) {
    const struct op_collector *collector = collection->collector;
    int rc = op_uses_add(collection->uses, collector->kube, &cc_pod_resource, err);

    if (rc == 0)
        rc = op_uses_add(collection->uses, collector->kube, &cc_cocoonsnapshot_resource, err);
    if (rc == 0)
        rc = list_sets(collection, err);
    return rc != 0 ? rc : list_due(collection, err);
}

/* A tag with another digest was pushed since, and is not the record's to delete. */
CC_YIELDS static int expire(const struct op_collector *collector, const struct op_retention_record *record,
                            struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    bool is_hibernated = false, was_present = false;
    int rc = cc_wall_is_set(record->deleted)
                 ? cc_registry_has_tag(collector->registry, record->vm_name, CC_TAG_HIBERNATE, &is_hibernated, err)
                 : 0;

    if (rc != 0 || is_hibernated)
        return rc;
    rc = op_stored_read(collector->registry, record->vm_name, record->tag, &stored, err);
    if (rc == 0 && stored.manifest && cc_text_equal(stored.digest, record->digest))
        rc = op_collect_template(collector->registry, record->vm_name, record->tag, &was_present, NULL, err);
    else if (rc == 0 && !stored.manifest)
        rc = op_collect_base(&(struct op_collection){collector->registry, .vm_name = record->vm_name},
                             cc_arena_printf(&arena, CC_TAG_BASE_OF "%s", record->tag), err);
    if (rc == 0 && was_present)
        cc_log_info("expired tag deleted", CC_KV("vm", record->vm_name), CC_KV("tag", record->tag));
    /* A node may have added some after the set was gone. Their time starts now. */
    if (rc == 0 && cc_text_equal(record->tag, CC_TAG_LATEST))
        rc = op_retention_record_kept(&collector->policy, collector->kube, collector->registry, record->set,
                                      record->vm_name, err);
    if (rc == 0 && cc_wall_is_set(record->expires))
        rc = op_tag_report_remove(collector->kube, record, err);
    if (rc != 0)
        return rc;
    struct cc_kube_ref ref = {&op_retention_record_resource, collector->policy.namespace, record->name, NULL};
    rc = cc_kube_delete(collector->kube, &ref, &(struct cc_kube_delete_options){record->uid, -1, NULL}, err);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

CC_YIELDS static int expire_if_unused(struct collection *collection, const json_t *item, struct cc_err *err) {
    struct op_retention_record record;
    int rc = cc_mono_diff_ms(cc_now_mono(), collection->sets_listed) > SETS_FRESH_MS ? list_sets(collection, err) : 0;

    if (rc != 0 || !op_retention_record_read(item, &record) || !is_due(collection, item, &record))
        return rc;
    rc = expire(collection->collector, &record, err);
    if (rc == 0 || rc == CC_CANCELED)
        return rc;
    cc_log_warn("expired tag not deleted", CC_KV("vm", record.vm_name), CC_KV("tag", record.tag),
                CC_KV("error", err->msg));
    return 0;
}

int op_collect(const struct op_collector *collector, struct cc_err *err) {
    struct collection collection = {.collector = collector, .uses = json_object(), .due = json_array()};
    int rc = list_due(&collection, err);

    if (rc == 0 && json_array_size(collection.due) > 0)
        rc = narrow_to_unused(&collection, err);
    for (size_t i = 0; rc == 0 && i < json_array_size(collection.due); i++)
        rc = expire_if_unused(&collection, json_array_get(collection.due, i), err);
    json_decref(collection.uses);
    json_decref(collection.due);
    return rc;
}

int op_collector_run(const struct op_collector *collector, struct cc_err *err) {
    const int64_t retentions_s[] = {collector->policy.seconds, collector->discard_retention_s};
    int64_t interval_s = OP_COLLECT_INTERVAL_S;
    int rc = 0;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(retentions_s); i++)
        interval_s = retentions_s[i] > 0 && retentions_s[i] < interval_s ? retentions_s[i] : interval_s;
    while (rc == 0) {
        struct cc_err failure = {0};
        if (op_collect(collector, &failure) != 0 && failure.code != CC_CANCELED)
            cc_log_warn("cannot collect expired tags", CC_KV("error", failure.msg));
        rc = cc_sleep_ms(interval_s * 1000, err);
    }
    return rc;
}
