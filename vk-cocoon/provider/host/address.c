#include "provider/host/address.h"

#include "base/text.h"
#include "obs/log.h"

/* One line when the file becomes unreadable, one when it is back. */
static void note_readable(struct vk_provider *provider, bool is_readable, const char *error) {
    if (is_readable == !provider->leases_unreadable)
        return;
    provider->leases_unreadable = !is_readable;
    if (is_readable)
        cc_log_info("lease file is readable again");
    else
        cc_log_warn("leases cannot be read, known addresses are kept", CC_KV("error", error));
}

void vk_address_remember(struct vk_entry *entry, const char *ip) {
    vk_text_replace(&entry->lease_mac, entry->vm->mac);
    vk_text_replace(&entry->lease_ip, ip);
}

const char *vk_address_known(const struct vk_entry *entry) {
    if (!entry->vm)
        return "";
    return entry->lease_ip && cc_text_equal(entry->lease_mac, entry->vm->mac) ? entry->lease_ip : entry->vm->ip;
}

const char *vk_address_of(struct vk_entry *entry) {
    const struct vk_network *network = &entry->provider->options.network;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct vk_vm *vm = entry->vm;
    const char *ip = "";
    struct cc_err err = {0};

    if (!vm || cc_text_is_empty(vm->mac) || !network->has_leases || (vm->nic_count > 0 && vm->nics[0].is_static))
        return vk_address_known(entry);
    /* An unreadable file is not "no lease". */
    bool is_readable = network->ops->lease(network->ctx, vm->mac, &arena, &ip, &err) == 0;

    note_readable(entry->provider, is_readable, err.msg);
    if (is_readable && !cc_text_equal(ip, vk_address_known(entry)))
        vk_address_remember(entry, ip);
    return vk_address_known(entry);
}
