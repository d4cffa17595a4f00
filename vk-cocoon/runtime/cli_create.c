/* `vm run` and `vm clone`. Both return the record that `vm inspect` would print.
 *
 * A clone's size, image and hypervisor come from the snapshot. A record without `id` is an error. A refused restore
 * mode is retried once with `copy`, also for a restore. If the record of a run is not `running` or has pid 0, the
 * result of one inspect replaces it.
 *
 * Memory below 512 MiB and storage below 10 GiB are refused without a call. A pod without a network gets
 * `VK_DEFAULT_NETWORK`; `auto` passes `cocoon-dhcp` and, if that network is absent, runs again without the flag.
 *
 * A guest with exactly the backend `cloud-hypervisor` and the OS `windows` is hibernated without its NIC, so its
 * restore adds one. */
#include <inttypes.h>

#include "base/alloc.h"
#include "base/text.h"
#include "obs/log.h"
#include "runtime/cli_internal.h"
#include "runtime/cli_phrases.h"
#include "runtime/cli_records.h"
#include "runtime/resources.h"

#define INSPECT_ATTEMPTS 3
#define INSPECT_PAUSE_MS 200

/* *ret is left alone if this cocoon prints no record. */
CC_YIELDS static int create(struct vk_cocoon_cli *cli, struct vk_cli_call *call, const struct vk_vm **ret,
                            struct cc_err *err) {
    int rc = vk_cli_run_json(cli, call, VK_RECORD_BYTES_MAX, err);

    if (rc != 0 || (call->arguments.missing & VK_FEATURE_JSON_OUTPUT))
        return rc;
    rc = vk_vm_parse(call->out.data, call->out.len, ret, err);
    if (rc != 0)
        vk_cli_garbage(cli, call, err);
    return rc;
}

static bool is_inconclusive(int rc) {
    return rc != 0 && rc != CC_NOT_FOUND && rc != CC_CANCELED && rc != CC_TIMEOUT;
}

/* A clone prints its record without pid and sockets, and a run may print the one from before the start. Metrics and
 * idle detection need the pid. The VM exists in any case, so the printed record is used if every inspect fails. */
CC_YIELDS static int complete_record(struct vk_cocoon_cli *cli, const char *name, const struct vk_vm *take_printed,
                                     const struct vk_vm **ret, struct cc_err *err) {
    if (take_printed && vk_vm_is_running(take_printed) && take_printed->pid > 0) {
        *ret = take_printed;
        return 0;
    }
    const char *reference = take_printed ? take_printed->id : name;
    int rc = vk_cli_vm_inspect(cli, reference, ret, err);

    for (int attempt = 1; attempt < INSPECT_ATTEMPTS && is_inconclusive(rc); attempt++) {
        rc = cc_sleep_ms(INSPECT_PAUSE_MS, err);
        if (rc == 0)
            rc = vk_cli_vm_inspect(cli, reference, ret, err);
    }
    if (take_printed && is_inconclusive(rc)) {
        cc_log_warn("a new vm could not be inspected; it has no metrics until it or vk-cocoon restarts",
                    CC_KV("vm", name), CC_KV("error", err ? err->msg : NULL));
        *ret = take_printed;
        return 0;
    }
    vk_vm_unref(take_printed);
    return rc;
}

CC_YIELDS static int clone_in_mode(struct vk_cocoon_cli *cli, const struct vk_clone_options *options,
                                   const struct vk_vm **ret, struct cc_err *err) {
    const char *mode = vk_cli_restore_mode(cli, options->backend, options->os);

    for (bool is_retry = false;; is_retry = true) {
        struct vk_cli_call call cc_cleanup(vk_cli_call_done);

        vk_cli_call_init(&call, "vm clone", options->name);
        call.arguments.missing = cli->features.missing;
        call.arguments.shares = options->may_share && cli->features.can_share;
        int rc = vk_arguments_clone(&call.arguments, options, mode, err);
        if (rc == 0)
            rc = create(cli, &call, ret, err);
        cli->restores_by_copy |= is_retry && rc == 0;
        if (rc != CC_IO || !vk_cli_fall_back_to_copy(&call, &mode))
            return rc;
    }
}

int vk_cli_vm_clone(void *ctx, const struct vk_clone_options *options, const struct vk_vm **ret, struct cc_err *err) {
    const struct vk_vm *printed = NULL;
    int rc = cc_text_is_empty(options->from_dir) ? 0 : vk_cli_require(ctx, VK_FEATURE_FROM_DIR, err);

    if (rc == 0 && options->nics >= 0)
        rc = vk_cli_require(ctx, VK_FEATURE_NICS, err);
    if (rc == 0)
        rc = vk_cli_begin_create(ctx, err);
    if (rc == 0)
        rc = vk_cli_end_create(ctx, clone_in_mode(ctx, options, &printed, err));
    return rc == 0 ? complete_record(ctx, options->name, printed, ret, err) : rc;
}

/* A clone needs none of this: cocoon records the network in the snapshot, and the clone inherits it. */
CC_YIELDS static int run_on_network(struct vk_cocoon_cli *cli, struct vk_run_options options, const struct vk_vm **ret,
                                    struct cc_err *err) {
    bool is_guess = cc_text_is_empty(options.network) && cc_text_equal(cli->default_network, "auto");

    options.network = is_guess ? VK_DHCP_NETWORK : cc_text_or(options.network, cli->default_network);
    for (;; is_guess = false, options.network = "") {
        struct vk_cli_call call cc_cleanup(vk_cli_call_done);

        vk_cli_call_init(&call, "vm run", options.name);
        call.arguments.missing = cli->features.missing;
        int rc = vk_arguments_run(&call.arguments, &options, err);
        if (rc == 0)
            rc = create(cli, &call, ret, err);
        if (rc != CC_IO || !is_guess || !vk_output_says(vk_cli_call_text(&call), VK_PHRASE_NO_DHCP_NETWORK))
            return rc;
        cc_log_warn("the host has no network " VK_DHCP_NETWORK
                    ", so the guest joins the first CNI configuration, which "
                    "may be the pod network; set VK_DEFAULT_NETWORK",
                    CC_KV("vm", options.name));
    }
}

/* cocoon's default is public, and it enables SSH logins with it. cocoon uses the flag only for Linux cloud images, so
 * the type of the image need not be known here. The real loop takes its random numbers from getrandom(2). */
static char *new_password(void) {
    return cc_xasprintf("%016" PRIx64 "%016" PRIx64, cc_random(), cc_random());
}

int vk_cli_vm_run(void *ctx, const struct vk_run_options *options, const struct vk_vm **ret, struct cc_err *err) {
    struct vk_cocoon_cli *cli = ctx;
    char *password cc_cleanup(cc_free_p) = new_password();
    struct vk_run_options run = *options;
    const struct vk_vm *printed = NULL;
    int rc =
        cli->boot_refusal ? cc_err_set(err, CC_UNAVAILABLE, "%s", cli->boot_refusal) : vk_run_sizes_check(options, err);

    if (!run.password)
        run.password = password;
    if (rc == 0)
        rc = vk_cli_begin_create(cli, err);
    if (rc == 0)
        rc = vk_cli_end_create(cli, run_on_network(cli, run, &printed, err));
    return rc == 0 ? complete_record(cli, options->name, printed, ret, err) : rc;
}
