#include "provider/host/pending_checks.h"

#include <string.h>

#include "api/node.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/deferred_check.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "provider/host/tag_writes.h"
#include "provider/state/entry.h"

#define PUBLISH_MS 10000
#define REPAIR_POLL_MS 100
#define PATCH_ATTEMPTS 5 /* others write the Node too */

/* --- the list ----------------------------------------------------------------------------------------------------- */

static json_t *encode(const struct vk_check_subject *of) {
    return json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s}", "snapshot", of->snapshot, "id", of->snapshot_id, "vm",
                     of->vm_name, "vmID", of->vm_id, "tag", of->tag, "namespace", of->namespace, "pod", of->pod_name,
                     "podUID", of->pod_uid);
}

static struct vk_check *add(struct vk_checks *checks, const json_t *record) {
    struct vk_check *check = CC_NEW(struct vk_check);
    struct cc_arena *arena = &check->arena;

    check->of.snapshot = cc_json_text_dup(record, "snapshot", arena);
    check->of.snapshot_id = cc_json_text_dup(record, "id", arena);
    check->of.vm_name = cc_json_text_dup(record, "vm", arena);
    check->of.vm_id = cc_json_text_dup(record, "vmID", arena);
    check->of.tag = cc_json_text_dup(record, "tag", arena);
    check->of.namespace = cc_json_text_dup(record, "namespace", arena);
    check->of.pod_name = cc_json_text_dup(record, "pod", arena);
    check->of.pod_uid = cc_json_text_dup(record, "podUID", arena);
    cc_digest_of(check->of.snapshot_id, strlen(check->of.snapshot_id), check->mark);
    check->next = checks->first;
    checks->first = check;
    return check;
}

static void unlink_check(struct vk_check **link) {
    struct vk_check *check = *link;

    *link = check->next;
    cc_arena_done(&check->arena);
    free(check);
}

static struct cc_mono end_of_late_writes(const struct vk_provider *provider) {
    return cc_mono_add_ms(cc_loop_now_mono(provider->loop), provider->options.late_write_ms);
}

void vk_checks_load(struct vk_provider *provider) {
    const struct vk_journal *journal = &provider->options.check_journal;
    json_t *stored cc_cleanup(cc_json_decref_p) = journal->load ? journal->load(journal->ctx) : NULL;
    const char *id;
    json_t *record;

    json_object_foreach (stored, id, record)
        add(&provider->checks, record)->quiet_at = end_of_late_writes(provider);
    provider->checks.may_be_announced = stored != NULL;
    if (stored)
        provider->checks.late_until = end_of_late_writes(provider);
}

void vk_checks_free(struct vk_provider *provider) {
    while (provider->checks.first)
        unlink_check(&provider->checks.first);
}

static bool has_resumed_here(const struct vk_provider *provider, const struct vk_check_subject *of) {
    const struct vk_entry *entry = vk_entry_find(provider, of->namespace, of->pod_name);

    return cc_text_equal(of->tag, CC_TAG_HIBERNATE) && entry && entry->state.phase == VK_PHASE_READY &&
           entry->state.vm == VK_VM_UP && !cc_text_equal(entry->vm->id, of->vm_id);
}

static bool is_pending(const struct vk_provider *provider, const struct vk_check *check) {
    return check->is_pushing || (!check->has_ended && !has_resumed_here(provider, &check->of));
}

static void hasten(struct vk_checks *checks, struct vk_check *check) {
    if (!cc_mono_is_before(cc_now_mono(), check->due))
        return;
    check->due = cc_now_mono();
    cc_event_set(&checks->changed);
}

void vk_check_cancel(struct vk_provider *provider, const char *snapshot) {
    for (struct vk_check *check = provider->checks.first; check; check = check->next)
        check->has_ended |= cc_text_equal(check->of.snapshot, snapshot);
}

bool vk_check_is_pending(const struct vk_provider *provider, const char *snapshot) {
    for (const struct vk_check *check = provider->checks.first; check; check = check->next)
        if (cc_text_equal(check->of.snapshot, snapshot) && is_pending(provider, check))
            return true;
    return false;
}

bool vk_check_retains(struct vk_provider *provider, const char *snapshot) {
    for (struct vk_check *check = provider->checks.first; check; check = check->next)
        if (cc_text_equal(check->of.snapshot, snapshot))
            hasten(&provider->checks, check);
    return vk_check_is_pending(provider, snapshot);
}

int vk_check_await_repair(struct vk_provider *provider, const char *vm_name, struct cc_err *err) {
    int rc = 0;

    while (rc == 0 && vk_check_is_pending(provider, vm_name) && vk_tag_writes_pending_ms(provider, vm_name) > 0)
        rc = cc_sleep_ms(REPAIR_POLL_MS, err);
    return rc;
}

/* --- the journal and the Node ------------------------------------------------------------------------------------- */

CC_YIELDS static int store(struct vk_provider *provider, struct cc_err *err) {
    const struct vk_journal *journal = &provider->options.check_journal;
    json_t *document cc_cleanup(cc_json_decref_p) = json_object();

    for (const struct vk_check *check = provider->checks.first; check; check = check->next)
        cc_json_set_new(document, check->of.snapshot_id, encode(&check->of));
    provider->checks.is_unstored = false;
    int rc = journal->store(journal->ctx, document, err);

    provider->checks.is_unstored |= rc != 0;
    return rc;
}

CC_YIELDS static int announce(struct vk_provider *provider, struct cc_err *err) {
    const struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = provider->options.node_name};
    struct vk_checks *checks = &provider->checks;
    json_t *node cc_cleanup(cc_json_decref_p) = NULL;
    bool is_quiet = !cc_mono_is_before(cc_now_mono(), checks->late_until);
    int rc = cc_kube_get(provider->options.kube, &ref, &node, err);

    if (rc != 0)
        return rc;
    const json_t *metadata = cc_json_member(node, "metadata");
    bool is_wanted = checks->first != NULL;

    if (cc_json_bool(cc_json_member(node, "spec"), "unschedulable"))
        for (struct vk_check *check = checks->first; check; check = check->next)
            hasten(checks, check);
    /* A user waits for these, so they also precede the checks that are due already. */
    for (struct vk_check *check = checks->first; check; check = check->next)
        if (cc_text_contains(cc_json_text(cc_json_member(metadata, "annotations"), CC_KEY_URGENT_CHECKS), check->mark))
            check->due = (struct cc_mono){0};
    if (is_wanted != (cc_json_path(metadata, "annotations", CC_KEY_PENDING_CHECKS, NULL) != NULL)) {
        json_t *patch cc_cleanup(cc_json_decref_p) =
            json_pack("{s:{s:s*, s:{s:s?}}}", "metadata", "resourceVersion", cc_json_text(metadata, "resourceVersion"),
                      "annotations", CC_KEY_PENDING_CHECKS, is_wanted ? "true" : NULL);

        rc = cc_kube_patch(provider->options.kube, &ref, CC_PATCH_MERGE, patch, NULL, err);
    }
    if (rc != 0)
        checks->late_until = end_of_late_writes(provider);
    checks->may_be_announced = is_wanted || rc != 0 || !is_quiet;
    return rc;
}

/* The Node is updated even if the journal cannot be, so that a full disk does not block a drain. */
CC_YIELDS static int publish(struct vk_provider *provider, struct cc_err *err) {
    CC_DEADLINE_MS(PUBLISH_MS);
    int rc = cc_mutex_lock(&provider->checks.lock, err);

    if (rc != 0)
        return rc;
    int stored = provider->checks.is_unstored ? store(provider, err) : 0;

    rc = stored != 0 && !provider->checks.may_be_announced ? 0 : CC_CONFLICT;
    for (int i = 0; i < PATCH_ATTEMPTS && rc == CC_CONFLICT; i++)
        rc = announce(provider, stored != 0 ? &(struct cc_err){0} : err);
    cc_mutex_unlock(&provider->checks.lock);
    return stored != 0 ? stored : rc;
}

int vk_check_begin(struct vk_provider *provider, const struct vk_check_subject *subject, struct vk_check **ret,
                   struct cc_err *err) {
    json_t *record cc_cleanup(cc_json_decref_p) = encode(subject);
    size_t count = 0;

    for (const struct vk_check *check = provider->checks.first; check; check = check->next)
        count++;
    if (count >= VK_CHECKS_MAX)
        return cc_err_set(err, CC_LIMIT, "%d checks are pending already", VK_CHECKS_MAX);
    struct vk_check *check = add(&provider->checks, record);

    check->is_pushing = provider->checks.is_unstored = true;
    check->due = cc_mono_add_ms(cc_now_mono(), provider->options.check_delay_ms);
    int rc = publish(provider, err);

    if (rc == 0)
        vk_check_cancel(provider, subject->snapshot); /* the new check replaces the earlier ones of that name */
    check->is_pushing = rc == 0;
    check->has_ended = rc != 0;
    cc_event_set(&provider->checks.changed);
    *ret = rc == 0 ? check : NULL;
    return rc;
}

void vk_check_pushed(struct vk_provider *provider, struct vk_check *check, bool has_failed) {
    check->is_pushing = false;
    if (has_failed)
        check->quiet_at = end_of_late_writes(provider);
}

static bool has_work(const struct vk_checks *checks) {
    return checks->first || checks->is_unstored || checks->may_be_announced;
}

bool vk_checks_sync(struct vk_provider *provider) {
    struct vk_checks *checks = &provider->checks;
    struct cc_err err = {0};

    for (struct vk_check **link = &checks->first; *link;) {
        if (is_pending(provider, *link)) {
            link = &(*link)->next;
            continue;
        }
        unlink_check(link);
        checks->is_unstored = true;
    }
    if (has_work(checks) && publish(provider, &err) != 0 && err.code != CC_CANCELED)
        cc_log_warn("record of pending checks not updated, it is retried", CC_KV("error", err.msg));
    return has_work(checks);
}
