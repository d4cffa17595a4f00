#include "kernel/probe.h"

#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <linux/fib_rules.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <linux/rtnetlink.h>

#include "aio/io.h"
#include "base/buf.h"
#include "base/file.h"
#include "base/text.h"
#include "credentials/sockets.h"
#include "firewall/batch.h"
#include "firewall/nft.h"
#include "firewall/queue.h"
#include "runtime/host_files.h"

#define LOOPBACK_INDEX 1
#define INET_RULE(text) "add rule inet probe rules " text "\n"
/* A kernel may accept a table of a family that it lacks, but not a chain with a hook. */
#define FAMILY(name, hook)                                                                                             \
    "add table " name " probe\nadd chain " name " probe rules\nadd chain " name                                        \
    " probe hooked { type filter hook " hook " priority 0; }\n"

struct probe {
    const char *root;
    unsigned uses;
    int route_fd, netfilter_fd;
    struct vk_kernel_report report;
    struct cc_err *err;
    int rc;
};

CC_NO_YIELD static bool accepts_script(const struct probe *probe, const char *script) {
    return vk_batch_apply(probe->netfilter_fd, script, &(struct cc_err){0}) == 0;
}

static bool accepts_request(int fd, const struct vk_netlink_request *request) {
    return vk_netlink_call(fd, request, NULL, NULL, &(struct cc_err){0}) == 0;
}

/* A device controller that refuses this process says nothing about the kernel. */
CC_NO_YIELD static bool has_device(const struct probe *probe, const char *path) {
    int fd cc_cleanup(cc_fd_close_p) = vk_host_open(probe->root, path, O_RDWR);

    return fd >= 0 || (errno != ENOENT && errno != ENODEV && errno != ENXIO);
}

CC_NO_YIELD static bool has_path(const struct probe *probe CC_UNUSED, const char *path) {
    return access(path, F_OK) == 0;
}

/* The request has no settings, which a driver may refuse. The kernel reports a missing driver before that. */
CC_NO_YIELD static bool has_link_kind(const struct probe *probe, const char *kind) {
    struct vk_netlink_request request;
    struct cc_err err = {0};

    vk_netlink_init(&request, RTM_NEWLINK, NLM_F_ACK | NLM_F_CREATE, &(struct ifinfomsg){0}, sizeof(struct ifinfomsg));
    struct nlattr *info = mnl_attr_nest_start(&request.header, IFLA_LINKINFO);

    mnl_attr_put_strz(&request.header, IFLA_INFO_KIND, kind);
    mnl_attr_nest_end(&request.header, info);
    return vk_netlink_call(probe->route_fd, &request, NULL, NULL, &err) == 0 || err.status != EOPNOTSUPP;
}

CC_NO_YIELD static bool has_routing_rules(const struct probe *probe, const char *unused CC_UNUSED) {
    struct fib_rule_hdr rule = {.family = AF_INET, .table = RT_TABLE_MAIN, .action = FR_ACT_TO_TBL};
    struct vk_netlink_request request;

    vk_netlink_init(&request, RTM_NEWRULE, NLM_F_ACK | NLM_F_CREATE, &rule, sizeof rule);
    return accepts_request(probe->route_fd, &request);
}

CC_NO_YIELD static bool has_conntrack_netlink(const struct probe *probe, const char *unused CC_UNUSED) {
    struct vk_netlink_request request;

    vk_netlink_init(&request, NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_GET_STATS, NLM_F_ACK, &(struct nfgenmsg){0},
                    sizeof(struct nfgenmsg));
    return accepts_request(probe->netfilter_fd, &request);
}

CC_NO_YIELD static bool has_queues(const struct probe *probe CC_UNUSED, const char *unused CC_UNUSED) {
    struct vk_queue queue;

    if (vk_queue_open(0, &queue, &(struct cc_err){0}) != 0)
        return false;
    cc_fd_close(queue.fd);
    return true;
}

CC_NO_YIELD static bool has_queue_rules(const struct probe *probe, const char *unused CC_UNUSED) {
    bool needs_target;

    return vk_nft_probe_queue(probe->netfilter_fd, &needs_target, &(struct cc_err){0}) == 0;
}

CC_NO_YIELD static bool can_reset_sockets(const struct probe *probe CC_UNUSED, const char *unused CC_UNUSED) {
    return vk_sockets_can_reset();
}

/* A feature is tried only if the one in `after` is present, so that the report names causes and not their effects.
 * That one comes earlier, and has the same use or VK_KERNEL_GUESTS. hack/preflight reads some of these options from the
 * kernel's configuration, before anything is built. */
static const struct feature {
    const char *option, *module, *after;
    enum vk_kernel_use use;
    CC_NO_YIELD bool (*is_present)(const struct probe *probe, const char *argument);
    const char *argument;
} features[] = {
    {"TUN", "tun", NULL, VK_KERNEL_GUESTS, has_device, "/dev/net/tun"},
    {"BRIDGE", "bridge", NULL, VK_KERNEL_GUESTS, has_link_kind, "bridge"},
    {"NF_TABLES", "nf_tables", NULL, VK_KERNEL_GUESTS, accepts_script, "add table inet probe\n"},
    {"NF_TABLES_INET", NULL, "NF_TABLES", VK_KERNEL_GUESTS, accepts_script, FAMILY("inet", "input")},
    {"NFT_CT", "nft_ct", "NF_TABLES_INET", VK_KERNEL_GUESTS, accepts_script, INET_RULE("ct state new")},
    {"NFT_NAT", "nft_chain_nat", "NF_TABLES_INET", VK_KERNEL_GUESTS, accepts_script,
     "add chain inet probe nat { type nat hook prerouting priority 0; }\n"},
    {"NFT_REDIR", "nft_redir", "NF_TABLES_INET", VK_KERNEL_GUESTS, accepts_script, INET_RULE("redirect to :1")},

    {"BRIDGE_NETFILTER", "br_netfilter", "BRIDGE", VK_KERNEL_FIREWALL, has_path, "/proc/sys/net/bridge"},
    {"NF_TABLES_BRIDGE", NULL, "NF_TABLES", VK_KERNEL_FIREWALL, accepts_script, FAMILY("bridge", "input")},
    /* A kernel that has this as a module uses it for every `meta` in a bridge's table. */
    {"NFT_BRIDGE_META", "nft_meta_bridge", "NF_TABLES_BRIDGE", VK_KERNEL_FIREWALL, accepts_script,
     "add rule bridge probe rules meta pkttype multicast\n"},
    {"NFT_FIB_INET", "nft_fib_inet", "NF_TABLES_INET", VK_KERNEL_FIREWALL, accepts_script,
     INET_RULE("fib daddr type local")},
    {"NFT_LIMIT", "nft_limit", "NF_TABLES_INET", VK_KERNEL_FIREWALL, accepts_script,
     INET_RULE("limit rate 1/second burst 1 packets")},
    /* Since Linux 5.17 it is a part of NF_TABLES. */
    {"NFT_COUNTER", "nft_counter", "NF_TABLES_INET", VK_KERNEL_FIREWALL, accepts_script,
     "add set inet probe counted { typeof ip daddr; counter; }\n"},
    {"NF_CT_NETLINK", "nf_conntrack_netlink", NULL, VK_KERNEL_FIREWALL, has_conntrack_netlink, NULL},

    {"NF_CONNTRACK_LABELS", NULL, "NFT_CT", VK_KERNEL_DOMAINS, accepts_script, INET_RULE("ct label set 0")},
    {"NFT_REJECT_INET", "nft_reject_inet", "NF_TABLES_INET", VK_KERNEL_DOMAINS, accepts_script,
     INET_RULE("meta l4proto tcp reject with tcp reset")},
    {"NETFILTER_NETLINK_QUEUE", "nfnetlink_queue", NULL, VK_KERNEL_DOMAINS, has_queues, NULL},
    {"NFT_QUEUE", "nft_queue", "NF_TABLES_INET", VK_KERNEL_DOMAINS, has_queue_rules, NULL},

    {"INET_DIAG_DESTROY", "tcp_diag", NULL, VK_KERNEL_CREDENTIALS, can_reset_sockets, NULL},

    {"NFT_MASQ", "nft_masq", "NF_TABLES_INET", VK_KERNEL_MASQUERADING, accepts_script, INET_RULE("masquerade")},

    {"VXLAN", "vxlan", NULL, VK_KERNEL_TUNNEL, has_link_kind, "vxlan"},
    {"IP_MULTIPLE_TABLES", NULL, NULL, VK_KERNEL_TUNNEL, has_routing_rules, NULL},
    {"NF_TABLES_NETDEV", NULL, "NF_TABLES", VK_KERNEL_TUNNEL, accepts_script, FAMILY("netdev", "ingress device lo")},
    {"NFT_NAT", "nft_nat", "NFT_NAT", VK_KERNEL_TUNNEL, accepts_script, INET_RULE("snat ip to ip saddr")},
};

static const struct use {
    enum vk_kernel_use use;
    const char *name, *purpose;
} known_uses[] = {
    {VK_KERNEL_GUESTS, "guests", "all guests"},
    {VK_KERNEL_FIREWALL, "firewall", "the guests' firewall"},
    {VK_KERNEL_DOMAINS, "domains", "domain lists"},
    {VK_KERNEL_CREDENTIALS, "credentials", "egress credentials"},
    {VK_KERNEL_MASQUERADING, "masquerading", "the guests' outbound traffic"},
    {VK_KERNEL_TUNNEL, "tunnel", "the tunnel between nodes"},
};

unsigned vk_kernel_use_parse(const char *name) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(known_uses); i++) {
        if (cc_text_equal(name, known_uses[i].name))
            return known_uses[i].use;
    }
    return 0;
}

enum outcome { UNTRIED, PRESENT, MISSING };

static bool can_try(const struct feature *feature, const enum outcome *outcomes) {
    for (size_t i = 0; feature->after && features + i < feature; i++) {
        if (cc_text_equal(features[i].option, feature->after))
            return outcomes[i] == PRESENT;
    }
    return true;
}

static void write_report(const enum outcome *outcomes, struct vk_kernel_report *report) {
    struct cc_buf options cc_cleanup(cc_buf_done), modules cc_cleanup(cc_buf_done);
    struct utsname system = {0};

    cc_buf_init(&options, VK_KERNEL_MESSAGE_BYTES);
    cc_buf_init(&modules, VK_KERNEL_MESSAGE_BYTES);
    for (const struct use *use = known_uses; use < known_uses + CC_ARRAY_LENGTH(known_uses); use++) {
        for (size_t i = 0; i < CC_ARRAY_LENGTH(features); i++) {
            if (features[i].use != use->use || outcomes[i] != MISSING)
                continue;
            cc_buf_printf(&options, "%s CONFIG_%s", report->unmet && !(report->unmet & use->use) ? "," : "",
                          features[i].option);
            if (features[i].module)
                cc_buf_printf(&modules, " %s", features[i].module);
            report->unmet |= use->use;
        }
        if (report->unmet & use->use)
            cc_buf_printf(&options, " for %s", use->purpose);
    }
    if (!report->unmet)
        return;
    (void)uname(&system); /* it cannot fail with this argument */
    if (modules.len == 0)
        snprintf(report->message, sizeof report->message, "Linux %s lacks%s; boot a kernel with these options",
                 system.release, options.data);
    else
        snprintf(report->message, sizeof report->message,
                 "Linux %s lacks%s; install all of its modules and run `modprobe -a%s`, or boot a kernel with these "
                 "options",
                 system.release, options.data, modules.data);
}

/* The change to the loopback device shows that later refusals come from the kernel's features, not from our rights. */
static int enter_new_namespace(struct probe *probe, struct cc_err *err) {
    struct ifinfomsg loopback = {.ifi_index = LOOPBACK_INDEX, .ifi_change = IFF_UP};
    struct vk_netlink_request request;

    if (unshare(CLONE_NEWNET) != 0)
        return cc_err_errno(err, errno, "create a network namespace");
    if (vk_netlink_open(NETLINK_ROUTE, 0, &probe->route_fd, err) != 0)
        return err->code;
    /* Without netfilter's netlink the descriptor stays -1, and each feature that needs it is missing. */
    cc_ignore(vk_netlink_open(NETLINK_NETFILTER, 0, &probe->netfilter_fd, &(struct cc_err){0}), "see above");
    vk_netlink_init(&request, RTM_SETLINK, NLM_F_ACK, &loopback, sizeof loopback);
    return vk_netlink_call(probe->route_fd, &request, NULL, NULL, err);
}

/* A thread of its own, because the namespace must end with it. */
static void *run_thread(void *arg) {
    struct probe *probe = arg;
    enum outcome outcomes[CC_ARRAY_LENGTH(features)] = {0};

    probe->rc = enter_new_namespace(probe, probe->err);
    for (size_t i = 0; probe->rc == 0 && i < CC_ARRAY_LENGTH(features); i++) {
        if ((features[i].use & (probe->uses | VK_KERNEL_GUESTS)) && can_try(&features[i], outcomes))
            outcomes[i] = features[i].is_present(probe, features[i].argument) ? PRESENT : MISSING;
    }
    write_report(outcomes, &probe->report);
    cc_fd_close(probe->route_fd);
    cc_fd_close(probe->netfilter_fd);
    return NULL;
}

int vk_kernel_probe_blocking(const char *root, unsigned uses, struct vk_kernel_report *ret, struct cc_err *err) {
    struct probe probe = {.root = root, .uses = uses, .route_fd = -1, .netfilter_fd = -1, .err = err};
    pthread_t thread;
    int error = pthread_create(&thread, NULL, run_thread, &probe);

    if (error != 0)
        return cc_err_errno(err, error, "try the kernel's features: start a thread");
    pthread_join(thread, NULL);
    if (probe.rc != 0)
        return cc_err_wrap(err, "try the kernel's features, which needs CAP_SYS_ADMIN and CAP_NET_ADMIN");
    *ret = probe.report;
    return 0;
}

struct work {
    const char *root;
    unsigned uses;
    struct vk_kernel_report report;
};

static int run_work(void *arg, struct cc_err *err) {
    struct work *work = arg;

    return vk_kernel_probe_blocking(work->root, work->uses, &work->report, err);
}

int vk_kernel_probe(const char *root, unsigned uses, struct vk_kernel_report *ret, struct cc_err *err) {
    struct work work = {.root = root, .uses = uses};
    int rc = cc_work(run_work, &work, err);

    if (rc == 0)
        *ret = work.report;
    return rc;
}
