#include "provider/publish/credentials.h"

#include "base/text.h"
#include "meta/credentials.h"
#include "meta/egress.h"
#include "meta/env_report.h"
#include "meta/guest_network.h"
#include "provider/publish/condition.h"

bool vk_pod_names_credential(const struct cc_pod *pod) {
    return cc_egress_has_credentials(cc_pod_annotation(pod, CC_KEY_EGRESS));
}

static struct vk_credentials_report judge(const struct vk_entry *entry, const struct cc_pod *pod,
                                          struct cc_arena *arena) {
    const struct vk_credentials_port *port = &entry->provider->options.credentials;
    struct cc_env_report guest;

    if (!cc_env_is_deliverable(entry->pod))
        return (struct vk_credentials_report){
            CC_CREDENTIALS_UNSUPPORTED,
            "only Linux guests that the node runs can be given the egress CA; remove the credential from spec.egress"};
    if (!port->ops)
        return (struct vk_credentials_report){CC_CREDENTIALS_UNSUPPORTED, VK_MESSAGE_NO_CREDENTIALS};
    struct vk_credentials_report proxy = port->ops->report(port->ctx, vk_entry_annotation(entry, CC_KEY_VM_NAME), pod);

    if (!cc_text_equal(proxy.reason, CC_CREDENTIALS_READY))
        return proxy;
    cc_env_report_parse(vk_entry_annotation(entry, CC_KEY_ENVIRONMENT), arena, &guest);
    if (!entry->vm || !cc_text_equal(guest.vm_id, entry->vm->id) || !(*guest.ca || *guest.ca_problem))
        return (struct vk_credentials_report){CC_CREDENTIALS_PENDING, "the guest has not been given the egress CA yet"};
    return *guest.ca_problem ? (struct vk_credentials_report){CC_CREDENTIALS_NOT_TRUSTED, guest.ca_problem} : proxy;
}

json_t *vk_credentials_patch(const struct vk_entry *entry, const struct cc_pod *server, struct cc_wall now) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_pod *pod = vk_entry_newest(entry, entry->pod);
    struct cc_condition wanted = {.type = CC_POD_CONDITION_CREDENTIALS};

    if (vk_pod_names_credential(pod)) {
        struct vk_credentials_report report = judge(entry, pod, &arena);

        if (!report.reason)
            return NULL;
        wanted.status = cc_text_equal(report.reason, CC_CREDENTIALS_READY) ? "True" : "False";
        wanted.reason = report.reason;
        wanted.message = report.message;
    }
    return vk_condition_patch(&wanted, server, now);
}
