#include "provider/publish/confirmation.h"

#include <stdio.h>

#include "base/text.h"
#include "meta/credentials.h"
#include "meta/guest_network.h"
#include "provider/publish/condition.h"
#include "provider/publish/credentials.h"
#include "provider/state/network_rules.h"

static bool is_watched(const struct vk_entry *entry, const struct cc_pod *pod) {
    return cc_text_equal(entry->published.watched_egress_generation, cc_pod_annotation(pod, CC_KEY_EGRESS_GENERATION));
}

bool vk_confirmation_note_watched(struct vk_entry *entry, const struct cc_pod *pod) {
    bool is_news = !is_watched(entry, pod);

    snprintf(entry->published.watched_egress_generation, CC_EGRESS_GENERATION_BYTES, "%s",
             cc_pod_annotation(pod, CC_KEY_EGRESS_GENERATION));
    return is_news;
}

/* The firewall alone blocks what the domain list denies. But the credential proxy refuses an added name until it has
 * the new list too, so the confirmation waits for it. */
static bool awaits_proxy(const struct vk_entry *entry, const struct cc_pod *pod) {
    const struct vk_credentials_port *port = &entry->provider->options.credentials;

    return entry->vm && port->ops && vk_pod_names_credential(pod) &&
           cc_text_equal(port->ops->report(port->ctx, entry->vm->name, pod).reason, CC_CREDENTIALS_PENDING);
}

static enum vk_enforcement_state judge(const struct vk_entry *entry, const struct cc_pod *pod) {
    const struct vk_isolation *isolation = vk_entry_isolation(entry);

    /* A version of the pod is confirmed only once the watch has delivered it. A response of the API server can be ahead
     * of the watch, which would then bring the earlier list back. */
    if (!isolation || !is_watched(entry, pod))
        return VK_ENFORCEMENT_UNKNOWN;
    enum vk_enforcement_state state =
        isolation->ops->confirmation(isolation->ctx, vk_entry_annotation(entry, CC_KEY_VM_NAME), pod);

    return state == VK_ENFORCEMENT_ON && awaits_proxy(entry, pod) ? VK_ENFORCEMENT_UNKNOWN : state;
}

json_t *vk_confirmation_patch(const struct vk_entry *entry, const struct cc_pod *server, struct cc_wall now) {
    const struct cc_pod *pod = vk_entry_newest(entry, entry->pod);
    struct cc_condition wanted = {.type = CC_POD_CONDITION_EGRESS_CONFIRMED,
                                  .message = cc_pod_annotation(pod, CC_KEY_EGRESS_GENERATION)};

    if (*wanted.message) {
        enum vk_enforcement_state state = judge(entry, pod);

        if (state == VK_ENFORCEMENT_UNKNOWN)
            return NULL;
        wanted.status = state == VK_ENFORCEMENT_ON ? "True" : "False";
        wanted.reason = state == VK_ENFORCEMENT_ON ? CC_EGRESS_CONFIRMED : CC_EGRESS_NOT_ENFORCED;
    }
    return vk_condition_patch(&wanted, server, now);
}
