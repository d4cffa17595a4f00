/* Removes images, and frees their files. `cocoon gc` deletes every network namespace without a VM record, and a create
 * makes the namespace first. So the two never run at the same time. */
#include "runtime/cli_internal.h"
#include "runtime/cli_phrases.h"

#define GAP_POLL_MS 100

int vk_cli_begin_create(struct vk_cocoon_cli *cli, struct cc_err *err) {
    while (cli->is_collecting) {
        if (cc_sleep_ms(GAP_POLL_MS, err) != 0)
            return err->code;
    }
    cli->creates++;
    return 0;
}

int vk_cli_end_create(struct vk_cocoon_cli *cli, int rc) {
    cli->creates--;
    return rc;
}

int vk_cli_image_remove(void *ctx, const char *name, struct cc_err *err) {
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    vk_cli_call_init(&call, "image rm", name);
    int rc = vk_arguments_image_remove(&call.arguments, name, err);

    if (rc == 0)
        rc = vk_cli_run_combined(ctx, &call, err);
    return rc == CC_IO && vk_output_says(vk_cli_call_text(&call), VK_PHRASE_IMAGE_ABSENT) ? 0 : rc;
}

int vk_cli_collect(void *ctx, struct cc_err *err) {
    struct vk_cocoon_cli *cli = ctx;
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    vk_cli_call_init(&call, "gc", "");
    vk_arguments_collect(&call.arguments);
    while (cli->creates > 0) {
        if (cc_sleep_ms(GAP_POLL_MS, err) != 0)
            return err->code;
    }
    cli->is_collecting = true;
    int rc = vk_cli_run_combined(cli, &call, err);

    cli->is_collecting = false;
    return rc;
}
