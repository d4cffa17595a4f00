#include "provider/state/network_rules.h"

#include "base/alloc.h"

const struct vk_isolation *vk_entry_isolation(const struct vk_entry *entry) {
    const struct vk_isolation *isolation = &entry->provider->options.isolation;

    return isolation->ops && entry->pod && cc_pod_is_managed(entry->pod) ? isolation : NULL;
}

void vk_entry_attach_rules(const struct vk_entry *entry) {
    const struct vk_isolation *isolation = vk_entry_isolation(entry);

    if (!isolation || !entry->vm)
        return;
    isolation->ops->attach(isolation->ctx, vk_entry_newest(entry, entry->pod), entry->vm);
    if (entry->has_left)
        isolation->ops->disconnect_pod(isolation->ctx, entry->pod->base.meta.uid);
}

int vk_entry_await_rules(const struct vk_entry *entry, struct cc_err *err) {
    const struct vk_isolation *isolation = vk_entry_isolation(entry);
    char *name cc_cleanup(cc_free_p) = cc_xstrdup(entry->vm->name);
    struct cc_err cause = {0};

    vk_entry_attach_rules(entry);
    if (!isolation)
        return 0;
    if (isolation->ops->await_rules(isolation->ctx, name, &cause) == 0) {
        /* A node in the mode Off has no rules to wait for, and cannot enforce a domain list. */
        struct vk_enforcement now = isolation->ops->enforcement(isolation->ctx, name, entry->pod);

        if (now.state != VK_ENFORCEMENT_FAILED)
            return 0;
        cc_err_set(&cause, CC_UNAVAILABLE, "%s", now.message);
    }
    return cc_err_set(err, CC_UNAVAILABLE, "install the network rules of vm %s: %s", name, cause.msg);
}
