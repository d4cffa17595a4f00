#include "provider/state/network_rules.h"

const struct vk_isolation *vk_entry_isolation(const struct vk_entry *entry) {
    const struct vk_isolation *isolation = &entry->provider->options.isolation;

    return isolation->ops && entry->pod && cc_pod_is_managed(entry->pod) ? isolation : NULL;
}

void vk_entry_attach_rules(const struct vk_entry *entry) {
    const struct vk_isolation *isolation = vk_entry_isolation(entry);

    if (isolation && entry->vm)
        isolation->ops->attach(isolation->ctx, vk_entry_newest(entry, entry->pod), entry->vm);
}
