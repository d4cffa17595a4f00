#include "firewall/failsafe.h"

#include <arpa/inet.h>
#include <linux/if_packet.h>
#include <linux/netfilter.h>
#include <linux/netfilter_bridge.h>
#include <net/if_arp.h>
#include <netinet/ip.h>

#include "base/file.h"
#include "firewall/batch.h"
#include "firewall/render.h"
#include "obs/log.h"

#define TABLE VK_TABLE_NAME "_failsafe"
#define GUESTS "guests"

static void begin_unstamped(struct vk_batch *batch, uint32_t stamp) {
    vk_batch_begin_rule(batch);
    vk_batch_load_meta(batch, NFT_META_PRIORITY);
    vk_batch_compare(batch, NFT_CMP_NEQ, &stamp, sizeof stamp);
}

static void drop_ports(struct vk_batch *batch, bool is_gate_closed, uint32_t stamp, enum nft_meta_keys port) {
    begin_unstamped(batch, stamp);
    vk_batch_load_meta(batch, port);
    vk_batch_look_up(batch, VK_SET_BOUND, true);
    vk_batch_drop(batch);
    if (!is_gate_closed)
        return;
    begin_unstamped(batch, stamp);
    vk_batch_load_meta(batch, port);
    vk_batch_look_up(batch, VK_SET_ADMITTED, false);
    vk_batch_drop(batch);
}

static void write_bridge(struct vk_batch *batch, const struct vk_model *model) {
    vk_batch_table(batch, NFPROTO_BRIDGE, TABLE);
    vk_batch_set(batch, VK_SET_BOUND, VK_KEY_INTERFACE);
    vk_batch_set(batch, VK_SET_ADMITTED, VK_KEY_INTERFACE);
    VK_EACH_GUEST (guest, model) {
        VK_EACH_BINDING (binding, guest) {
            if (binding->port != 0)
                vk_batch_element(batch, VK_SET_BOUND, (uint32_t)binding->port);
        }
    }
    for (const struct vk_port *port = model->ports; port && model->is_gate_closed; port = port->hh.next) {
        if (port->is_admitted)
            vk_batch_element(batch, VK_SET_ADMITTED, (uint32_t)port->link.index);
    }
    vk_batch_chain(batch, "prerouting", NF_BR_PRE_ROUTING, VK_AFTER_BRIDGE_CHAINS);
    drop_ports(batch, model->is_gate_closed, VK_STAMP_FROM_PORT, NFT_META_IIF);
    vk_batch_chain(batch, "postrouting", NF_BR_POST_ROUTING, VK_AFTER_BRIDGE_CHAINS);
    drop_ports(batch, model->is_gate_closed, VK_STAMP_TO_PORT, NFT_META_OIF);
}

static void drop_addresses(struct vk_batch *batch, uint32_t offset) {
    begin_unstamped(batch, VK_STAMP_INET);
    vk_batch_load_meta(batch, NFT_META_NFPROTO);
    vk_batch_compare(batch, NFT_CMP_EQ, &(uint8_t){NFPROTO_IPV4}, sizeof(uint8_t));
    vk_batch_load_payload(batch, NFT_PAYLOAD_NETWORK_HEADER, offset, sizeof(uint32_t));
    vk_batch_look_up(batch, GUESTS, true);
    vk_batch_drop(batch);
}

/* Frames for these MACs reach the host without passing the bridge's hooks. IP never uses them. */
static void drop_link_local(struct vk_batch *batch) {
    static const uint8_t prefix[] = {0x01, 0x80, 0xc2, 0, 0};

    vk_batch_begin_rule(batch);
    vk_batch_load_meta(batch, NFT_META_PKTTYPE);
    vk_batch_compare(batch, NFT_CMP_EQ, &(uint8_t){PACKET_MULTICAST}, sizeof(uint8_t));
    vk_batch_load_meta(batch, NFT_META_IIFTYPE);
    vk_batch_compare(batch, NFT_CMP_EQ, &(uint16_t){ARPHRD_ETHER}, sizeof(uint16_t));
    vk_batch_load_payload(batch, NFT_PAYLOAD_LL_HEADER, 0, sizeof prefix);
    vk_batch_compare(batch, NFT_CMP_EQ, prefix, sizeof prefix);
    vk_batch_drop(batch);
}

/* The bridge table does not suffice: an unfiltered packet could wait for ARP until the main tables are back. */
static void write_inet(struct vk_batch *batch, const struct vk_model *model) {
    vk_batch_table(batch, NFPROTO_INET, TABLE);
    vk_batch_set(batch, GUESTS, VK_KEY_IPV4);
    VK_EACH_GUEST (guest, model) {
        VK_EACH_BINDING (binding, guest) {
            if (binding->address != 0)
                vk_batch_element(batch, GUESTS, htonl(binding->address));
        }
    }
    vk_batch_chain(batch, "input", NF_INET_LOCAL_IN, VK_AFTER_INET_INPUT);
    drop_addresses(batch, offsetof(struct iphdr, saddr));
    drop_link_local(batch);
    vk_batch_chain(batch, "forward", NF_INET_FORWARD, VK_AFTER_INET_FORWARD);
    drop_addresses(batch, offsetof(struct iphdr, saddr));
    drop_addresses(batch, offsetof(struct iphdr, daddr));
}

void vk_failsafe_update(struct vk_failsafe *failsafe, const struct vk_model *model) {
    struct vk_batch batch;
    struct cc_err err = {0};

    vk_batch_begin(&batch);
    write_bridge(&batch, model);
    write_inet(&batch, model);
    struct cc_buf wanted = vk_batch_finish(&batch);
    bool is_same =
        wanted.len == failsafe->installed.len && memcmp(wanted.data, failsafe->installed.data, wanted.len) == 0;

    cc_buf_done(&failsafe->installed);
    failsafe->installed = wanted;
    failsafe->is_open = failsafe->is_open || vk_netlink_open(NETLINK_NETFILTER, 0, &failsafe->fd, &err) == 0;
    if (failsafe->is_open && (is_same || vk_batch_send(failsafe->fd, &wanted, &err) == 0))
        return;
    if (!failsafe->has_warned)
        cc_log_warn("cannot install the tables " TABLE ", which need Linux 5.12; a flush of nftables leaves guests "
                    "unfiltered for up to a second",
                    CC_KV("error", err.msg));
    failsafe->has_warned = true;
    vk_failsafe_done(failsafe);
}

void vk_failsafe_done(struct vk_failsafe *failsafe) {
    if (failsafe->is_open)
        cc_fd_close(failsafe->fd);
    cc_buf_done(&failsafe->installed);
    *failsafe = (struct vk_failsafe){.has_warned = failsafe->has_warned};
}
