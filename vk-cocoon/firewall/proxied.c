#include "firewall/proxied.h"

#include "firewall/update.h"

int vk_firewall_admit(struct vk_firewall *firewall, struct vk_admission admission, struct cc_err *err) {
    bool has_changed = firewall->model.has_proxy != admission.has_proxy;

    firewall->model.has_proxy = admission.has_proxy;
    VK_EACH_GUEST (guest, &firewall->model) {
        bool is_admitted = false;

        for (size_t i = 0; i < admission.count; i++)
            is_admitted |= admission.tickets[i] == guest->ticket.number;
        has_changed |= is_admitted != guest->ticket.is_admitted;
        guest->ticket.is_admitted = is_admitted;
    }
    if (has_changed)
        vk_firewall_touch(firewall);
    int rc = vk_update_flush(firewall, err);

    if (rc == 0 && firewall->table_problem.reason)
        return cc_err_set(err, CC_UNAVAILABLE, "%s", firewall->table_problem.message);
    return rc;
}
