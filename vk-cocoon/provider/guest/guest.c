#include "provider/guest/guest.h"

#include "base/alloc.h"
#include "base/text.h"
#include "provider/guest/linux.h"
#include "provider/guest/macos.h"
#include "provider/guest/unmanaged.h"
#include "provider/guest/windows.h"
#include "provider/state/guest_facts.h"

const struct vk_guest_type *vk_guest_type_of(const struct cc_pod *pod, const struct vk_vm *vm) {
    const char *os = cc_pod_annotation(pod, CC_KEY_OS);
    char *trimmed cc_cleanup(cc_free_p) = vm ? NULL : cc_text_trim(os);

    if (!cc_pod_is_managed(pod))
        return &vk_unmanaged_guest;
    if (vm ? vk_vm_is_macos(vm) : cc_text_equal_fold(trimmed, "macos"))
        return &vk_macos_guest;
    if (!cc_text_equal(os, "windows"))
        return &vk_linux_guest;
    return cc_text_equal(cc_pod_annotation(pod, CC_KEY_BACKEND), "cloud-hypervisor") ? &vk_windows_hotplug_guest
                                                                                     : &vk_windows_guest;
}

const char *vk_post_clone_kind(const struct cc_vm_spec *spec) {
    if (cc_text_equal(spec->os, "windows"))
        return "windows";
    return cc_text_equal(spec->backend, "firecracker") ? "linux_fc" : "linux_static";
}

bool vk_post_clone_is_needed(const struct cc_vm_spec *spec, const struct vk_vm *vm) {
    if (cc_text_equal(spec->os, "windows") || vk_is_firecracker(spec, vm))
        return true;
    for (size_t i = 0; i < vm->nic_count; i++) {
        if (vm->nics[i].is_static)
            return true;
    }
    return false;
}

static bool boots_its_image(const struct cc_pod *pod) {
    return cc_text_equal_fold(cc_pod_annotation(pod, CC_KEY_MODE), "run") && !vk_pod_has_source(pod);
}

bool vk_post_clone_applies(const struct cc_pod *pod, const struct vk_vm *vm) {
    /* A guest that is saved without its NIC was either booted, or woken with a new one. */
    return !(vk_guest_type_of(pod, vm)->drop_nic && boots_its_image(pod)) && vk_clone_needs_setup(pod, vm);
}

bool vk_clone_needs_setup(const struct cc_pod *pod, const struct vk_vm *vm) {
    struct cc_vm_spec spec;

    cc_vm_spec_parse(&pod->base.meta.annotations, &spec);
    return vk_guest_type_of(pod, vm)->setup_command && vk_post_clone_is_needed(&spec, vm);
}

enum vk_setup vk_setup_of_found(const struct cc_pod *pod, const struct vk_vm *vm) {
    enum vk_phase phase = vk_pod_phase(pod);
    bool is_published = cc_text_equal(cc_pod_annotation(pod, CC_KEY_VM_ID), vm->id);
    bool is_creating = phase == VK_PHASE_CREATING || phase == VK_PHASE_NONE;
    bool lacks_evidence = vk_phase_is_failed(phase) && cc_pod_reason(pod) == CC_POD_REASON_SNAPSHOT_UNKNOWN;

    for (enum vk_setup setup = VK_SETUP_PENDING; is_published && setup < VK_SETUP_COUNT; setup++) {
        if (cc_text_equal(cc_pod_annotation(pod, CC_KEY_POST_CLONE_STATE), vk_setup_mark(setup)))
            return setup;
    }
    if (!vk_post_clone_applies(pod, vm) || (is_published && phase == VK_PHASE_READY))
        return VK_SETUP_NONE;
    if (vk_guest_type_of(pod, vm)->drop_nic)
        return !is_published || is_creating || lacks_evidence ? VK_SETUP_UNKNOWN : VK_SETUP_NONE;
    /* A pod that has run and is creating again without an id is in the middle of a wake. */
    if (!boots_its_image(pod) || cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_RESTORE) ||
        (is_creating && !vk_pod_has_id(pod) && vk_pod_has_run(pod)))
        return VK_SETUP_PENDING;
    return VK_SETUP_UNKNOWN;
}

static bool locks_by_default(const struct cc_pod *pod) {
    return vk_guest_type_of(pod, NULL) == &vk_linux_guest && cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_LOCK_ROOT));
}

void vk_guest_note_boot(struct vk_entry *entry, const struct cc_pod *pod) {
    if (locks_by_default(pod))
        vk_guest_set_new(entry);
}

static bool shows_no_guest(const struct cc_pod *pod) {
    return !vk_pod_has_id(pod) && !vk_pod_has_run(pod) && !cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_RESTORE);
}

bool vk_guest_would_seem_new(const struct cc_pod *pod) {
    return shows_no_guest(pod) && boots_its_image(pod) && locks_by_default(pod) &&
           cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_GUEST_AGENT));
}

void vk_guest_note_found(struct vk_entry *entry, const struct cc_pod *pod) {
    if (vk_guest_type_of(pod, NULL)->control != VK_CONTROL_FULL || vk_pod_is_untouched(pod) || !shows_no_guest(pod))
        return;
    if (vk_guest_would_seem_new(pod))
        vk_guest_set_new(entry);
    else if (!boots_its_image(pod))
        vk_guest_set_needs_identity(entry, true);
}
