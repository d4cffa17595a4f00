/* snapshot save, vm hibernate and vm restore: one at a time for each VM, and never killed (cli_detached.c).
 *
 * Hibernate is unsupported, without effect, when the help lacks `vm hibernate` or `vm restore`, when cocoon says so,
 * and with `VK_HIBERNATE_METHOD=save` (decision 82). In the first two cases the node refuses to hibernate a pod, unless
 * that variable is set.
 *
 * The description of a guest's snapshot is a stored format: `vk-cocoon hibernate vm=<id> started=<started_at>`, or
 * `save` in place of `hibernate`. After a crash it tells whether the VM has run since (decision 94). */
#include "base/text.h"
#include "runtime/cli_internal.h"
#include "runtime/cli_phrases.h"
#include "runtime/save_procedure.h"

struct save {
    struct vk_cocoon_cli *cli;
    const struct vk_cli_claim *claim;
    bool stops_vm, shares;
    const char *description;
};

static int save_once(void *ctx, const char *snapshot, const char *vm_id, struct cc_buf *output, struct cc_err *err) {
    const struct save *save = ctx;
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    vk_cli_call_init(&call, save->stops_vm ? "vm hibernate" : "snapshot save", snapshot);
    call.claim = save->claim;
    call.arguments.shares = save->shares;
    int rc = save->stops_vm ? vk_arguments_hibernate(&call.arguments, snapshot, vm_id, save->description, err)
                            : vk_arguments_snapshot_save(&call.arguments, snapshot, vm_id, save->description, err);
    if (rc == 0)
        rc = vk_cli_run_combined(save->cli, &call, err);
    if (rc != CC_IO)
        return rc;

    const char *text = vk_cli_call_text(&call);
    /* cocoon says both before it checks the name or pauses the guest. */
    if (save->stops_vm &&
        (vk_output_says(text, VK_PHRASE_NO_HIBERNATE) || vk_output_says(text, VK_PHRASE_UNKNOWN_WORD))) {
        if (err)
            err->code = CC_UNSUPPORTED;
        return CC_UNSUPPORTED;
    }
    cc_buf_puts(output, text);
    return rc;
}

static int remove_once(void *ctx, const char *snapshot, struct cc_buf *output, struct cc_err *err) {
    const struct save *save = ctx;

    return vk_cli_snapshot_remove_once(save->cli, snapshot, output, err);
}

static int is_running(void *ctx, const char *vm_id, bool *ret, struct cc_err *err) {
    const struct save *save = ctx;
    const struct vk_vm *vm = NULL;
    int rc = vk_cli_vm_inspect(save->cli, vm_id, &vm, err);

    if (rc == 0)
        *ret = vk_vm_is_running(vm);
    vk_vm_unref(vm);
    return rc;
}

/* The claim spans the whole procedure. A VM that an earlier hibernate has paused still counts as running, and the
 * holder of the name would then be the snapshot that this hibernate is about to leave as the guest's only state. */
static int run_save(struct save save, const char *snapshot, const char *vm_id, struct cc_err *err) {
    struct vk_cli_claim claim cc_cleanup(vk_cli_claim_done) = {0};
    const struct vk_save_steps steps = {
        .save = save_once, .remove = remove_once, .is_running = is_running, .ctx = &save};
    int rc = vk_cli_claim(save.cli, vm_id, &claim, err);

    save.claim = &claim;
    return rc == 0 ? vk_save_procedure(&steps, snapshot, vm_id, err) : rc;
}

static int save_running(struct save save, const char *snapshot, const char *vm_id, struct cc_err *err) {
    if (!cc_text_is_empty(save.description))
        vk_cli_check_if_unknown(save.cli);
    if (vk_cli_require(save.cli, VK_FEATURE_DESCRIPTION, NULL) != 0)
        save.description = "";
    return run_save(save, snapshot, vm_id, err);
}

int vk_cli_snapshot_save(void *ctx, const char *snapshot, const char *vm_id, const char *description,
                         struct cc_err *err) {
    return save_running((struct save){.cli = ctx, .description = description}, snapshot, vm_id, err);
}

static bool maps_snapshots(const struct vk_cocoon_cli *cli) {
    return cli->features.can_share && !cc_text_equal(vk_cli_restore_mode(cli, "", ""), "copy");
}

int vk_cli_snapshot_save_for_forks(void *ctx, const char *snapshot, const char *vm_id, const char *description,
                                   struct cc_err *err) {
    return save_running((struct save){.cli = ctx, .shares = maps_snapshots(ctx), .description = description}, snapshot,
                        vm_id, err);
}

static int save_stopping(struct save save, const char *snapshot, const char *vm_id, struct cc_err *err) {
    struct vk_cocoon_cli *cli = save.cli;

    if (cli->saves_only)
        return cc_err_set(err, CC_UNSUPPORTED, "hibernate vm %s: VK_HIBERNATE_METHOD is save", vm_id);
    vk_cli_check_if_unknown(cli);
    if (cli->features.missing & VK_FEATURE_HIBERNATE)
        return cc_err_set(err, CC_UNSUPPORTED, "hibernate vm %s: cocoon %s lacks `vm hibernate` or `vm restore`", vm_id,
                          cli->features.version);
    save.stops_vm = true;
    save.shares = save.shares && maps_snapshots(cli);
    return run_save(save, snapshot, vm_id, err);
}

int vk_cli_hibernate(void *ctx, const char *snapshot, const char *vm_id, const char *description, struct cc_err *err) {
    return save_stopping((struct save){.cli = ctx, .description = description}, snapshot, vm_id, err);
}

int vk_cli_hibernate_for_resume(void *ctx, const char *snapshot, const char *vm_id, const char *description,
                                struct cc_err *err) {
    return save_stopping((struct save){.cli = ctx, .shares = true, .description = description}, snapshot, vm_id, err);
}

/* *ret: "" = no flag. */
static int find_restore_mode(struct vk_cocoon_cli *cli, const char *vm_id, const char **ret, struct cc_err *err) {
    const struct vk_vm *vm = NULL;
    int rc = vk_cli_vm_inspect(cli, vm_id, &vm, err);

    if (rc != 0)
        return rc;
    vk_cli_check_if_unknown(cli);
    *ret = vk_cli_restore_mode(cli, vm->hypervisor, vm->is_windows ? "windows" : "");
    vk_vm_unref(vm);
    return 0;
}

int vk_cli_restore(void *ctx, const char *vm_id, const char *snapshot, struct cc_err *err) {
    struct vk_cocoon_cli *cli = ctx;
    struct vk_cli_claim claim cc_cleanup(vk_cli_claim_done) = {0};
    const char *mode = "";
    int rc = vk_cli_claim(cli, vm_id, &claim, err);

    if (rc == 0)
        rc = find_restore_mode(cli, vm_id, &mode, err);
    if (rc != 0)
        return rc;
    for (bool is_retry = false;; is_retry = true) {
        struct vk_cli_call call cc_cleanup(vk_cli_call_done);

        vk_cli_call_init(&call, "vm restore", vm_id);
        call.claim = &claim;
        call.arguments.shares = cli->features.can_share;
        rc = vk_arguments_restore(&call.arguments, vm_id, snapshot, mode, err);
        if (rc == 0)
            rc = vk_cli_run_combined(cli, &call, err);
        cli->restores_by_copy |= is_retry && rc == 0;
        if (rc != CC_IO || !vk_cli_fall_back_to_copy(&call, &mode))
            return rc;
    }
}
