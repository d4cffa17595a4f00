#include "provider/recovery/draft_review.h"

#include "api/cocoonset.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/drain_target.h"
#include "meta/keys.h"
#include "meta/vm_name.h"
#include "provider/state/entry.h"
#include "snapshots/drafts.h"
#include "snapshots/incremental.h"

#define LOOK_UP_MS 10000

enum move { MOVE_UNKNOWN, MOVE_CONTINUES, MOVE_HAS_ENDED };

/* This also detects a deleted namespace, because its sets are deleted with it. */
CC_YIELDS static bool is_set_gone_or_suspended(const struct vk_provider *provider, const struct cc_pod *pod) {
    const struct cc_owner_reference *owner = cc_object_controller(&pod->base.meta);
    const struct cc_kube_ref ref = {&cc_cocoonset_resource, pod->base.meta.namespace, cc_owner_set(&pod->base.meta),
                                    NULL};
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;
    int rc = owner && !cc_text_is_empty(ref.name) ? cc_kube_get(provider->options.kube, &ref, &set, &(struct cc_err){0})
                                                  : CC_NOT_FOUND;

    if (rc != 0)
        return rc == CC_NOT_FOUND;
    return !cc_text_equal(cc_json_text(cc_json_member(set, "metadata"), "uid"), owner->uid) ||
           cc_json_path(set, "metadata", "deletionTimestamp", NULL) ||
           cc_json_bool(cc_json_member(set, "spec"), "suspend");
}

CC_YIELDS static bool is_key_gone(const struct vk_provider *provider, const char *key_name) {
    struct cc_snapshot_key key;

    return key_name && vk_keys_get_durable(vk_snapshots_keys(provider->options.snapshots), key_name, &key,
                                           &(struct cc_err){0}) == CC_PROTOCOL;
}

static enum move judge_pod(const char *node_name, const struct cc_pod *source, const struct cc_pod *pod) {
    if (!cc_text_equal(pod->base.meta.uid, source->base.meta.uid)) {
        bool is_elsewhere = !cc_text_is_empty(pod->node_name) && !cc_text_equal(pod->node_name, node_name);

        return is_elsewhere || vk_pod_has_id(pod) ? MOVE_HAS_ENDED : MOVE_UNKNOWN;
    }
    if (cc_text_equal(cc_pod_destination(pod), node_name))
        return MOVE_CONTINUES;
    /* The operator deletes the pod of a move before it creates the next one. */
    return cc_object_is_deleting(&pod->base.meta) && cc_text_equal(cc_pod_annotation(pod, CC_KEY_MOVE_TO), node_name)
               ? MOVE_UNKNOWN
               : MOVE_HAS_ENDED;
}

CC_YIELDS static enum move judge(const struct vk_provider *provider, const struct cc_pod *source,
                                 const char *key_name) {
    const struct cc_kube_ref ref = {&cc_pod_resource, source->base.meta.namespace, source->base.meta.name, NULL};
    json_t *response cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *pod = NULL;
    struct cc_err err = {0};
    CC_DEADLINE_MS(LOOK_UP_MS);

    if (is_set_gone_or_suspended(provider, source) || is_key_gone(provider, key_name))
        return MOVE_HAS_ENDED;
    if (cc_kube_get(provider->options.kube, &ref, &response, &err) != 0 || cc_pod_decode(response, &pod, &err) != 0)
        return MOVE_UNKNOWN;
    enum move move = judge_pod(provider->options.node_name, source, cc_pod_of(pod));

    cc_object_unref(pod);
    return move;
}

static struct vk_draft *find(const struct vk_drafts *drafts, const char *name) {
    struct vk_draft *draft = drafts->first;

    while (draft && (draft->is_spent || !cc_text_equal(draft->name, name)))
        draft = draft->next;
    return draft;
}

/* The draft is looked up twice, because a resume may take it while judge() waits for the API server. */
CC_YIELDS static void review(struct vk_provider *provider, const struct vk_drafts *drafts, const char *name) {
    struct vk_draft *draft = find(drafts, name);

    if (!draft)
        return;
    const struct cc_pod *source = cc_pod_ref(draft->pod);
    char *key_name cc_cleanup(cc_free_p) = draft->key_name ? cc_xstrdup(draft->key_name) : NULL;
    enum move move = judge(provider, source, key_name);

    draft = find(drafts, name);
    if (draft && move == MOVE_CONTINUES)
        draft->expires = cc_mono_add_ms(cc_now_mono(), VK_DRAFT_WAIT_MS);
    if (draft && (move == MOVE_HAS_ENDED || provider->cache.is_short_of_space ||
                  !cc_mono_is_before(cc_now_mono(), draft->expires))) {
        draft->is_spent = true;
        /* The import has cached the draft's packs. They must go now, since this node will not see the guest deleted. */
        vk_snapshots_forget_packs(provider->options.snapshots, cc_pod_annotation(source, CC_KEY_VM_NAME));
    }
    cc_pod_unref(source);
}

void vk_draft_review_loop(void *argument) {
    struct vk_provider *provider = argument;
    struct vk_drafts *drafts = vk_snapshots_drafts(provider->options.snapshots);

    while (cc_event_wait(&drafts->is_due, NULL) == 0 && cc_sleep_ms(VK_DRAFT_REVIEW_MS, NULL) == 0) {
        struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
        struct cc_strlist names = {0};

        for (const struct vk_draft *draft = drafts->first; draft; draft = draft->next)
            cc_strlist_add(&names, &arena, draft->name);
        for (size_t i = 0; i < names.count; i++)
            review(provider, drafts, names.items[i]);
        vk_drafts_remove_spent(provider->options.snapshots);
        if (!drafts->first)
            cc_event_clear(&drafts->is_due);
    }
}
