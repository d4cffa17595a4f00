#include "provider/host/open_addresses.h"

#include "base/alloc.h"
#include "base/text.h"
#include "obs/log.h"
#include "snapshots/open_addresses.h"

void vk_addresses_save(struct vk_provider *provider, const char *vm_name, const char *snapshot, struct cc_mono began) {
    const struct vk_isolation *isolation = &provider->options.isolation;
    char *document cc_cleanup(cc_free_p) =
        isolation->ops ? isolation->ops->save_addresses(isolation->ctx, vm_name, began) : NULL;

    vk_open_addresses_store(provider->options.snapshots, snapshot, document);
}

void vk_addresses_restore(struct vk_provider *provider, const char *vm_name, const char *snapshot) {
    char *document cc_cleanup(cc_free_p) = vk_open_addresses_load(provider->options.snapshots, snapshot);

    vk_addresses_restore_from(provider, vm_name, document);
}

void vk_addresses_restore_from(struct vk_provider *provider, const char *vm_name, const char *document) {
    const struct vk_isolation *isolation = &provider->options.isolation;
    struct cc_err err = {0};

    if (isolation->ops && !cc_text_is_empty(document) &&
        isolation->ops->restore_addresses(isolation->ctx, vm_name, document, &err) != 0)
        cc_log_warn("the snapshot's open addresses are damaged, the guest has to resolve its names again",
                    CC_KV("vm", vm_name), CC_KV("error", err.msg));
}
