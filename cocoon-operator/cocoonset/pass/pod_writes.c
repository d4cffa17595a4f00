#include "cocoonset/pass/pod_writes.h"

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/pass/late_creates.h"
#include "cocoonset/pass/drain_target.h"
#include "cocoonset/pass/status_writes.h"
#include "kube/cached_patch.h"
#include "kube/patch.h"
#include "meta/drain_target.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "pods/live.h"
#include "pods/versioned.h"

/* A late create may follow the change that a witness shows, so there is none while one may arrive. */
static void set_witness(struct op_pass *pass, const struct cc_pod *pod, bool is_deleted) {
    if (op_is_in_takeover(pass) || op_late_create_is_on_its_way(pass))
        op_notes_forget_witness(&pass->controller->notes, pass->set);
    else
        op_notes_set_witness(&pass->controller->notes, pass->set, pod, is_deleted);
}

/* The next reconcile must not go back to an older version: it would repeat the write, or list a guest that has resumed
 * as hibernated. */
static void replace_pod(struct op_pass *pass, struct op_owned_pod *owned, const struct cc_object *take_newer) {
    op_pass_retire(pass, &owned->pod->base);
    owned->pod = cc_pod_of(take_newer);
    cc_cache_observe(pass->controller->options.pods, take_newer);
}

int op_pass_patch_pod(struct op_pass *pass, struct op_owned_pod *owned, const json_t *patch, const char *what,
                      struct cc_err *err) {
    const struct cc_object_meta *meta = &owned->pod->base.meta;
    struct cc_kube_ref ref = {.resource = &cc_pod_resource, .namespace = meta->namespace, .name = meta->name};
    struct cc_object *newer = NULL;
    const struct op_cocoonset_options *options = &pass->controller->options;
    /* That flag is written while the node is busy with the pod, and a late arrival only keeps a local copy. */
    int rc = cc_json_path(patch, "metadata", "annotations", CC_KEY_KEEP_SNAPSHOT, NULL)
                 ? cc_kube_patch_cached(options->kube, options->pods, &ref, patch, &newer, err)
                 : op_patch_versioned(options->kube, options->pods, &ref, meta, patch, &newer, err);
    if (rc != 0)
        return cc_err_wrap(err, "write %s of pod %s/%s", what, meta->namespace, meta->name);
    replace_pod(pass, owned, newer);
    return 0;
}

/* With these two requests the node may push. A deletion of the tag from the guest's last resume holds the VM's lock,
 * and would delete the guest if it arrived after that push. */
int op_pass_annotate_pod(struct op_pass *pass, struct op_owned_pod *owned, struct cc_pair annotation,
                         bool only_unchanged, struct cc_err *err) {
    static const char *const parts_of_request[] = {CC_KEY_DEFER_BOOT, CC_KEY_HIBERNATE_IF_IDLE};
    const struct cc_object_meta *meta = &owned->pod->base.meta;
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(meta->uid);
    bool hibernates = cc_text_equal(annotation.key, CC_KEY_HIBERNATE) && annotation.value;
    bool evicts = cc_text_equal(annotation.key, CC_KEY_EVICTION_RECORDED);

    if (!evicts && cc_generation_of(&meta->annotations, CC_KEY_GENERATION) != pass->generation)
        cc_patch_annotation(patch, CC_KEY_GENERATION,
                            cc_arena_printf(&pass->arena, "%lld", (long long)pass->generation));
    for (size_t i = 0; i < CC_ARRAY_LENGTH(parts_of_request); i++)
        if (cc_text_equal(annotation.key, CC_KEY_HIBERNATE) && cc_strmap_has(&meta->annotations, parts_of_request[i]))
            cc_patch_annotation(patch, parts_of_request[i], NULL);
    cc_patch_annotation(patch, annotation.key, annotation.value);
    /* A node defers only a pod that is asked to hibernate. Without a registry, an unscheduled main is not yet. */
    if (cc_text_equal(annotation.key, CC_KEY_DEFER_BOOT) && annotation.value && !cc_pod_is_hibernating(owned->pod))
        cc_patch_annotation(patch, CC_KEY_HIBERNATE, "true");
    if (evicts || (hibernates && cc_cocoonset_is_idle_suspended(pass->set)))
        cc_patch_annotation(patch, evicts ? CC_KEY_KEEP_SNAPSHOT : CC_KEY_HIBERNATE_IF_IDLE, "true");
    if (hibernates && owned->kind == OP_POD_MAIN && !cc_cocoonset_is_suspended(pass->set) &&
        op_is_off_target(pass->set, owned->pod))
        cc_patch_annotation(patch, CC_KEY_MOVE_TO, pass->set->node_name);
    const char *drain_target = evicts ? op_drain_target_choose(pass, owned) : NULL;
    if (drain_target || (evicts && cc_pod_drain_target(owned->pod)))
        cc_patch_annotation(patch, CC_KEY_MOVE_TO, cc_text_or(drain_target, CC_MOVE_ENDED));
    if (only_unchanged)
        cc_json_set_text(json_object_get(patch, "metadata"), "resourceVersion", meta->resource_version);
    struct cc_mutex *lock =
        op_vm_lock_of(pass->controller->options.vm_locks, cc_pod_annotation(owned->pod, CC_KEY_VM_NAME));
    int rc = hibernates || evicts ? cc_mutex_lock(lock, err) : 0;
    if (rc != 0)
        return rc;
    rc = op_pass_patch_pod(pass, owned, patch, cc_arena_printf(&pass->arena, "annotation %s", annotation.key), err);
    if (rc == 0 && hibernates)
        set_witness(pass, owned->pod, false);
    if (hibernates || evicts)
        cc_mutex_unlock(lock);
    return rc;
}

int op_pass_read_pod(struct op_pass *pass, struct op_owned_pod *owned, bool *ret_present, struct cc_err *err) {
    const struct cc_object_meta *meta = &owned->pod->base.meta;
    const struct cc_pod *live;
    int rc = op_pass_find_pod(pass, meta->name, false, &live, err);
    *ret_present = live && cc_text_equal(live->base.meta.uid, meta->uid);
    if (*ret_present)
        replace_pod(pass, owned, cc_object_ref(&live->base));
    return rc == 0 ? 0 : cc_err_wrap(err, "read pod %s/%s", meta->namespace, meta->name);
}

/* A guest that the status shows running when its pod is gone is reported as lost. */
CC_YIELDS static int store_hibernated(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err) {
    const struct cc_cocoonset_status *history = &pass->set->status;
    if (!pass->guests.items || !op_pod_reports_hibernated(pod))
        return 0;
    for (size_t i = 0; i < history->guest_count; i++)
        if (!history->guests[i].hibernated && op_guest_is_in(&history->guests[i], pod))
            return op_pass_write_history(pass, history->losses, history->loss_count, err);
    return 0;
}

CC_YIELDS static int send_delete(struct op_pass *pass, const struct cc_object_meta *meta, int grace_s,
                                 bool only_unchanged, struct cc_err *err) {
    struct cc_kube_ref ref = op_pass_ref(pass, &cc_pod_resource, meta->name);
    struct cc_kube_delete_options options = {meta->uid, grace_s, meta->resource_version};
    return only_unchanged ? cc_kube_delete(pass->controller->options.kube, &ref, &options, err)
                          : op_delete_versioned(pass->controller->options.kube, &ref, meta, grace_s, err);
}

int op_pass_delete_pod(struct op_pass *pass, const struct cc_pod *pod, bool only_unchanged, struct cc_err *err) {
    const struct cc_object_meta *meta = &pod->base.meta;
    int rc = store_hibernated(pass, pod, err);
    if (rc != 0)
        return rc;
    rc = send_delete(pass, meta, -1, only_unchanged, err);
    bool is_changed = rc == CC_CONFLICT && !err->uid_mismatch;
    if (rc != 0 && (is_changed || !cc_kube_is_superseded(err)))
        return cc_err_wrap(err, "delete pod %s/%s", meta->namespace, meta->name);
    if (rc == 0 && cc_object_is_deleting(&pass->set->base.meta))
        set_witness(pass, pod, true);
    pass->written.has_deleted_pod = true;
    cc_log_info("pod deleted", CC_KV("pod", meta->name));
    return 0;
}

int op_pass_delete_pod_by_force(struct op_pass *pass, const struct cc_pod *pod, bool only_unchanged,
                                struct cc_err *err) {
    int rc = send_delete(pass, &pod->base.meta, 0, only_unchanged, err);
    pass->written.has_deleted_pod |= rc == 0;
    return rc;
}
