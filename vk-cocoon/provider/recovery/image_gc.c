#include "provider/recovery/image_gc.h"

#include "obs/log.h"
#include "provider/guest/guest.h"
#include "snapshots/drafts.h"
#include "snapshots/images.h"

#define COLLECT_MS 60000 /* new VMs wait for it */

/* The runtime has no record of these, and could take their network for garbage. */
static bool has_guests_of_other_cli(const struct vk_provider *provider) {
    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        if (entry->pod && vk_guest_type_of(entry->pod, entry->vm)->control == VK_CONTROL_RUN_ONLY)
            return true;
    }
    return false;
}

CC_YIELDS static int free_files(const struct vk_provider *provider, bool *has_garbage, struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    CC_DEADLINE_MS(COLLECT_MS);

    if (!*has_garbage || has_guests_of_other_cli(provider))
        return 0;
    *has_garbage = runtime->ops->collect(runtime->ctx, err) != 0;
    return *has_garbage ? err->code : 0;
}

void vk_image_gc_loop(void *provider) {
    const struct vk_snapshots *snapshots = ((struct vk_provider *)provider)->options.snapshots;
    const struct vk_image_preparer *images = vk_snapshots_preparer(snapshots);
    /* The previous process may have died while it imported a draft, and the runtime lists no partial snapshot. */
    bool has_garbage = vk_drafts_are_supported(snapshots);

    while (images && cc_sleep_ms(VK_IMAGE_GC_PASS_MS, NULL) == 0) {
        struct cc_err err = {0};
        int rc = images->remove_unused(images->ctx, &has_garbage, &err);

        if ((free_files(provider, &has_garbage, &err) != 0 || rc != 0) && err.code != CC_CANCELED)
            cc_log_warn("unused images not collected, trying again later", CC_KV("error", err.msg));
    }
}
