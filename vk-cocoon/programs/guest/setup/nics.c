#include "setup/nics.h"

#include <netinet/ether.h>
#include <stdio.h>

#include "system/io.h"

#define PLUG_MS 5000
#define PLUG_POLL_MS 10

static bool await_link(const struct ether_addr *mac, struct cg_link *ret) {
    int64_t deadline_ms = cg_now_ms() + PLUG_MS;

    while (!cg_link_find(mac, ret)) {
        if (cg_now_ms() >= deadline_ms)
            return false;
        cg_pause_ms(PLUG_POLL_MS);
    }
    return true;
}

/* Taking the link down also makes it forget the neighbours and the IPv6 address that it had in the snapshot. */
static bool reuse_link(const struct cg_nic *nic, size_t position, bool is_new_vm, struct cg_link *ret) {
    if (cg_link_find(&nic->mac, ret))
        return !is_new_vm || cg_link_set_up(ret->name, false);
    struct cg_links links = cg_links_list();

    *ret = links.items[position];
    return position < links.count && cg_link_set_up(ret->name, false) && cg_link_set_mac(ret->name, &nic->mac) &&
           cg_link_configure(ret->name, &nic->address, (int)position);
}

/* A replaced NIC stays until the kernel has ejected it, and its routes would take the new one's traffic. */
static void vacate(const char *name, const struct cg_nics *wanted) {
    struct cg_links links = cg_links_list();

    for (size_t i = 0; i < links.count; i++) {
        if (!cg_equal(links.items[i].name, name))
            continue;
        if (cg_nics_position(wanted, &links.items[i].mac) == wanted->count)
            cg_link_set_up(name, false);
        cg_link_rename(name, "cocoon%d");
    }
}

static enum cg_nics_result apply(const struct cg_nic *old, struct cg_nics *wanted, size_t position, bool is_new_vm) {
    struct cg_nic *nic = &wanted->items[position];
    struct cg_link link;

    if (!(wanted->are_kept ? reuse_link(nic, position, is_new_vm, &link) : await_link(&nic->mac, &link)))
        return CG_NICS_FAILED;
    if (wanted->are_kept || cg_mac_equal(&old->mac, &nic->mac))
        cg_copy(nic->name, sizeof nic->name, link.name);
    else if (old->name[0])
        cg_copy(nic->name, sizeof nic->name, old->name);
    else
        snprintf(nic->name, sizeof nic->name, "eth%u", (unsigned)position);
    if (!cg_equal(link.name, nic->name))
        vacate(nic->name, wanted);
    bool is_named = cg_equal(link.name, nic->name) || cg_link_rename(link.name, nic->name);
    const char *name = is_named ? nic->name : link.name;
    /* A lease that the link already has stays. */
    bool sets_address = nic->address.ip || (old->address.ip && old->address.ip == cg_link_ip(name));

    if (!(sets_address ? cg_link_configure(name, &nic->address, (int)position) : cg_link_set_up(name, true)))
        return CG_NICS_FAILED;
    return is_named ? CG_NICS_DONE : CG_NICS_MISNAMED;
}

enum cg_nics_result cg_nics_apply(const struct cg_nics *old, struct cg_nics *wanted, bool is_new_vm) {
    enum cg_nics_result worst = CG_NICS_DONE;

    for (size_t i = 0; i < wanted->count; i++) {
        enum cg_nics_result result = apply(&old->items[i], wanted, i, is_new_vm);

        if (result != CG_NICS_DONE)
            cg_fail("%s the NIC %s", result == CG_NICS_FAILED ? "configure" : "rename",
                    ether_ntoa(&wanted->items[i].mac));
        if (result > worst)
            worst = result;
    }
    return worst;
}
