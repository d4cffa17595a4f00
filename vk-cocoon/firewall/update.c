#include "firewall/update.h"

#include <linux/rtnetlink.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/text.h"
#include "firewall/conntrack.h"
#include "firewall/name_checks.h"
#include "firewall/nft.h"
#include "firewall/ports.h"
#include "firewall/recovery.h"
#include "firewall/refresh.h"
#include "firewall/render.h"
#include "firewall/report.h"
#include "obs/log.h"

#define UPDATE_MS INT64_C(60000)
#define CACHE_WAIT_MS 30000
#define FIRST_RETRY_MS 250
#define BR_NETFILTER "/proc/sys/net/bridge/bridge-nf-call-iptables"

static int open_socket(int *fd, int protocol, uint32_t groups, struct cc_err *err) {
    return *fd >= 0 ? 0 : vk_netlink_open(protocol, groups, fd, err);
}

static int inspect_host(struct vk_firewall *firewall, struct cc_err *err) {
    if (open_socket(&firewall->link_events_fd, NETLINK_ROUTE, RTMGRP_LINK | RTMGRP_IPV4_IFADDR, err) != 0 ||
        open_socket(&firewall->route_fd, NETLINK_ROUTE, 0, err) != 0 ||
        open_socket(&firewall->nft_fd, NETLINK_NETFILTER, 0, err) != 0 ||
        open_socket(&firewall->transaction_fd, NETLINK_NETFILTER, 0, err) != 0 ||
        open_socket(&firewall->conntrack_fds[0], NETLINK_NETFILTER, 0, err) != 0 ||
        open_socket(&firewall->conntrack_fds[1], NETLINK_NETFILTER, 0, err) != 0 || vk_ports_list(firewall, err) != 0 ||
        (!firewall->is_recovered && vk_recover_ports(firewall, err) != 0))
        return err->code;
    firewall->is_recovered = true;
    if (!firewall->model.can_write_packets && !cc_text_is_empty(firewall->options.settings->activator_namespace))
        firewall->model.can_write_packets = vk_nft_can_write_packets(firewall->nft_fd);
    return vk_ports_bind(firewall, err);
}

/* The previous process's rules are better than ones made from half-filled caches. NULL = replace them. */
static const struct vk_firewall_problem *reason_to_wait(const struct vk_firewall *firewall) {
    enum cc_policy_state state = cc_policy_source_state(firewall->source);
    bool is_complete = state != CC_POLICY_UNKNOWN && cc_cache_is_synced(firewall->options.nodes);

    if (firewall->is_installed)
        return NULL;
    if (state != CC_POLICY_KNOWN && vk_model_enforces(&firewall->model))
        return state == CC_POLICY_FORBIDDEN ? &vk_problem_forbidden : &vk_problem_starting;
    VK_EACH_GUEST (guest, &firewall->model)
        is_complete =
            is_complete && (!guest->pod || guest->policy == state || !vk_model_is_sealed(&firewall->model, guest));
    return is_complete || cc_mono_diff_ms(cc_now_mono(), firewall->started) >= CACHE_WAIT_MS ? NULL
                                                                                             : &vk_problem_starting;
}

static int delete_connections(struct vk_firewall *firewall, struct cc_address_builder *addresses, bool only_public) {
    const struct cc_addresses *set = cc_addresses_finish(addresses);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_connection_filter filter = only_public ? vk_name_checks_unlisted(&firewall->model, set, &arena)
                                                     : (struct vk_connection_filter){.either_end = set};
    struct cc_err err = {0};
    int rc = vk_unused_scan(&firewall->unused, firewall->conntrack_fds, filter, &err);

    cc_addresses_unref(set);
    firewall->has_conntrack = rc == 0;
    if (rc != 0)
        vk_problem_set(&firewall->host_problem, "ConntrackUnavailable", err.msg,
                       "load the kernel module nf_conntrack_netlink");
    return rc;
}

/* Before an address is bound: its new guest must not continue the connections of the last one. */
static void clean_addresses(struct vk_firewall *firewall) {
    struct cc_address_builder addresses = {0};

    VK_EACH_GUEST (guest, &firewall->model) {
        VK_EACH_BINDING (binding, guest) {
            if (binding->address == 0 || binding->address == binding->cleaned)
                continue;
            if (vk_unused_take(&firewall->unused, binding->address))
                binding->cleaned = binding->address;
            else
                cc_addresses_add(&addresses, binding->address, binding->address);
        }
    }
    if ((addresses.count == 0 && firewall->has_conntrack) || delete_connections(firewall, &addresses, false) != 0)
        return;
    VK_EACH_GUEST (guest, &firewall->model) {
        VK_EACH_BINDING (binding, guest)
            binding->cleaned = binding->address;
    }
}

/* After a domain list has narrowed. A connection that is still allowed is kept if its name was checked, and is
 * otherwise tracked again with its next packet. */
static void end_unlisted_connections(struct vk_firewall *firewall) {
    struct cc_address_builder addresses = {0};

    VK_EACH_GUEST (guest, &firewall->model) {
        VK_EACH_BINDING (binding, guest) {
            if (binding->address != 0 && guest->has_stale_connections)
                cc_addresses_add(&addresses, binding->address, binding->address);
        }
    }
    if (addresses.count > 0 && delete_connections(firewall, &addresses, true) != 0)
        return;
    VK_EACH_GUEST (guest, &firewall->model) {
        if (guest->has_stale_connections)
            vk_firewall_touch(firewall); /* to remove domains.unswept */
        guest->has_stale_connections = false;
    }
}

/* So that their next guests need no scan. Not in a later update: a container may have the address by then. */
static void clean_released_addresses(struct vk_firewall *firewall) {
    const struct cc_addresses *released cc_cleanup(cc_addresses_unref_p) = cc_addresses_finish(&firewall->released);
    struct cc_address_builder addresses = {0};

    for (size_t i = 0; i < released->count && firewall->has_conntrack; i++) {
        for (uint64_t address = released->ranges[i].first; address <= released->ranges[i].last; address++) {
            if (!vk_model_guest_at(&firewall->model, (uint32_t)address))
                cc_addresses_add(&addresses, (uint32_t)address, (uint32_t)address);
        }
    }
    if (addresses.count > 0)
        cc_ignore(delete_connections(firewall, &addresses, false), "the next update scans again");
}

static void prepare_host(struct vk_firewall *firewall) {
    struct cc_err err = {.msg = "traffic between guests of one bridge cannot be filtered"};

    clean_addresses(firewall);
    vk_name_checks_update(firewall);
    if (vk_ports_configure_bridges(firewall, &err) != 0 || access(BR_NETFILTER, F_OK) != 0)
        vk_problem_set(&firewall->host_problem, "BridgeFilterUnavailable", err.msg,
                       "load the kernel module br_netfilter");
    else if (firewall->has_conntrack)
        firewall->host_problem.reason = NULL;
}

static void forget_tables(struct vk_firewall *firewall) {
    vk_script_reset(firewall->script);
    VK_EACH_GUEST (guest, &firewall->model) {
        VK_EACH_BINDING (binding, guest) {
            memset(binding->counted, 0, sizeof binding->counted);
            binding->installed = 0;
        }
    }
}

static int apply(struct vk_firewall *firewall, struct cc_err *err) {
    char *script cc_cleanup(cc_free_p) = vk_render(&firewall->model, firewall->script, cc_now_mono());

    VK_EACH_GUEST (guest, &firewall->model) {
        guest->rendered_version = guest->domains.version;
        VK_EACH_BINDING (binding, guest) {
            if (binding->installed != binding->address)
                binding->addressed_at = cc_now_mono();
        }
    }
    if (!*script) {
        /* Credentials are refused without the failsafe, so its next attempt cannot wait for a change of the rules. */
        if (!firewall->failsafe.is_open && vk_model_needs_proxy_rules(&firewall->model))
            vk_failsafe_update(&firewall->failsafe, &firewall->model);
        return 0;
    }
    int rc = vk_nft_apply(firewall->transaction_fd, script, err);

    cc_metric_add(firewall->updates, 1, (const char *[]){rc == 0 ? "ok" : "failed"});
    if (rc == 0)
        vk_failsafe_update(&firewall->failsafe, &firewall->model);
    else
        forget_tables(firewall);
    return rc;
}

static void note_installed(struct vk_firewall *firewall) {
    firewall->is_installed = true;
    firewall->table_problem.reason = NULL;
    firewall->retry_delay_ms = 0;
    VK_EACH_GUEST (guest, &firewall->model) {
        VK_EACH_BINDING (binding, guest) {
            if (guest->domains.list && binding->address != 0 &&
                (guest->needs_resolving || binding->installed != binding->address))
                firewall->options.on_names(firewall->options.ctx, binding->address);
            binding->installed = binding->address;
        }
        guest->needs_resolving = false;
        guest->installed_version = guest->rendered_version;
    }
}

/* The last agent's DNS standby has opened further addresses while this process waited for its caches. */
static void recover_resolved(struct vk_firewall *firewall) {
    VK_EACH_GUEST (guest, &firewall->model) {
        if (guest->domains.list)
            vk_recover_domains(firewall->nft_fd, &guest->domains);
    }
}

static int install(struct vk_firewall *firewall, struct cc_err *err) {
    prepare_host(firewall);
    firewall->options.on_clients(firewall->options.ctx);
    if (!firewall->is_installed)
        recover_resolved(firewall);
    int rc = apply(firewall, err);

    if (rc == CC_IO && !firewall->table_problem.reason) {
        cc_log_warn("nftables rejected a change, replacing the tables", CC_KV("error", err->msg));
        rc = apply(firewall, err);
    }
    if (rc != 0)
        return rc;
    end_unlisted_connections(firewall);
    note_installed(firewall);
    return 0;
}

static void note_failure(struct vk_firewall *firewall, const struct cc_err *err) {
    int64_t delay_ms = firewall->retry_delay_ms * 2 + FIRST_RETRY_MS;

    firewall->retry_delay_ms = delay_ms < VK_FIREWALL_CHECK_MS ? delay_ms : VK_FIREWALL_CHECK_MS;
    firewall->retry_at = cc_mono_add_ms(cc_now_mono(), firewall->retry_delay_ms);
    vk_problem_set(&firewall->table_problem, "NftablesUnavailable", err->msg,
                   "vk-cocoon needs CAP_NET_ADMIN and Linux 5.7 or later; the Node's condition VMHostReady names any "
                   "kernel option that is missing");
}

static void update(struct vk_firewall *firewall) {
    struct cc_err err = {0};
    /* Others wait for the same transaction, so the caller's cancellation must not end it. */
    CC_SHIELD_MS(UPDATE_MS);
    int rc = inspect_host(firewall, &err);

    vk_refresh_model(firewall);
    const struct vk_firewall_problem *wait = reason_to_wait(firewall);

    if (rc == 0 && wait)
        firewall->table_problem = *wait;
    else if (rc == 0 && !cc_mono_is_before(cc_now_mono(), firewall->retry_at))
        rc = install(firewall, &err);
    if (rc != 0)
        note_failure(firewall, &err);
    clean_released_addresses(firewall);
    vk_report_changes(firewall);
}

int vk_update_flush(struct vk_firewall *firewall, struct cc_err *err) {
    uint64_t wanted = firewall->requested;

    if (firewall->completed >= wanted)
        return 0;
    int rc = cc_mutex_lock(&firewall->updating, err);

    if (rc != 0)
        return rc;
    if (firewall->completed < wanted) {
        wanted = firewall->requested;
        update(firewall);
        firewall->completed = wanted;
    }
    cc_mutex_unlock(&firewall->updating);
    return 0;
}

/* How many of the two tables have their rules; -1 = unknown. */
static int count_tables(const struct vk_firewall *firewall) {
    bool has_bridge, has_inet;

    if (vk_nft_has_rules(firewall->nft_fd, VK_TABLE_BRIDGE, VK_CHAIN_PREROUTING, &has_bridge, NULL) != 0 ||
        vk_nft_has_rules(firewall->nft_fd, VK_TABLE_INET, VK_CHAIN_PREROUTING, &has_inet, NULL) != 0)
        return -1;
    return has_bridge + has_inet;
}

int vk_update_verify(struct vk_firewall *firewall, struct cc_err *err) {
    int rc = cc_mutex_lock(&firewall->updating, err);

    if (rc != 0)
        return rc;
    int count = firewall->table_problem.reason ? -1 : count_tables(firewall);

    if (count == 0 || count == 1) {
        cc_log_warn("another program has removed the guests' nftables rules, installing them again");
        forget_tables(firewall);
        vk_firewall_touch(firewall);
    }
    cc_mutex_unlock(&firewall->updating);
    return 0;
}

void vk_update_remove_tables(struct vk_firewall *firewall) {
    struct cc_err err = {0};

    if (open_socket(&firewall->nft_fd, NETLINK_NETFILTER, 0, NULL) == 0 && count_tables(firewall) > 0 &&
        vk_nft_apply(firewall->nft_fd, vk_script_removal, &err) != 0)
        vk_problem_set(&firewall->table_problem, "TablesNotRemoved", err.msg,
                       "run `nft delete table bridge cocoon` and `nft delete table inet cocoon` on the host");
}
