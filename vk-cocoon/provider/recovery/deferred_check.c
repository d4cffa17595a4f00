#include "provider/recovery/deferred_check.h"

#include <string.h>

#include "api/pod.h"
#include "base/alloc.h"
#include "base/text.h"
#include "meta/deferred_check.h"
#include "meta/epoch.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "provider/host/tag_writes.h"
#include "provider/recovery/snapshot_repair.h"
#include "provider/state/backoff.h"
#include "snapshots/repair.h"

#define POLL_MS 5000 /* of the Node, for a cordon or an urgent check */
#define RETRY_LONGEST_MS 300000
#define MESSAGE_BYTES 512

/* The pod may be gone by now, but the admission policies refuse an agent's event about its set. */
static void record(struct vk_provider *provider, const struct vk_check *check, enum cc_event_type type,
                   const char *reason, const char *what, const char *detail) {
    const struct cc_event_object pod = {.resource = &cc_pod_resource,
                                        .namespace = check->of.namespace,
                                        .name = check->of.pod_name,
                                        .uid = check->of.pod_uid};
    char *text cc_cleanup(cc_free_p) = cc_utf8_publishable(detail, MESSAGE_BYTES);

    cc_event_record(provider->options.events, &pod, type, reason, "snapshot %s:%s %s the copy on node %s%s%s",
                    check->of.vm_name, check->of.tag, what, provider->options.node_name, *text ? ": " : "", text);
}

/* Leaves *ret empty unless this node has pushed that tag's manifest from the check's local copy. */
CC_YIELDS static int read_own(struct vk_provider *provider, const struct vk_check *check, const char *tag,
                              struct cc_base_tag *ret, struct cc_err *err) {
    int rc = cc_base_tag_read(vk_registry(provider), check->of.vm_name, tag, ret, err);
    const struct cc_strmap *annotations = ret->manifest ? &ret->manifest->annotations : NULL;

    if (annotations && (!cc_text_equal(cc_strmap_text(annotations, CC_ANNOTATION_DEFERRED_CHECK), check->mark) ||
                        cc_strmap_has(annotations, CC_ANNOTATION_COPIED_FROM)))
        cc_base_tag_done(ret);
    return rc;
}

/* A late write may have displaced :hibernate, which the operator then restores from the pin. */
CC_YIELDS static int find_manifest(struct vk_provider *provider, const struct vk_check *check, struct cc_base_tag *ret,
                                   struct cc_err *err) {
    const struct cc_registry *registry = vk_registry(provider);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};
    int rc = read_own(provider, check, check->of.tag, ret, err);

    if (rc == 0 && !ret->manifest && cc_text_equal(check->of.tag, CC_TAG_HIBERNATE))
        rc = registry->ops->list_tags(registry->ctx, check->of.vm_name, &arena, &tags, err);
    for (size_t i = 0; rc == 0 && !ret->manifest && i < tags.count; i++)
        if (cc_is_pin_tag(tags.items[i]))
            rc = read_own(provider, check, tags.items[i], ret, err);
    return rc;
}

/* The check stays pending after a repair, so that the new manifest is read back too. */
CC_YIELDS static int repair(struct vk_provider *provider, struct vk_check *check, const struct cc_base_tag *damaged,
                            struct cc_err *err) {
    bool has_copy = true;
    int rc = vk_repair_has_copy(provider, check, &has_copy, err);

    if (rc == 0 && !has_copy) {
        /* Event SnapshotDamaged (Warning, Pod): A deferred read-back has found a damaged or missing blob, or its repair
         * has failed. Keep the host until `SnapshotRepaired`, and check the registry's storage. */
        record(provider, check, CC_EVENT_WARNING, "SnapshotDamaged", "cannot be repaired from",
               "that copy is gone; restore the blob from a backup of the registry");
        vk_count1(provider->metrics.snapshot_check, "unrepairable");
        check->has_ended = true;
        return 0;
    }
    if (rc == 0)
        rc = vk_repair(provider, check, damaged, err);
    if (rc == 0) {
        vk_count1(provider->metrics.snapshot_check, "repaired");
        /* Event SnapshotRepaired (Normal, Pod): A damaged snapshot was pushed again from the host's copy. */
        record(provider, check, CC_EVENT_NORMAL, "SnapshotRepaired", "was repaired from", "");
    } else if (rc != CC_CANCELED) {
        record(provider, check, CC_EVENT_WARNING, "SnapshotDamaged", "is not yet repaired from", err->msg);
    }
    return rc;
}

CC_YIELDS static int run(struct vk_provider *provider, struct vk_check *check, struct cc_err *err) {
    struct cc_base_tag found cc_cleanup(cc_base_tag_done) = {0};
    bool is_quiet = !cc_mono_is_before(cc_now_mono(), check->quiet_at);
    int rc = find_manifest(provider, check, &found, err);

    if (rc != 0)
        return rc;
    if (!found.manifest) {
        check->has_ended |= is_quiet;
        return 0;
    }
    rc = vk_snapshots_verify(provider->options.snapshots, check->of.vm_name, found.manifest, err);
    if (rc == 0) {
        cc_log_info("snapshot read back", CC_KV("repository", check->of.vm_name), CC_KV("tag", check->of.tag));
        vk_count1(provider->metrics.snapshot_check, "intact");
        check->has_ended = true;
    }
    if (rc != CC_PROTOCOL || check->has_ended)
        return rc;
    if (!cc_text_equal(check->damaged, found.digest)) {
        vk_count1(provider->metrics.snapshot_check, "damaged");
        record(provider, check, CC_EVENT_WARNING, "SnapshotDamaged",
               "is damaged in the registry, and is pushed again from", err->msg);
    }
    memcpy(check->damaged, found.digest, sizeof check->damaged);
    return repair(provider, check, &found, err);
}

/* The check that has been due for longest; NULL = none. */
static struct vk_check *next_due(const struct vk_provider *provider) {
    struct cc_mono now = cc_now_mono();
    struct vk_check *next = NULL;

    for (struct vk_check *check = provider->checks.first; check; check = check->next) {
        if (check->is_pushing || check->has_ended || cc_mono_is_before(now, check->due) ||
            cc_mono_is_before(now, check->retry_at) || vk_tag_writes_pending_ms(provider, check->of.vm_name) > 0)
            continue;
        if (!next || cc_mono_is_before(check->due, next->due))
            next = check;
    }
    return next;
}

CC_YIELDS static void attempt(struct vk_provider *provider, struct vk_check *check) {
    struct cc_err err = {0};

    if (run(provider, check, &err) != 0 && err.code != CC_CANCELED)
        cc_log_warn("check of a snapshot not completed, its local copy is kept", CC_KV("repository", check->of.vm_name),
                    CC_KV("tag", check->of.tag), CC_KV("error", err.msg));
    check->retry_delay_ms = vk_backoff_ms(check->retry_delay_ms, POLL_MS, RETRY_LONGEST_MS);
    check->due = check->retry_at = cc_mono_add_ms(cc_now_mono(), check->retry_delay_ms);
    if (check->has_ended) {
        cc_event_set(&provider->copies.is_due);
        cc_event_set(&provider->cache.is_due);
    }
}

CC_YIELDS static void await_next_poll(struct vk_provider *provider) {
    CC_DEADLINE_MS(POLL_MS);

    cc_ignore(cc_event_wait(&provider->checks.changed, NULL), "a timeout means that a poll is due");
}

void vk_deferred_check_loop(void *argument) {
    struct vk_provider *provider = argument;

    while (!cc_fiber_is_canceled()) {
        cc_event_clear(&provider->checks.changed);
        bool has_work = vk_checks_sync(provider);
        struct vk_check *check = next_due(provider);

        if (check)
            attempt(provider, check);
        else if (has_work)
            await_next_poll(provider);
        else
            cc_ignore(cc_event_wait(&provider->checks.changed, NULL), "the loop sees a cancellation");
    }
}
