#include "firewall/recovery.h"

#include "firewall/nft.h"
#include "firewall/render.h"

struct marking {
    const struct vk_model *model;
    size_t flag; /* its offset in a port */
};

CC_NO_YIELD static void mark_port(void *ctx, const struct vk_nft_element *element) {
    const struct marking *marking = ctx;
    struct vk_port *port = vk_model_port(marking->model, vk_bytes_int(element->key, 0));

    if (port)
        *(bool *)((char *)port + marking->flag) = true;
}

static int mark_ports(struct vk_firewall *firewall, const char *set, size_t flag, struct cc_err *err) {
    struct marking marking = {&firewall->model, flag};
    int rc = vk_nft_read_set(firewall->nft_fd, VK_TABLE_BRIDGE, set, mark_port, &marking, err);

    return rc == CC_NOT_FOUND ? 0 : rc;
}

int vk_recover_ports(struct vk_firewall *firewall, struct cc_err *err) {
    if (vk_nft_has_rules(firewall->nft_fd, VK_TABLE_BRIDGE, VK_CHAIN_GATE, &firewall->has_inherited_launches, err) !=
            0 ||
        mark_ports(firewall, VK_SET_ADMITTED, offsetof(struct vk_port, is_admitted), err) != 0 ||
        mark_ports(firewall, VK_SET_BOUND, offsetof(struct vk_port, was_bound), err) != 0 ||
        mark_ports(firewall, VK_SET_SEALED, offsetof(struct vk_port, was_closed), err) != 0)
        return err->code;
    for (struct vk_port *port = firewall->model.ports; port; port = port->hh.next)
        port->is_admitted |= !firewall->has_inherited_launches;
    return 0;
}

/* The key is the address, the port and two bytes of padding. */
CC_NO_YIELD static void add_address(void *domains, const struct vk_nft_element *element) {
    uint64_t key = vk_bytes_big_endian(element->key);

    vk_domains_add(domains, (struct vk_resolved){(uint32_t)(key >> 32), (uint16_t)(key >> 16)}, cc_now_mono(),
                   element->remaining_ms);
}

bool vk_recover_domains(int nft_fd, struct vk_domains *domains) {
    return vk_nft_read_set(nft_fd, VK_TABLE_INET, domains->set, add_address, domains, NULL) == 0 &&
           vk_nft_read_set(nft_fd, VK_TABLE_INET, domains->unswept, add_address, domains, &(struct cc_err){0}) ==
               CC_NOT_FOUND;
}
