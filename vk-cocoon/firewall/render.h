/* Renders the model as nftables objects. Only numbers and generated names reach nft. Pure. */
#ifndef VK_FIREWALL_RENDER_H
#define VK_FIREWALL_RENDER_H

#include "firewall/model.h"

/* The next process reads these from the bridge table, and so may a later release: keep the names. */
#define VK_CHAIN_GATE "gate_from" /* has rules while the gate is closed */
#define VK_SET_ADMITTED "admitted"
#define VK_SET_MACS "macs"
#define VK_SET_BOUND "bound"
#define VK_SET_SEALED "sealed"
#define VK_CHAIN_PREROUTING "prerouting" /* always has rules, in both tables */
/* Of the inet table, with the forwarder's port. The DNS standby on that port exits when it has no rules. */
#define VK_CHAIN_TO_FORWARDER "to_forwarder_%u"

/* For firewall/failsafe.h: the stamps, and the hook priorities by which they are set. A stamp is a packet's priority,
 * since kube-proxy and network plugins need its mark. The low bits select the default queue. */
#define VK_STAMP_FROM_PORT 0x7cc00010U
#define VK_STAMP_TO_PORT 0x7cc00020U
#define VK_STAMP_INET 0x7cc00030U
#define VK_STAMP_FROM_NEW_PORT 0x7cc00040U /* these four are read by the main tables */
#define VK_STAMP_TO_BRIDGE 0x7cc00050U
#define VK_STAMP_FROM_CLIENT 0x7cc00060U
#define VK_STAMP_TO_PROXY 0x7cc00070U
#define VK_AFTER_BRIDGE_CHAINS (-309)
#define VK_AFTER_INET_FORWARD (-8)
#define VK_AFTER_INET_INPUT 102
#define VK_AFTER_INET_OUTPUT (-8)

/* Their elements count packets: by port in the bridge table from VK_FORGED on, otherwise by address. */
extern const char *const vk_counter_sets[VK_COUNTERS];
/* The kernel adds the flows that those chains deny, for VK_DENIAL_KEPT_S. A key has source, destination, protocol and
 * destination port, each padded to four bytes. */
extern const char *const vk_denial_sets[VK_FORGED];
#define VK_DENIAL_KEPT_S 10
/* By address. They limit how fast a guest adds flows, so that it cannot crowd out those of others. */
extern const char *const vk_denial_rate_sets[CC_DIRECTIONS];

/* What vk_script_finish returns. Of the model it changes only each guest's `chains`. */
char *vk_render(const struct vk_model *model, struct vk_script *script, struct cc_mono now);

/* A script that only replaces the addresses in that list's set. The caller frees it. */
char *vk_render_resolved_refill(const struct vk_domains *domains, struct cc_mono now);

/* For the render_*.c files. Strings that they return live until vk_render ends. */
struct vk_rendered_chain {
    UT_hash_handle hh;
    char name[VK_OBJECT_NAME_BYTES];
};
struct vk_render {
    const struct vk_model *model;
    struct vk_script *script;
    struct cc_mono now;
    struct cc_arena arena;
    struct cc_buf rules; /* of the chain that is being written */
    struct vk_rendered_set *sets;
    struct vk_rendered_chain *baselines;
    const char *agent_ports, *private;
};
#define VK_RULE(render, format, ...) cc_buf_printf(&(render)->rules, format "\n", ##__VA_ARGS__)
#define VK_HALVES(stamp) (stamp) >> 16, (stamp) & 0xffff
#define VK_STAMP(render, match, stamp) VK_RULE(render, match " meta priority set %x:%x", VK_HALVES(stamp))
#define VK_CHAIN_TO_PROXY "to_proxy"
#define VK_TCP_OR_UDP "meta l4proto { tcp, udp }"
#define VK_DHCP_REQUEST "udp sport 68 udp dport 67"
#define VK_DHCP_DISCOVERY "ip saddr 0.0.0.0 ip daddr 255.255.255.255 " VK_DHCP_REQUEST
#define VK_DHCP_REPLY "ether type ip udp sport 67 udp dport 68"
/* Makes a chain of the rules that were written since the last one. */
void vk_render_chain(struct vk_render *render, enum vk_table table, const char *name, const char *hook);
const char *vk_render_range(struct vk_render *render, uint32_t first, uint32_t last);
/* What follows `ip saddr` or `ip daddr` in the inet table. NULL is empty. */
const char *vk_render_addresses(struct vk_render *render, const struct cc_addresses *addresses);
/* Counts the packet, and drops it if is_enforced. */
const char *vk_render_denial(struct vk_render *render, enum cc_direction direction, bool is_enforced);
/* Adds a rule for each of the list's. peer: such as "ip daddr". port: "dport" or "sport". */
void vk_render_matches(struct vk_render *render, const struct cc_rule_list *list, const char *peer, const char *port,
                       const char *verdict);

void vk_render_bridge(struct vk_render *render);
void vk_render_gate(struct vk_render *render);
void vk_render_hooks(struct vk_render *render);
void vk_render_guests(struct vk_render *render);
void vk_render_names(struct vk_render *render);
void vk_render_proxy(struct vk_render *render);

/* The chains of a guest's baseline. */
struct vk_baseline_chains {
    const char *namespace[CC_DIRECTIONS];
    const char *unselected; /* takes the place of an ingress policy; "" if it has one */
};
struct vk_baseline_chains vk_render_baseline(struct vk_render *render, const struct vk_firewall_guest *guest);
/* The chains closed_metadata, closed_host and closed_private, which deny what the administrator has not allowed. */
void vk_render_closed(struct vk_render *render);

/* Domain lists. The first returns the chain that takes the place of the guest's egress policy. */
const char *vk_render_domains(struct vk_render *render, const struct vk_firewall_guest *guest);
void vk_render_dns(struct vk_render *render);
void vk_render_listed_sets(struct vk_render *render);
void vk_render_listed_address(struct vk_render *render, const struct vk_firewall_guest *guest, const char *address);
/* These add rules to the base chain that is being written: before replies pass, and after they have. */
void vk_render_listed_egress(struct vk_render *render);
void vk_render_listed_ingress(struct vk_render *render);

#endif
