#include "runtime/cocoon_cli.h"

#include <errno.h>
#include <signal.h>

#include "base/alloc.h"
#include "base/text.h"
#include "obs/log.h"
#include "runtime/cli_internal.h"
#include "runtime/cli_phrases.h"
#include "runtime/cli_platform.h"
#include "runtime/cli_records.h"
#include "runtime/save_lock.h"

#define BINARY_DEFAULT "/usr/local/bin/cocoon"
#define ROOT_DEFAULT "/var/lib/cocoon"
#define EXEC_DISCARDED_BYTES ((size_t)4096)
#define ASK_MS 60000
#define QUESTIONS_MAX 16 /* at once */
#define SILENCE_MS 600000

struct vk_cocoon_cli *vk_cocoon_cli_new(const struct vk_cocoon_cli_options *options) {
    struct vk_cocoon_cli *cli = CC_NEW(struct vk_cocoon_cli);

    cli->binary = cc_xstrdup(cc_text_or(options->binary, BINARY_DEFAULT));
    cli->restore_mode = cc_xstrdup(cc_text_or(options->restore_mode, ""));
    cli->save_lock_path = cc_xasprintf("%s/%s", cc_text_or(options->root_directory, ROOT_DEFAULT), VK_SAVE_LOCK_NAME);
    cli->default_network = cc_xstrdup(cc_text_or(options->default_network, ""));
    cli->saves_only = options->saves_only;
    cli->ask_ms = options->ask_ms > 0 ? options->ask_ms : ASK_MS;
    cli->silence_ms = options->silence_ms > 0 ? options->silence_ms : SILENCE_MS;
    cli->host_options = options->host_namespaces;
    cc_semaphore_init(&cli->questions, QUESTIONS_MAX);
    return cli;
}

void vk_cocoon_cli_refuse_boots(struct vk_cocoon_cli *cli, const char *reason) {
    free(cli->boot_refusal);
    cli->boot_refusal = reason ? cc_xstrdup(reason) : NULL;
}

void vk_cocoon_cli_free(struct vk_cocoon_cli *cli) {
    if (!cli)
        return;
    vk_host_namespaces_close(cli->host);
    free(cli->binary);
    free(cli->boot_refusal);
    free(cli->platform);
    free(cli->platform_with_emulation);
    free(cli->restore_mode);
    free(cli->default_network);
    free(cli->save_lock_path);
    free(cli);
}

/* --- queries ------------------------------------------------------------------------------------------------------ */

/* An older cocoon lists the stored state, which is still `running` after the hypervisor has died or the host has
 * rebooted. This is the test that its `vm inspect` makes; cocoon runs in our PID namespace. */
static void mark_dead_vms(struct vk_vm_list *list) {
    for (size_t i = 0; i < list->count; i++) {
        const struct vk_vm *vm = list->items[i];

        if (!vk_vm_is_running(vm) || (vm->pid > 0 && (kill((pid_t)vm->pid, 0) == 0 || errno != ESRCH)))
            continue;
        struct vk_vm *dead = vk_vm_clone(vm);

        dead->state = "stopped (stale)";
        dead->pid = 0;
        list->items[i] = dead;
        vk_vm_unref(vm);
    }
}

CC_YIELDS static int list_once(struct vk_cocoon_cli *cli, struct vk_vm_list *ret, bool *ret_is_silent,
                               struct cc_err *err) {
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    vk_cli_call_init(&call, "vm list", "");
    vk_arguments_vm_list(&call.arguments);
    int rc = vk_cli_ask_json(cli, &call, VK_LIST_BYTES_MAX, err);
    if (rc == 0 && (rc = vk_vm_list_parse(call.out.data, call.out.len, ret, err)) != 0)
        vk_cli_garbage(cli, &call, err);
    if (rc == 0)
        mark_dead_vms(ret);
    *ret_is_silent = rc == 0 && call.out.len == 0;
    return rc;
}

/* No output is an empty list, but may be a fault of the CLI, after which the agent would forget the host's VMs. */
static int vm_list(void *ctx, struct vk_vm_list *ret, struct cc_err *err) {
    bool is_silent;
    int rc = list_once(ctx, ret, &is_silent, err);

    return is_silent ? list_once(ctx, ret, &is_silent, err) : rc;
}

int vk_cli_vm_inspect(void *ctx, const char *id_or_name, const struct vk_vm **ret, struct cc_err *err) {
    struct vk_cocoon_cli *cli = ctx;
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    vk_cli_call_init(&call, "vm inspect", id_or_name);
    int rc = vk_arguments_vm_inspect(&call.arguments, id_or_name, err);
    if (rc != 0)
        return rc;
    rc = vk_cli_ask_json(cli, &call, VK_RECORD_BYTES_MAX, err);
    if (rc == CC_IO && vk_output_says(vk_cli_call_text(&call), VK_PHRASE_VM_ABSENT)) {
        if (err)
            err->code = CC_NOT_FOUND;
        return CC_NOT_FOUND;
    }
    if (rc == 0 && (rc = vk_vm_parse(call.out.data, call.out.len, ret, err)) != 0)
        vk_cli_garbage(cli, &call, err);
    return rc;
}

/* --- changes of one VM -------------------------------------------------------------------------------------------- */

static int vm_start(void *ctx, const char *id, struct cc_err *err) {
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    vk_cli_call_init(&call, "vm start", id);
    int rc = vk_arguments_vm_start(&call.arguments, id, err);
    if (rc == 0)
        rc = vk_cli_await_save(ctx, id, err);
    return rc == 0 ? vk_cli_run_combined(ctx, &call, err) : rc;
}

static int vm_remove(void *ctx, const char *id, struct cc_err *err) {
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    vk_cli_call_init(&call, "vm rm", id);
    int rc = vk_arguments_vm_remove(&call.arguments, id, err);
    if (rc == 0)
        rc = vk_cli_await_save(ctx, id, err);
    if (rc == 0)
        rc = vk_cli_run_combined(ctx, &call, err);
    if (rc == CC_IO && vk_output_says(vk_cli_call_text(&call), VK_PHRASE_VM_ABSENT)) {
        if (err)
            err->code = CC_NOT_FOUND;
        rc = CC_NOT_FOUND;
    }
    return rc;
}

static int vm_resize_nics(void *ctx, const char *id, int nics, struct cc_err *err) {
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    vk_cli_call_init(&call, "vm net", id);
    int rc = vk_arguments_vm_net(&call.arguments, id, nics, err);
    if (rc == 0)
        rc = vk_cli_require(ctx, VK_FEATURE_NICS, err);
    return rc == 0 ? vk_cli_run_combined(ctx, &call, err) : rc;
}

static int vm_reclaim(void *ctx, const char *id, enum vk_reclaim_outcome *ret, struct cc_err *err) {
    struct vk_cocoon_cli *cli = ctx;
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    vk_cli_call_init(&call, "vm reconcile-stale-create", id);
    int rc = vk_arguments_reclaim(&call.arguments, id, err);
    if (rc == 0)
        rc = vk_cli_require(cli, VK_FEATURE_RECLAIM, err);
    if (rc == 0)
        rc = vk_cli_ask_json(cli, &call, VK_RECORD_BYTES_MAX, err);
    if (rc == 0 && (rc = vk_reclaim_parse(call.out.data, call.out.len, ret, err)) != 0)
        vk_cli_garbage(cli, &call, err);
    return rc;
}

/* --- the guest ---------------------------------------------------------------------------------------------------- */

CC_YIELDS static int prepare_exec(struct vk_cocoon_cli *cli, struct vk_cli_call *call,
                                  const struct vk_exec_options *options, bool with_stdin,
                                  struct cc_process_options *ret, struct cc_err *err) {
    bool needs_flag = false;
    int rc = vk_cli_require(cli, VK_FEATURE_EXEC, err);

    if (rc == 0 && with_stdin)
        rc = vk_cli_has_stdin_flag(cli, &needs_flag, err);
    if (rc == 0)
        rc = vk_arguments_exec(&call->arguments, options, needs_flag, err);
    return rc == 0 ? vk_cli_options(cli, call, ret, err) : rc;
}

static int vm_exec(void *ctx, const struct vk_exec_options *options, struct cc_buf *output, int *ret_exit_code,
                   struct cc_err *err) {
    struct vk_cocoon_cli *cli = ctx;
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);
    struct cc_process_options process;
    struct cc_exit exit = {0};

    vk_cli_call_init(&call, "vm exec", options->vm_id);
    int rc = prepare_exec(cli, &call, options, options->input_bytes > 0, &process, err);
    if (rc != 0)
        return cc_err_wrap(err, "cocoon vm exec"), rc;
    if (!output) {
        cc_buf_init(&call.out, EXEC_DISCARDED_BYTES);
        output = &call.out;
    }
    /* The command is not logged: its environment may hold secrets. */
    cc_log_debug("cocoon vm exec", CC_KV("vm", options->vm_id));
    rc = cc_process_run_with(&process, options->input, options->input_bytes, output, NULL, &exit, err);
    if (rc != 0)
        return vk_cli_start_failed(cli, call.verb, rc, err);
    *ret_exit_code = vk_exec_code_of(&exit);
    return 0;
}

int vk_exec_code_of(const struct cc_exit *exit) {
    return exit->signal != 0 ? 128 + exit->signal : exit->status;
}

int vk_cocoon_cli_exec_start(struct vk_cocoon_cli *cli, const struct vk_exec_options *options, bool with_stdin,
                             struct cc_process **ret, struct cc_err *err) {
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);
    struct cc_process_options process;

    vk_cli_call_init(&call, "vm exec", options->vm_id);
    int rc = prepare_exec(cli, &call, options, with_stdin, &process, err);
    if (rc != 0)
        return cc_err_wrap(err, "cocoon vm exec"), rc;
    cc_log_debug("cocoon vm exec", CC_KV("vm", options->vm_id));
    process.in = with_stdin ? CC_STDIO_PIPE : CC_STDIO_NULL;
    process.out = process.error = CC_STDIO_PIPE;
    rc = cc_process_start(&process, ret, err);
    return rc == 0 ? 0 : vk_cli_start_failed(cli, call.verb, rc, err);
}

int vk_cocoon_cli_logs(struct vk_cocoon_cli *cli, const char *id, int64_t lines, struct cc_buf *into,
                       struct cc_err *err) {
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    vk_cli_call_init(&call, "vm logs", id);
    int rc = vk_arguments_logs(&call.arguments, id, lines, err);
    if (rc == 0)
        rc = vk_cli_require(cli, VK_FEATURE_LOGS, err);
    if (rc == 0)
        rc = vk_cli_run_json(cli, &call, into->limit - into->len, err);
    if (rc == 0)
        rc = cc_buf_append(into, call.out.data, call.out.len);
    return rc;
}

static const struct vk_runtime_ops cli_ops = {
    .require = vk_cli_require,
    .hypervisor = vk_cli_hypervisor,
    .platform = vk_cli_platform,
    .snapshot_platform = vk_cli_snapshot_platform,
    .list = vm_list,
    .inspect = vk_cli_vm_inspect,
    .clone = vk_cli_vm_clone,
    .run = vk_cli_vm_run,
    .start = vm_start,
    .remove = vm_remove,
    .resize_nics = vm_resize_nics,
    .exec = vm_exec,
    .reclaim_stale_create = vm_reclaim,
    .snapshot_save = vk_cli_snapshot_save,
    .snapshot_save_for_forks = vk_cli_snapshot_save_for_forks,
    .hibernate = vk_cli_hibernate,
    .hibernate_for_resume = vk_cli_hibernate_for_resume,
    .restore = vk_cli_restore,
    .await_save = vk_cli_await_save,
    .snapshot_inspect = vk_cli_snapshot_inspect,
    .snapshot_remove = vk_cli_snapshot_remove,
    .snapshot_list = vk_cli_snapshot_list,
    .snapshot_export = vk_cli_snapshot_export,
    .snapshot_import = vk_cli_snapshot_import,
    .has_drafts = vk_cli_has_drafts,
    .draft_import = vk_cli_draft_import,
    .image_present = vk_cli_image_present,
    .image_pull = vk_cli_image_pull,
    .image_remove = vk_cli_image_remove,
    .collect = vk_cli_collect,
    .image_import = vk_cli_image_import,
    .image_pull_tar = vk_cli_image_pull_tar,
    .transfer_finish = vk_cli_transfer_finish,
    .transfer_free = vk_cli_transfer_free,
    .watch = vk_cli_watch,
};

struct vk_runtime vk_cocoon_cli_port(struct vk_cocoon_cli *cli) {
    return (struct vk_runtime){.ops = &cli_ops, .ctx = cli};
}
