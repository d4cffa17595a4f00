/* Strays: VMs that an earlier pod of their name left here, when it was deleted by force or with its Node. contract/07
 * 5.2 adopts them. But the guest may have gone on elsewhere and be asleep by now: the adopted VM would be called ready,
 * and the operator would drop the guest's tag for it. So both are kept until somebody decides.
 *
 * No clock can tell a stray from the pod's own VM; the order of two steps does. Nothing is restored for a pod before
 * it has a lifecycle state at the API server, and it gets none while a stray is in its way. */
#include "provider/provider_internal.h"

#include "base/text.h"

bool vk_pod_is_untouched(const struct cc_pod *pod) {
    return cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE)) &&
           cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_VM_ID)) && !vk_pod_has_run(pod);
}

static int check_vm(struct vk_provider *provider, const char *name, struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    const struct vk_vm *vm = NULL;
    int rc = runtime->ops->inspect(runtime->ctx, name, &vm, err);

    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, "inspect vm %s of an earlier pod", name);
    if (cc_text_equal(vm->state, "creating")) {
        vk_stale_create_watch(provider, vm);
        rc = cc_err_set(err, CC_UNAVAILABLE, "vm %s is still being created for an earlier pod", name);
    } else if (vk_snapshots_registry(provider->options.snapshots) || !vk_vm_is_running(vm)) {
        /* Without a registry the state is a snapshot of this host, and a VM that runs has gone on from it. */
        rc = cc_err_set(err, CC_CONFLICT,
                        "vm %s (%s) is older than its pod and there is a hibernated state of that name: remove the one "
                        "that is not the guest",
                        name, vm->id);
    }
    vk_vm_unref(vm);
    return rc;
}

int vk_stray_check(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err) {
    const char *name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    struct cc_arena arena = {0};
    struct vk_evidence evidence;

    if (!vk_pod_is_untouched(pod))
        return 0;
    vk_evidence_lookup(provider, name, &arena, &evidence);
    cc_arena_done(&arena);
    if (evidence.kind == VK_EVIDENCE_UNAVAILABLE) {
        *err = evidence.error;
        return err->code;
    }
    /* Who marked the pod has seen the tag: one 404 of a replica that is behind does not outweigh that. */
    if (evidence.kind == VK_EVIDENCE_NONE && !cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_RESTORE))
        return 0;
    return check_vm(provider, name, err);
}
