#include "cocoonset/never_created.h"

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/status.h"
#include "cocoonset/waiting.h"
#include "kube/patch.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"
#include "oci/reference.h"

static bool has_trace_of_guest(const struct op_pass *pass, const struct cc_pod *pod) {
    const struct cc_strmap *annotations = &pod->base.meta.annotations;
    bool is_main = cc_text_equal(cc_strmap_text(&pod->base.meta.labels, CC_KEY_ROLE), CC_ROLE_MAIN);
    const char *last_node = is_main ? op_pass_set_annotation(pass, CC_KEY_HIBERNATED_ON_NODE) : "";
    /* The node that last had the guest looks for its snapshot before it fetches anything. */
    bool may_be_elsewhere = !cc_text_is_empty(last_node) && !cc_text_equal(last_node, pod->node_name);
    return !cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_VM_ID)) || cc_wall_is_set(pod->start_time) ||
           cc_strmap_has(annotations, CC_KEY_RESTORE) || cc_strmap_has(annotations, CC_KEY_EXPECTS_SNAPSHOT) ||
           may_be_elsewhere || op_reclaim_needs_restore(&pass->record, cc_pod_annotation(pod, CC_KEY_VM_NAME)) ||
           !pass->guests.items || op_guests_find(&pass->guests, pod->base.meta.name);
}

/* A node fetches the source only when it has found neither a VM nor a snapshot of that name, and every failure that
 * leaves those in doubt names the VM. */
static bool is_failure_of_source(const struct cc_pod *pod, const char *message) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *image = cc_pod_annotation(pod, CC_KEY_IMAGE);
    const char *repository, *tag;
    if (!message || cc_text_is_empty(image) || cc_text_contains(message, cc_pod_annotation(pod, CC_KEY_VM_NAME)))
        return false;
    cc_ref_split(image, &arena, &repository, &tag);
    return cc_text_contains(message,
                            cc_arena_printf(&arena, "snapshot %s:%s", repository, cc_text_or(tag, CC_TAG_LATEST))) ||
           cc_text_contains(message, cc_arena_printf(&arena, "ensure image %s: ", image));
}

bool op_vm_was_never_created(const struct op_pass *pass, const struct cc_pod *pod) {
    struct cc_lifecycle lifecycle;
    if (cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_VM_NAME)) || has_trace_of_guest(pass, pod))
        return false;
    if (cc_text_is_empty(pod->node_name))
        return cc_pod_unschedulable(pod) != NULL;
    cc_lifecycle_parse(&pod->base.meta.annotations, &lifecycle);
    const char *failure = op_pod_failure(pod);
    if (cc_pod_defers_boot(pod) &&
        (cc_text_is_empty(lifecycle.state) || cc_text_contains(cc_text_or(failure, ""), CC_MESSAGE_BOOT_DEFERRED)))
        return true;
    /* An older node keeps retrying, and the phase must not follow each attempt. One that succeeds publishes a VM id. */
    bool is_retry = cc_text_equal(lifecycle.state, CC_STATE_CREATING) && op_pass_phase_is(pass, OP_PHASE_SUSPENDED);
    return (cc_text_equal(lifecycle.state, CC_STATE_FAILED) || is_retry) &&
           lifecycle.observed_generation >= pass->set->base.meta.generation && is_failure_of_source(pod, failure);
}

int op_defer_boot(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err) {
    const struct cc_object_meta *meta = &owned->pod->base.meta;
    if (cc_flag_is_set(&meta->annotations, CC_KEY_DEFER_BOOT))
        return 0;
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(meta->uid);
    cc_patch_annotation(patch, CC_KEY_DEFER_BOOT, "true");
    cc_json_set_text(json_object_get(patch, "metadata"), "resourceVersion", meta->resource_version);
    return op_pass_patch_pod(pass, owned, patch, "annotation " CC_KEY_DEFER_BOOT, err);
}

int op_allow_boot_of_guest(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err) {
    if (!cc_pod_defers_boot(owned->pod) || !has_trace_of_guest(pass, owned->pod))
        return 0;
    return op_pass_annotate_pod(pass, owned, CC_KEY_DEFER_BOOT, NULL, err);
}
