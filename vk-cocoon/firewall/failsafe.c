#include "firewall/failsafe.h"

#include "base/file.h"
#include "firewall/batch.h"
#include "firewall/proxied.h"
#include "firewall/render.h"
#include "obs/log.h"

#define TABLE VK_TABLE_NAME "_failsafe"
#define BRIDGE "bridge " TABLE
#define INET "inet " TABLE
#define UNSTAMPED "meta priority != %x:%x"
#define SCRIPT_BYTES_MAX (SIZE_MAX / 4)

static void begin_set(struct cc_buf *script, const char *set, const char *type) {
    cc_buf_printf(script, "add set %s { typeof %s; }\nflush set %s\n", set, type, set);
}

static void begin_chain(struct cc_buf *script, const char *table, const char *hook, int priority) {
    cc_buf_printf(script, "add chain %s %s { type filter hook %s priority %d; }\nflush chain %s %s\n", table, hook,
                  hook, priority, table, hook);
}

static void drop_ports(struct cc_buf *script, const char *hook, bool is_gate_closed, uint32_t stamp, const char *port) {
    begin_chain(script, BRIDGE, hook, VK_AFTER_BRIDGE_CHAINS);
    cc_buf_printf(script, "add rule " BRIDGE " %s " UNSTAMPED " %s @" VK_SET_BOUND " drop\n", hook, VK_HALVES(stamp),
                  port);
    if (is_gate_closed)
        cc_buf_printf(script, "add rule " BRIDGE " %s " UNSTAMPED " %s != @" VK_SET_ADMITTED " drop\n", hook,
                      VK_HALVES(stamp), port);
}

static void write_bridge(struct cc_buf *script, const struct vk_model *model) {
    cc_buf_puts(script, "add table " BRIDGE " { flags owner; }\n");
    begin_set(script, BRIDGE " " VK_SET_BOUND, "iif");
    begin_set(script, BRIDGE " " VK_SET_ADMITTED, "iif");
    VK_EACH_GUEST (guest, model) {
        VK_EACH_BINDING (binding, guest) {
            if (binding->port != 0)
                cc_buf_printf(script, "add element " BRIDGE " " VK_SET_BOUND " { %d }\n", binding->port);
        }
    }
    for (const struct vk_port *port = model->ports; port && model->is_gate_closed; port = port->hh.next) {
        if (port->is_admitted)
            cc_buf_printf(script, "add element " BRIDGE " " VK_SET_ADMITTED " { %d }\n", port->link.index);
    }
    drop_ports(script, "prerouting", model->is_gate_closed, VK_STAMP_FROM_PORT, "iif");
    drop_ports(script, "postrouting", model->is_gate_closed, VK_STAMP_TO_PORT, "oif");
}

static void drop_addresses(struct cc_buf *script, const char *hook, const char *field) {
    cc_buf_printf(script, "add rule " INET " %s " UNSTAMPED " %s @guests drop\n", hook, VK_HALVES(VK_STAMP_INET),
                  field);
}

/* The proxy keeps retrying a denied address for its guest, so its own packets need a stamp too. */
static void write_proxy(struct cc_buf *script, const struct vk_model *model) {
    begin_chain(script, INET, "output", VK_AFTER_INET_OUTPUT);
    if (!vk_model_needs_proxy_rules(model))
        return;
    cc_buf_printf(script, "add rule " INET " input " UNSTAMPED " tcp dport %d ct state new drop\n",
                  VK_HALVES(VK_STAMP_INET), VK_PROXY_PORT);
    cc_buf_printf(script, "add rule " INET " output " UNSTAMPED " meta skuid %d drop\n", VK_HALVES(VK_STAMP_INET),
                  VK_PROXY_UID);
}

/* The bridge table does not suffice: an unfiltered packet could wait for ARP until the main tables are back. */
static void write_inet(struct cc_buf *script, const struct vk_model *model) {
    cc_buf_puts(script, "add table " INET " { flags owner; }\n");
    begin_set(script, INET " guests", "ip daddr");
    VK_EACH_GUEST (guest, model) {
        VK_EACH_BINDING (binding, guest) {
            if (binding->address != 0)
                cc_buf_printf(script, "add element " INET " guests { " VK_DOTTED " }\n", VK_OCTETS(binding->address));
        }
    }
    begin_chain(script, INET, "input", VK_AFTER_INET_INPUT);
    drop_addresses(script, "input", "ip saddr");
    write_proxy(script, model);
    /* Frames for these MACs reach the host without passing the bridge's hooks. IP never uses them. */
    cc_buf_puts(script, "add rule " INET
                        " input meta pkttype multicast ether daddr 01:80:c2:00:00:00-01:80:c2:00:00:ff drop\n");
    begin_chain(script, INET, "forward", VK_AFTER_INET_FORWARD);
    drop_addresses(script, "forward", "ip saddr");
    drop_addresses(script, "forward", "ip daddr");
}

bool vk_failsafe_is_supported(void) {
    static const char script[] = "add table inet cocoon_probe { flags owner; }\n"
                                 "delete table inet cocoon_probe\n";
    int fd cc_cleanup(cc_fd_close_p) = -1;
    struct cc_err err = {0};

    if (vk_netlink_open(NETLINK_NETFILTER, 0, &fd, &err) == 0 && vk_batch_apply(fd, script, &err) == 0)
        return true;
    cc_log_warn("cannot create an nftables table with the flag owner", CC_KV("error", err.msg));
    return false;
}

void vk_failsafe_update(struct vk_failsafe *failsafe, const struct vk_model *model) {
    struct cc_buf wanted;
    struct cc_err err = {0};

    cc_buf_init(&wanted, SCRIPT_BYTES_MAX);
    write_bridge(&wanted, model);
    write_inet(&wanted, model);
    bool is_same =
        wanted.len == failsafe->installed.len && memcmp(wanted.data, failsafe->installed.data, wanted.len) == 0;

    cc_buf_done(&failsafe->installed);
    failsafe->installed = wanted;
    failsafe->is_open = failsafe->is_open || vk_netlink_open(NETLINK_NETFILTER, 0, &failsafe->fd, &err) == 0;
    if (failsafe->is_open && (is_same || vk_batch_apply(failsafe->fd, wanted.data, &err) == 0)) {
        failsafe->has_warned = false;
        return;
    }
    if (!failsafe->has_warned)
        cc_log_warn("cannot install the tables " TABLE ", which need Linux 5.12 and must not exist already; "
                    "credentials are refused, and a flush of nftables leaves guests unfiltered for up to a second",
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
