#include "provider/host/orphans.h"

#include "obs/log.h"
#include "provider/host/vm_owners.h"
#include "provider/state/names.h"

void vk_orphan_handle(struct vk_provider *provider, const struct vk_vm *vm) {
    if (!vk_set_aside_id(provider, vm->name)) {
        cc_metric_add(provider->metrics.orphan_vm, 1, NULL);
        cc_log_warn("vm without a pod", CC_KV("vm", vm->name), CC_KV("id", vm->id), CC_KV("state", vm->state));
    }
    vk_named_put(provider, vm);
}
