#include "runtime/resumable.h"

#include "base/text.h"
#include "meta/runtime.h"

#define PCI_SLOTS 32
#define FIXED_DEVICES 5 /* host bridge, console, entropy source, watchdog, vsock */
#define BALLOON_FROM_BYTES (INT64_C(256) << 20)

/* A clone adds its NICs while the guest is paused, and the old ones keep their slots until the guest releases them. */
static size_t slots_of_clone(const struct vk_vm *vm) {
    bool has_balloon = !vm->is_windows && (vm->memory_bytes == 0 || vm->memory_bytes >= BALLOON_FROM_BYTES);

    return FIXED_DEVICES + (size_t)has_balloon + vm->disk_count + 2 * vm->nic_count;
}

bool vk_vm_is_resumable(const struct vk_vm *vm) {
    return !vm || vm->disk_count == 0 || !cc_text_equal(vm->hypervisor, "cloud-hypervisor") ||
           slots_of_clone(vm) <= PCI_SLOTS;
}

int vk_vm_check_resumable(const struct vk_vm *vm, struct cc_err *err) {
    if (vk_vm_is_resumable(vm))
        return 0;
    return cc_err_set(err, CC_UNSUPPORTED,
                      "vm %s cannot resume from a snapshot, so it keeps running: its image has too many layers, and a "
                      "resume needs %zu of %d PCI slots; copy its data out, then delete the pod to boot a new guest",
                      vm->name, slots_of_clone(vm), PCI_SLOTS);
}

int vk_snapshot_check_runtime(const struct vk_runtime *runtime, const struct vk_snapshot_record *record,
                              const char *name, struct cc_err *err) {
    const char *own = runtime->ops->hypervisor ? runtime->ops->hypervisor(runtime->ctx) : NULL;

    if (!own || !record || cc_text_is_empty(record->hypervisor))
        return 0;
    if (cc_hypervisor_is_cocoon_qemu(own) && cc_text_equal(record->hypervisor, "qemu-tcg"))
        return 0; /* a host with KVM can still emulate */
    if (*own ? cc_text_equal(record->hypervisor, own) : !cc_hypervisor_is_cocoon_qemu(record->hypervisor))
        return 0;
    return cc_err_set(err, CC_UNSUPPORTED,
                      "snapshot %s was taken on %.40s and this node uses %s; the snapshot is kept: run the pod on a "
                      "node with the same runtime and accelerator",
                      name, record->hypervisor, cc_text_or(own, "the cocoon CLI"));
}
