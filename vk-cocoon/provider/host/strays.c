#include "provider/host/strays.h"

#include "base/text.h"
#include "provider/host/evidence.h"
#include "provider/host/set_aside.h"
#include "provider/host/stale_creates.h"
#include "provider/state/pods.h"

static int check_vm(struct vk_provider *provider, const char *name, struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    const struct vk_vm *vm = NULL;
    int rc = runtime->ops->inspect(runtime->ctx, name, &vm, err);

    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, "inspect vm %s of an earlier pod", name);
    if (cc_text_equal(vm->state, "creating")) {
        vk_stale_create_watch(provider, vm);
        rc = cc_err_set(err, CC_UNAVAILABLE, "vm %s is still being created for an earlier pod", name);
    } else if (vk_registry(provider) || !vk_vm_is_running(vm)) {
        /* Without a registry the state is a snapshot of this host, and a VM that runs has gone on from it. */
        rc = cc_err_set(err, CC_CONFLICT,
                        "vm %s (%s) is older than its pod and there is a hibernated state of that name: remove the one "
                        "that is not the guest. To remove the VM, annotate Node %s with " CC_KEY_DISCARD_VMS "=%s",
                        name, vm->id, provider->options.node_name, vm->id);
    }
    vk_vm_unref(vm);
    return rc;
}

static int check_hibernated(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err) {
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

/* The second check comes last, so that no VM is set aside between it and the caller's next step. */
int vk_stray_check(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err) {
    struct cc_err refusal = {0};
    int rc = check_hibernated(provider, pod, err);

    if (rc == CC_CANCELED || vk_set_aside_check(provider, pod, rc == CC_CONFLICT, &refusal) == 0)
        return rc;
    *err = refusal;
    return err->code;
}
