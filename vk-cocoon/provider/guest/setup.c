/* Whether a VM still needs the post-clone setup. Every clone, fork and wake gets it; a VM that `vm run` booted does not
 * (decision 92). The record of a VM does not say how it was made, so the pod's post-clone-state is written in the same
 * patch as the VM's id, and counts only beside that id. Pure. */
#include "provider/provider_internal.h"

#include "base/text.h"

static const char *const marks[] = {
    [VK_SETUP_PENDING] = "running", [VK_SETUP_FAILED] = "failed", [VK_SETUP_DONE] = "done"};

const char *vk_setup_mark(enum vk_setup setup) {
    return marks[setup];
}

bool vk_is_firecracker(const struct cc_vm_spec *spec, const struct vk_vm *vm) {
    return cc_text_equal(spec->backend, "firecracker") || cc_text_equal(vm->hypervisor, "firecracker");
}

bool vk_post_clone_is_needed(const struct cc_vm_spec *spec, const struct vk_vm *vm) {
    if (!spec->managed || vk_is_macos_guest(spec))
        return false;
    if (cc_text_equal(spec->os, "windows") || vk_is_firecracker(spec, vm))
        return true;
    for (size_t i = 0; i < vm->nic_count; i++) {
        if (vm->nics[i].is_static)
            return true;
    }
    return false;
}

static bool boots_its_image(const struct cc_pod *pod, const struct cc_vm_spec *spec) {
    return cc_text_equal_fold(spec->mode, "run") &&
           !vk_has_explicit_source(spec, cc_pod_annotation(pod, CC_KEY_CLONE_FROM_DIR));
}

bool vk_post_clone_applies(const struct cc_pod *pod, const struct vk_vm *vm) {
    struct cc_vm_spec spec;

    cc_vm_spec_parse(&pod->base.meta.annotations, &spec);
    /* Such a guest was either booted, or woken with a new NIC. */
    if (vk_needs_nic_drop(&spec) && boots_its_image(pod, &spec))
        return false;
    return vk_post_clone_is_needed(&spec, vm);
}

enum vk_setup vk_setup_of_new(const struct vk_bring_up *bring_up) {
    if (!vk_post_clone_applies(bring_up->pod, bring_up->vm))
        return VK_SETUP_NONE;
    if (bring_up->path == VK_PATH_RESTORE && vk_needs_nic_drop(&bring_up->spec))
        return VK_SETUP_NONE;
    if (bring_up->path != VK_PATH_RUN)
        return VK_SETUP_PENDING;
    /* A label says that the VM is of an earlier attempt, which may have been another pod's. */
    return cc_text_is_empty(bring_up->label) ? VK_SETUP_NONE : VK_SETUP_UNKNOWN;
}

static bool has_state(const struct cc_pod *pod, const char *state) {
    return cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), state);
}

static bool failed_with(const struct cc_pod *pod, const char *text) {
    return has_state(pod, CC_STATE_FAILED) && strstr(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_MESSAGE), text);
}

bool vk_ready_has_failed(const struct cc_pod *pod) {
    return failed_with(pod, VK_MESSAGE_NO_LEASE) || failed_with(pod, VK_MESSAGE_NO_EVIDENCE) ||
           (has_state(pod, CC_STATE_FAILED) &&
            cc_text_equal(cc_pod_annotation(pod, CC_KEY_POST_CLONE_STATE), marks[VK_SETUP_FAILED]));
}

enum vk_setup vk_setup_of_found(const struct cc_pod *pod, const struct vk_vm *vm) {
    const char *id = cc_pod_annotation(pod, CC_KEY_VM_ID);
    bool is_published = cc_text_equal(id, vm->id);
    bool is_creating = has_state(pod, CC_STATE_CREATING) || has_state(pod, "");
    struct cc_vm_spec spec;

    for (size_t setup = VK_SETUP_PENDING; is_published && setup < CC_ARRAY_LENGTH(marks); setup++) {
        if (cc_text_equal(cc_pod_annotation(pod, CC_KEY_POST_CLONE_STATE), marks[setup]))
            return (enum vk_setup)setup;
    }
    if (!vk_post_clone_applies(pod, vm) || (is_published && has_state(pod, CC_STATE_READY)))
        return VK_SETUP_NONE;
    cc_vm_spec_parse(&pod->base.meta.annotations, &spec);
    if (vk_needs_nic_drop(&spec))
        return !is_published || is_creating || failed_with(pod, VK_MESSAGE_NO_EVIDENCE) ? VK_SETUP_UNKNOWN
                                                                                        : VK_SETUP_NONE;
    /* A pod that has run and is creating again without an id is in the middle of a wake. */
    if (!boots_its_image(pod, &spec) || cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_RESTORE) ||
        (is_creating && cc_text_is_empty(id) && vk_pod_has_run(pod)))
        return VK_SETUP_PENDING;
    return VK_SETUP_UNKNOWN;
}
