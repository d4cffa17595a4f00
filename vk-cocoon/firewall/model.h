/* The guests and bridge ports from which the rules are rendered. Addresses are in host byte order. Pure. */
#ifndef VK_FIREWALL_MODEL_H
#define VK_FIREWALL_MODEL_H

#include <uthash.h>

#include "firewall/conflist.h"
#include "firewall/domains.h"
#include "firewall/links.h"
#include "firewall/script.h"
#include "firewall/ticket.h"
#include "meta/guest_network.h"
#include "network/guest_options.h"
#include "network/isolation.h"
#include "network/mac.h"
#include "policy/source.h"

#define VK_AGENT_PORTS 3

/* The first four are 2 * is_audit + direction. */
enum vk_counter {
    VK_DROPPED_INGRESS,
    VK_DROPPED_EGRESS,
    VK_AUDITED_INGRESS,
    VK_AUDITED_EGRESS,
    VK_FORGED,
    VK_BYPASSED, /* sent to the bridge without passing the inet table */
    VK_COUNTERS,
};

/* One NIC. It lasts as long as its port, whatever becomes of the pod. */
struct vk_binding {
    struct vk_binding *next;
    int port; /* 0 = the NIC is on no bridge */
    char mac[VK_MAC_TEXT_BYTES];
    bool is_inherited;  /* from the previous process; only until its address is assigned */
    uint32_t fixed;     /* the address in the record; 0 = by DHCP */
    uint32_t assigned;  /* by the VM's record or the lease file; 0 = none */
    uint32_t address;   /* the last one assigned, unless a newer binding has taken it */
    uint32_t installed; /* as the kernel has it */
    uint32_t cleaned;   /* the address whose earlier connections are deleted */
    uint64_t counted[VK_COUNTERS];
    struct cc_mono addressed_at; /* when the first rules for its address were about to be installed */
};

enum vk_launch {
    VK_LAUNCH_NONE,
    VK_LAUNCH_RUNNING,
    VK_LAUNCH_UNSURE, /* the call has ended, and the host has yet to say what came of it */
};

/* The chains that a guest's policies were last rendered to; "" = none. */
struct vk_policy_chains {
    struct vk_script_group group;
    char requests[CC_DIRECTIONS][VK_OBJECT_NAME_BYTES], replies[CC_DIRECTIONS][VK_OBJECT_NAME_BYTES];
    char private[VK_OBJECT_NAME_BYTES]; /* with a domain list: the egress policy, enforced in every mode */
};

#define VK_DENIALS_REMEMBERED 16

/* What has been reported of a guest's denials in one direction. */
struct vk_denial_history {
    struct {
        uint64_t flow;
        struct cc_mono until;
    } recent[VK_DENIALS_REMEMBERED];
    size_t next;
    struct cc_mono paid_until; /* each event moves it on by one interval */
};

struct vk_firewall_guest {
    UT_hash_handle hh;
    char *name;
    uint64_t id;

    /* From the provider, at any time. */
    const struct cc_pod *pod;        /* a reference; NULL = the VM had none when this process started */
    const struct vk_vm *vm;          /* a reference; may be NULL */
    const struct vk_vm *attached_vm; /* a reference; NULL = the pod has no VM */
    char *disconnected_from;         /* a network, "" for the default one; NULL = it is connected */
    bool has_new_vm, has_new_pod;
    bool is_macos; /* by the pod of its last launch */
    enum vk_launch launch;
    uint64_t launch_began, launch_id; /* by vk_model.clock */
    struct cc_mono expected_until;

    /* Changed only by an update. */
    struct vk_binding *bindings;
    uint32_t announced; /* the address that the policy source has */
    struct cc_pod_rules rules;
    enum cc_policy_state policy;
    struct vk_policy_chains chains;
    struct vk_domains domains;
    uint16_t queue;                               /* see name_checks.h; 0 = none */
    uint64_t serial;                              /* vk_firewall_client.serial */
    uint64_t rendered_version, installed_version; /* of the domains */
    bool has_stale_rules, has_stale_connections, needs_resolving;
    enum vk_enforcement_state reported;
    /* The pod's CC_KEY_EGRESS_GENERATION at the end of the last update. */
    char egress_generation[CC_EGRESS_GENERATION_BYTES];
    enum vk_enforcement_state confirmation; /* whether the domain list of that generation is enforced */
    struct vk_ticket ticket;                /* vk_firewall_admit sets is_admitted at any time */

    struct vk_denial_history denials[CC_DIRECTIONS];
};

struct vk_port {
    UT_hash_handle hh;
    struct vk_link link;
    uint64_t appeared, listed;  /* by vk_model.clock */
    uint64_t peer_mac, queried; /* the latter likewise */
    bool is_bound;
    bool is_admitted;                /* it passes the gate */
    bool was_bound;                  /* by the previous process */
    bool was_closed;                 /* it was sealed or behind the gate then */
    bool is_configured, is_filtered; /* its bridge, by vk_bridge_configure */
};

struct vk_model {
    const struct vk_guest_network_options *settings;
    uint16_t agent_ports[VK_AGENT_PORTS];
    uint16_t dns_port; /* 0 = no forwarder listens */
    struct vk_firewall_guest *guests;
    struct vk_port *ports;
    uint64_t clock; /* orders events, and makes ids */
    bool is_gate_closed;
    bool has_proxy;         /* see vk_admission */
    bool can_write_packets; /* see vk_nft_can_write_packets */
    bool can_check_names;   /* see vk_nft_probe_name_rules */
    bool uses_xt_queue;     /* see vk_nft_probe_queue */
    struct vk_links bridges;
    struct vk_guest_bridges gated; /* as of the last update with a closed gate */
    /* References, or NULL. gateways: the bridges' addresses. private: what no domain list opens. */
    const struct cc_addresses *hosts, *gateways, *private, *all_guests;
};

#define VK_EACH_GUEST(guest, model)                                                                                    \
    for (struct vk_firewall_guest *guest = (model)->guests; (guest); (guest) = (guest)->hh.next)
#define VK_EACH_BINDING(binding, guest)                                                                                \
    for (struct vk_binding *binding = (guest)->bindings; (binding); (binding) = (binding)->next)

/* Borrowed, or NULL. An update may free a guest, so find it again after a yield. */
struct vk_firewall_guest *vk_model_find(const struct vk_model *model, const char *name);
struct vk_firewall_guest *vk_model_guest_at(const struct vk_model *model, uint32_t address);
struct vk_port *vk_model_port(const struct vk_model *model, int index);
/* Finds or adds. */
struct vk_firewall_guest *vk_model_add(struct vk_model *model, const char *name);
void vk_model_remove(struct vk_model *model, struct vk_firewall_guest *guest);
void vk_model_set_vm(struct vk_firewall_guest *guest, const struct vk_vm *vm);
void vk_model_set_links(struct vk_model *model, const struct vk_links *links);
/* Takes the reference. */
void vk_model_set_hosts(struct vk_model *model, const struct cc_addresses *take_hosts);
/* Gives the binding its address. 0 keeps the last one: a guest whose lease is lost still has it. */
void vk_model_assign(struct vk_model *model, struct vk_binding *binding, uint32_t address);
void vk_model_done(struct vk_model *model);

/* The bridge with that index is among gated.names. */
bool vk_model_is_gated(const struct vk_model *model, int bridge);
/* The credential proxy runs, or a guest names a credential. */
bool vk_model_needs_proxy_rules(const struct vk_model *model);
bool vk_model_enforces(const struct vk_model *model);
bool vk_model_is_selected(const struct vk_firewall_guest *guest); /* by a policy */
/* It has rules that must be enforced. It does not start without them, and gets only ARP and unicast IPv4. */
bool vk_model_is_sealed(const struct vk_model *model, const struct vk_firewall_guest *guest);

#endif
