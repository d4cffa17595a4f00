#include "provider/ops/disk_boot.h"

#include <inttypes.h>

#include "base/text.h"
#include "meta/mounts.h"
#include "meta/reboot.h"
#include "provider/host/vms.h"
#include "provider/ops/ready_agent.h"
#include "provider/ops/reboot_calls.h"
#include "provider/ops/reboot_report.h"
#include "provider/state/guest_facts.h"
#include "provider/state/pods.h"
#include "runtime/guest_calls.h"

#define CALL_MS 30000
#define PAUSE_MS 500

bool vk_disk_boot_is_pending(const struct cc_pod *pod) {
    const char *digest = cc_pod_annotation(pod, CC_KEY_BOOT_FROM);
    struct cc_memory_id saved = cc_memory_id_parse(cc_pod_annotation(pod, CC_KEY_SNAPSHOT));
    enum vk_phase phase = vk_pod_phase(pod);

    return *digest && !vk_pod_has_id(pod) && (!*saved.digest || cc_text_equal(saved.digest, digest)) &&
           (phase == VK_PHASE_CREATING || vk_phase_is_failed(phase));
}

static bool is_plain(const struct vk_vm *vm) {
    return vk_guest_calls_of(vm)->has_guest_program;
}

/* 0 means that the guest has no agent to wait for. */
static int64_t limit_seconds(const struct vk_op *op, const struct vk_vm *vm) {
    int64_t seconds = vk_agent_timeout_of(op->pod, vm);

    if (is_plain(vm))
        return seconds > 0 ? seconds : VK_AGENT_WAIT_DEFAULT_S;
    return vk_guest_lacks_agent(op->entry) ? 0 : seconds;
}

CC_YIELDS static bool responds(struct vk_op *op, const struct vk_vm *vm) {
    CC_DEADLINE_MS(CALL_MS);

    return vk_reboot_ping(op, vm);
}

CC_YIELDS static bool has_stopped(struct vk_op *op, const struct vk_vm *vm) {
    bool is_running;
    int rc = vk_vm_runs(op->provider, vm->id, &is_running, &(struct cc_err){0});

    return rc == CC_NOT_FOUND || (rc == 0 && !is_running);
}

/* A guest that is not bound is never paused for lack of space. Only an image with its own init can write much before
 * its agent starts. */
static bool uses_reserve(const struct vk_op *op, const struct vk_vm *vm, int64_t spare_before) {
    int64_t spare = is_plain(vm) ? 0 : vk_space_spare(op->provider);

    return spare < 0 && spare < spare_before;
}

static bool is_unwanted(const struct vk_op *op) {
    return op->provider->is_shutting_down || vk_inbox_has_delete(op->entry) ||
           cc_object_is_deleting(&vk_entry_newest(op->entry, op->pod)->base.meta);
}

int vk_disk_boot_remove(struct vk_op *op, const struct vk_vm *vm, struct cc_err *err) {
    if (vk_remove_and_verify(op->provider, vm->id, err) != 0)
        return cc_err_wrap(err, "remove vm %s, which has not booted", vm->name);
    vk_leases_release(op->provider, vm);
    return 0;
}

/* While the CLI fails, no guest responds. The VM then stays, and the next attempt waits for it again. */
CC_YIELDS static int abandon(struct vk_op *op, const struct vk_vm *vm, enum cc_pod_reason reason, const char *cause,
                             struct cc_err *err) {
    int rc = vk_vm_runs(op->provider, vm->id, &(bool){false}, err);

    if (rc != 0 && rc != CC_NOT_FOUND)
        return cc_err_wrap(err, "inspect vm %s, which has not booted", vm->name);
    if (vk_disk_boot_remove(op, vm, err) != 0)
        return err->code;
    return vk_op_fail_for(op, reason, cc_err_set(err, CC_UNAVAILABLE, "boot the disk of vm %s: %s", vm->name, cause));
}

/* After this write the operator no longer cancels the boot. */
CC_YIELDS static int commit(struct vk_op *op, const struct vk_vm *vm, struct cc_err *err) {
    bool is_terminating = false;

    if (vk_reboot_report(op, &(struct cc_pair){CC_KEY_BOOT_PENDING, NULL}, 1, &is_terminating, err) != 0)
        return err->code;
    return is_terminating ? abandon(op, vm, CC_POD_REASON_NONE, "its pod is being deleted", err) : 0;
}

int vk_disk_boot_await(struct vk_op *op, const struct vk_vm *vm, struct cc_err *err) {
    int64_t seconds = limit_seconds(op, vm), spare = vk_space_spare(op->provider);
    struct cc_mono end = cc_mono_add_ms(cc_now_mono(), seconds * 1000);

    while (seconds > 0 && !responds(op, vm)) {
        const char *cause = NULL;

        if (cc_sleep_ms(PAUSE_MS, err) != 0)
            return cc_err_wrap(err, "wait for the boot of vm %s", vm->name);
        if (is_unwanted(op))
            return abandon(op, vm, CC_POD_REASON_NONE, "its pod is being deleted, or its host shuts down", err);
        if (has_stopped(op, vm))
            cause = *cc_pod_annotation(op->pod, CC_KEY_BOOT_MOUNTS)
                        ? "the VM stopped before its guest responded; check that each mount's subPath and mountPath "
                          "can be a directory"
                        : "the VM stopped before its guest responded, so its file system may be damaged or full";
        else if (uses_reserve(op, vm, spare))
            cause = "the host ran short of disk space before the guest responded";
        else if (!cc_mono_is_before(cc_now_mono(), end))
            cause = cc_arena_printf(
                &op->arena, "the guest did not respond within %" PRId64 "s (guestAgentTimeoutSeconds)", seconds);
        if (cause)
            return abandon(op, vm, CC_POD_REASON_NOT_BOOTED, cause, err);
    }
    return commit(op, vm, err);
}
