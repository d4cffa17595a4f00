#include "runtime/resumable.h"

#include "base/text.h"
#include "meta/platform.h"
#include "meta/runtime.h"
#include "obs/log.h"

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

/* This also covers a cocoon-qemu that is too old to report its platform. */
static int check_runtime(const struct vk_runtime *runtime, const struct vk_snapshot_record *record, const char *name,
                         struct cc_err *err) {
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

static const char *offered_by(const struct vk_runtime *runtime) {
    return runtime->ops->platform ? cc_text_or(runtime->ops->platform(runtime->ctx), "") : "";
}

/* A failure only costs an attempt on a wrong host, so it holds up neither a save nor a resume. */
CC_YIELDS static const char *needed_by(const struct vk_runtime *runtime, const char *snapshot, const char *directory,
                                       struct cc_arena *arena) {
    const char *needed = "";
    struct cc_err err = {0};

    if (!*offered_by(runtime) ||
        runtime->ops->snapshot_platform(runtime->ctx, snapshot, directory, arena, &needed, &err) == 0)
        return needed;
    if (err.code != CC_CANCELED)
        cc_log_warn("the platform of a snapshot could not be read", CC_KV("error", err.msg));
    return "";
}

static const char *runtime_of(const struct vk_snapshot_record *record) {
    if (!record || cc_text_is_empty(record->hypervisor))
        return "";
    return cc_hypervisor_is_cocoon_qemu(record->hypervisor) ? record->hypervisor : CC_TRAIT_CLI;
}

int vk_platform_check(const struct vk_runtime *runtime, const struct vk_resume_source *source, struct cc_arena *arena,
                      const char **ret_needed, struct cc_err *err) {
    const char *needed =
        cc_text_or(needed_by(runtime, source->snapshot, source->directory, arena), runtime_of(source->record));
    const char *essentials = cc_platform_essentials(needed, arena);
    const char *missing = cc_platform_missing(essentials, offered_by(runtime), arena);

    *ret_needed = essentials;
    if (!*missing) {
        missing = cc_platform_missing(needed, offered_by(runtime), arena);
        /* The missing traits come right after the essential ones, because messages truncate a long list. */
        *ret_needed = cc_platform_union(cc_platform_union(essentials, missing, arena), needed, arena);
    }
    int rc = check_runtime(runtime, source->record, source->name, err);

    if (rc != 0 || !*missing)
        return rc;
    return cc_err_set(err, CC_UNSUPPORTED, "this node cannot resume %s; the snapshot is kept, and needs %s",
                      source->name, cc_platform_describe(missing, arena));
}

void vk_platform_annotate(const struct vk_runtime *runtime, const char *snapshot, struct cc_strmap *annotations,
                          struct cc_arena *arena) {
    const char *needed = needed_by(runtime, snapshot, "", arena);

    if (!*needed && cc_text_starts_with(offered_by(runtime), CC_TRAIT_CLI))
        needed = offered_by(runtime);
    needed = cc_platform_essentials(needed, arena);
    if (*needed)
        cc_strmap_set(annotations, arena, CC_ANNOTATION_PLATFORM, needed);
}
