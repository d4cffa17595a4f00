/* What the files of the firewall share. */
#ifndef VK_FIREWALL_CONTEXT_H
#define VK_FIREWALL_CONTEXT_H

#include "aio/sync.h"
#include "firewall/failsafe.h"
#include "firewall/firewall.h"
#include "firewall/model.h"
#include "firewall/unused.h"

#define VK_FIREWALL_FIBERS 5

/* Why rules cannot be enforced. */
struct vk_firewall_problem {
    const char *reason; /* of the Node's condition; NULL = no problem */
    char message[CC_ERR_MESSAGE_BYTES + 200];
    bool is_temporary; /* part of every start */
};

struct vk_firewall {
    struct cc_loop *loop;
    struct vk_firewall_options options;
    struct vk_model model;
    struct vk_script *script;
    struct vk_failsafe failsafe;
    struct vk_unused unused;
    struct vk_name_checks *checks;      /* NULL before the first rules */
    struct cc_address_builder released; /* by the ports that this update has found gone */
    struct cc_policy_source *source;    /* NULL in mode Off */
    const struct cc_addresses *guest_ranges;
    /* Kept open, because closing a netfilter socket waits for the kernel to free old rules. -1 = not open. */
    int route_fd, link_events_fd, nft_fd, transaction_fd, conntrack_fds[2];
    struct cc_fiber *fibers[VK_FIREWALL_FIBERS];
    vk_enforcement_fn on_change;
    void *change_ctx;
    struct cc_metric *denied, *updates;

    struct cc_mutex updating;
    struct cc_event is_due;
    uint64_t requested, completed; /* changes, and how many of them an update has seen to its end */
    bool has_stale_links, has_stale_hosts;
    bool is_recovered;           /* the previous process's tables have been read */
    bool is_installed;           /* this process has replaced them */
    bool has_conntrack;          /* connections have been deleted, and the last attempt worked */
    bool has_inherited_launches; /* a CLI of the previous process may still be creating a VM */
    struct cc_mono started, retry_at, gate_until;
    struct cc_mono bypass_report_until;
    int64_t retry_delay_ms;
    /* With the first the tables are outdated; with the others they are current but do not suffice. */
    struct vk_firewall_problem table_problem, host_problem, dns_problem;
    /* Its guests are cut off rather than unfiltered, so it keeps none from starting or resuming. */
    struct vk_firewall_problem names_problem;
};

/* Asks for an update. */
static inline void vk_firewall_touch(struct vk_firewall *firewall) {
    firewall->requested++;
    cc_event_set(&firewall->is_due);
}

#endif
