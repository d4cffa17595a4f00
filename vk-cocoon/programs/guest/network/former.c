#include "network/former.h"

#include <errno.h>
#include <linux/fib_rules.h>
#include <linux/rtnetlink.h>
#include <net/if.h>

#include "network/netlink.h"
#include "system/io.h"

#define LOOPBACK_INDEX 1
#define HOST_PREFIX 32
/* Below 256, so that it fits the messages' headers. Container engines and VPNs use other numbers. */
#define TABLE 199
/* Right after the rule for the local table, and so before those of a VPN. */
#define RULE_PRIORITY 1

struct attribute {
    struct rtattr header;
    uint32_t value;
};

static struct attribute attribute_of(uint16_t type, uint32_t value) {
    return (struct attribute){{sizeof(struct attribute), type}, value};
}

/* It also succeeds if there is nothing to do. */
static bool change(uint16_t type, const void *request, size_t bytes) {
    int fd CG_AUTO_CLOSE = cg_netlink_open(NETLINK_ROUTE);
    bool adds = type == RTM_NEWADDR || type == RTM_NEWROUTE || type == RTM_NEWRULE;

    return fd >= 0 && (cg_netlink_call(fd, type, adds ? NLM_F_CREATE | NLM_F_EXCL : 0, request, bytes) ||
                       errno == (adds ? EEXIST : ESRCH));
}

static bool change_address(uint16_t type, in_addr_t address) {
    struct {
        struct ifaddrmsg header;
        struct attribute local;
        struct rtattr label_header;
        char label[IFNAMSIZ];
    } request = {{AF_INET, HOST_PREFIX, 0, RT_SCOPE_HOST, LOOPBACK_INDEX},
                 attribute_of(IFA_LOCAL, address),
                 {RTA_LENGTH(IFNAMSIZ), IFA_LABEL},
                 CG_FORMER_LABEL};

    return change(type, &request, sizeof request);
}

static bool change_local_route(uint16_t type, uint8_t table, in_addr_t address, uint8_t prefix) {
    struct {
        struct rtmsg header;
        struct attribute destination, link;
    } request = {{.rtm_family = AF_INET,
                  .rtm_dst_len = prefix,
                  .rtm_table = table,
                  .rtm_scope = RT_SCOPE_HOST,
                  .rtm_type = RTN_LOCAL},
                 attribute_of(RTA_DST, address),
                 attribute_of(RTA_OIF, LOOPBACK_INDEX)};

    return change(type, &request, sizeof request);
}

/* The peer or port 0 stands for any, also in a deletion. */
static bool change_rule(uint16_t type, in_addr_t address, in_addr_t peer, in_port_t port) {
    struct {
        struct fib_rule_hdr header;
        struct attribute priority, destination, source, ports;
    } request = {{.family = AF_INET,
                  .dst_len = HOST_PREFIX,
                  .src_len = peer ? HOST_PREFIX : 0,
                  .table = TABLE,
                  .action = FR_ACT_TO_TBL},
                 attribute_of(FRA_PRIORITY, RULE_PRIORITY),
                 attribute_of(FRA_DST, address),
                 attribute_of(FRA_SRC, peer),
                 attribute_of(FRA_DPORT_RANGE, (uint32_t)ntohs(port) << 16 | ntohs(port))};

    return change(type, &request, sizeof request - (port ? 0 : sizeof request.ports));
}

bool cg_former_keep(in_addr_t address, in_addr_t peer) {
    return change_local_route(RTM_NEWROUTE, TABLE, INADDR_ANY, 0) && change_rule(RTM_NEWRULE, address, peer, 0) &&
           change_address(RTM_NEWADDR, address) &&
           change_local_route(RTM_DELROUTE, RT_TABLE_LOCAL, address, HOST_PREFIX);
}

bool cg_former_keep_port(in_addr_t address, in_port_t port) {
    return change_rule(RTM_NEWRULE, address, INADDR_ANY, port);
}

bool cg_former_drop(in_addr_t address) {
    while (change_rule(RTM_DELRULE, address, INADDR_ANY, 0))
        continue;
    return errno == ENOENT && change_address(RTM_DELADDR, address);
}
