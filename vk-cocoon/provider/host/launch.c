#include "provider/host/launch.h"

#include "provider/host/open_addresses.h"

void vk_launch_expect(struct vk_entry *entry) {
    const struct vk_isolation *isolation = &entry->provider->options.isolation;

    if (isolation->ops)
        isolation->ops->expect(isolation->ctx, vk_entry_annotation(entry, CC_KEY_VM_NAME),
                               vk_entry_newest(entry, entry->pod));
}

int vk_launch_begin(struct vk_provider *provider, const struct cc_pod *pod, const struct vk_vm *vm,
                    struct cc_err *err) {
    const struct vk_isolation *isolation = &provider->options.isolation;
    const struct cc_object_meta *meta = &pod->base.meta;

    if (!isolation->ops)
        return 0;
    const struct vk_entry *entry = vk_entry_find(provider, meta->namespace, meta->name);
    const char *name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    struct cc_event_object object = {&cc_pod_resource, meta->namespace, meta->name, meta->uid, meta->resource_version};
    /* Labels and the domain list may have changed during a pull. */
    int rc = isolation->ops->begin(isolation->ctx, name, entry ? vk_entry_newest(entry, pod) : pod, vm, err);

    if (rc != CC_UNAVAILABLE)
        return rc;
    cc_err_wrap(err, "vm %s is not started without its network rules", name);
    cc_event_record(provider->options.events, &object, CC_EVENT_WARNING, "NetworkPolicyNotEnforced", "%s", err->msg);
    return rc;
}

void vk_launch_end(struct vk_provider *provider, const struct cc_pod *pod, const struct vk_vm *vm) {
    const struct vk_isolation *isolation = &provider->options.isolation;

    if (isolation->ops)
        isolation->ops->end(isolation->ctx, cc_pod_annotation(pod, CC_KEY_VM_NAME), vm);
}

int vk_launch_stopped(struct vk_entry *entry, const struct vk_vm *vm, const char *snapshot, struct cc_err *err) {
    const struct cc_pod *pod = cc_pod_ref(entry->pod);
    int rc = vk_launch_stopped_for(entry->provider, pod, vm, snapshot, err);

    cc_pod_unref(pod);
    return rc;
}

int vk_launch_stopped_for(struct vk_provider *provider, const struct cc_pod *pod, const struct vk_vm *vm,
                          const char *snapshot, struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    int rc = vk_launch_begin(provider, pod, vm, err);

    if (rc != 0)
        return rc;
    if (snapshot)
        vk_addresses_restore(provider, vm->name, snapshot);
    rc = snapshot ? runtime->ops->restore(runtime->ctx, vm->id, snapshot, err)
                  : runtime->ops->start(runtime->ctx, vm->id, err);
    vk_launch_end(provider, pod, NULL);
    return rc;
}

int vk_launch_add_nic(struct vk_entry *entry, struct cc_err *err) {
    const struct vk_runtime *runtime = &entry->provider->options.runtime;
    int rc = vk_launch_begin(entry->provider, entry->pod, NULL, err);

    if (rc != 0)
        return rc;
    rc = runtime->ops->resize_nics(runtime->ctx, entry->vm->id, 1, err);
    vk_launch_end(entry->provider, entry->pod, NULL);
    return rc;
}
