#include "provider/guest/unmanaged.h"

#include "base/text.h"
#include "provider/state/access.h"

static const struct vk_vm *find(struct vk_provider *provider, const struct cc_pod *pod, int *ret_vnc_port) {
    const char *id = cc_pod_annotation(pod, CC_KEY_VM_ID);

    *ret_vnc_port = 0;
    if (!vk_pod_has_id(pod) || cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_IP)))
        return NULL;
    struct vk_vm *vm = vk_vm_new();

    /* A user wrote both id and name. Without them the record leads to no VM of this host. */
    if (vk_access_grants_name(&provider->options.grants, pod->base.meta.namespace, id))
        vm->id = cc_arena_strdup(&vm->arena, id);
    vm->ip = cc_arena_strdup(&vm->arena, cc_pod_annotation(pod, CC_KEY_IP));
    vm->state = "running";
    return vm;
}

static int start(struct vk_entry *entry, const struct vk_vm **ret, bool *ret_adopted, struct cc_err *err) {
    *ret_adopted = false;
    *ret = find(entry->provider, entry->pod, &entry->vnc_port);
    if (!*ret)
        return cc_err_set(err, CC_INVALID, "unmanaged vm %s missing pre-assigned IP/VMID",
                          vk_entry_annotation(entry, CC_KEY_VM_NAME));
    cc_metric_observe(entry->provider->metrics.vm_boot_seconds, 0,
                      (const char *[]){entry->namespace, vk_entry_annotation(entry, CC_KEY_MODE),
                                       vk_entry_annotation(entry, CC_KEY_BACKEND)});
    return 0;
}

const struct vk_guest_type vk_unmanaged_guest = {.control = VK_CONTROL_NONE, .start = start, .find = find};
