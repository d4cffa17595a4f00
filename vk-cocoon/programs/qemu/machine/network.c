#include "machine/network.h"

#include <arpa/inet.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <sched.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "cli/conflists.h"
#include "cli/vm_record.h"
#include "host/tap.h"
#include "host/util.h"
#include "machine/child.h"
#include "store/store.h"

#define TRY(...) child_run((struct child){.words = (const char *const[]){__VA_ARGS__, NULL}, .confinement = UNCONFINED})

/* Addresses are in host byte order. */
struct subnet {
    uint32_t gateway, first, last;
    int32_t prefix;
};

struct address_text {
    char text[INET_ADDRSTRLEN];
};

/* 0 when it is not an IPv4 address. */
static uint32_t parse_address(const char *text) {
    struct in_addr address;
    return text && inet_pton(AF_INET, text, &address) == 1 ? ntohl(address.s_addr) : 0;
}

static struct address_text format_address(uint32_t address) {
    struct address_text result;
    inet_ntop(AF_INET, &(struct in_addr){htonl(address)}, result.text, sizeof result.text);
    return result;
}

static uint32_t mask_of(int64_t prefix) {
    return (uint32_t)(UINT64_MAX << (32 - prefix));
}

static uint32_t address_or(const json_t *range, const char *key, uint32_t fallback) {
    return cc_json_member(range, key) ? parse_address(cc_json_text(range, key)) : fallback;
}

static bool parse_subnet(const json_t *ipam, struct subnet *ret) {
    const json_t *range =
        cc_json_text(ipam, "subnet") ? ipam : json_array_get(json_array_get(cc_json_member(ipam, "ranges"), 0), 0);
    char *text cc_cleanup(cc_free_p) = cc_xstrdup(cc_text_or(cc_json_text(range, "subnet"), "")), *prefix = text;
    uint32_t base = parse_address(strsep(&prefix, "/"));
    if (!base || !prefix || !cc_parse_int32(prefix, 8, 30, &ret->prefix))
        return false;
    base &= mask_of(ret->prefix);
    uint32_t broadcast = base | ~mask_of(ret->prefix);
    ret->gateway = address_or(range, "gateway", base + 1);
    ret->first = address_or(range, "rangeStart", base + 1);
    ret->last = address_or(range, "rangeEnd", broadcast - 1);
    return base < ret->gateway && ret->gateway < broadcast && base < ret->first && ret->last < broadcast;
}

static uint32_t free_address(const struct subnet *subnet, const char *network) {
    json_t *vms cc_cleanup(cc_json_decref_p) = store_list("vms"), *taken cc_cleanup(cc_json_decref_p) = json_object();
    for (size_t i = 0; i < json_array_size(vms); i++) {
        const json_t *nic = json_array_get(cc_json_member(json_array_get(vms, i), "network_configs"), 0);
        cc_json_set_bool(taken, cc_text_or(cc_json_text(cc_json_member(nic, "network"), "ip"), ""), true);
    }
    for (uint32_t address = subnet->first; address <= subnet->last; address++)
        if (address != subnet->gateway && !cc_json_bool(taken, format_address(address).text))
            return address;
    die("configure network: %s has no free address; remove a VM or enlarge its subnet", network);
}

void network_assign(json_t *vm) {
    const char *directory = env_or("COCOON_CNI_CONF_DIR", "/etc/cni/net.d");
    json_t *all cc_cleanup(cc_json_decref_p) = conflists_load(directory), *config = cc_json_member(vm, "config");
    struct subnet subnet;
    if (!all)
        die("configure network: %s: %m; add a conflist of the plugin `bridge`, or set COCOON_CNI_CONF_DIR", directory);
    const char *name = conflists_resolve(all, cc_json_text(config, "network"));
    const json_t *plugin = cc_json_member(all, name);
    const char *bridge = cc_text_or(cc_json_text(plugin, "bridge"), "cni0");
    if (!cc_text_equal(cc_json_text(plugin, "type"), "bridge") ||
        !parse_subnet(cc_json_member(plugin, "ipam"), &subnet))
        die("configure network: conflist \"%s\": cocoon-qemu needs the plugin `bridge` with an IPv4 ipam.subnet of /8 "
            "to /30 that contains its gateway and range",
            name);
    json_t *nic = nic_new(cc_json_text(vm, "id"), 0);
    cc_json_set_text(config, "network", name);
    cc_json_set_text(nic, "bridge", bridge);
    cc_json_set_new(vm, "network_configs", json_pack("[o]", nic));
    store_lock();
    cc_json_set_new(nic, "network",
                    json_pack("{s:s,s:s,s:i}", "ip", format_address(free_address(&subnet, name)).text, "gateway",
                              format_address(subnet.gateway).text, "prefix", subnet.prefix));
    vm_save(vm, "creating");
    store_unlock();
}

static void require(const char *link, const char *failure) {
    if (failure)
        die("configure network: %s: %s", link, failure);
}

/* Every step is repeated, since an earlier call may have been killed between two of them. */
static void ensure_bridge(const char *bridge, const json_t *network) {
    char *address cc_cleanup(cc_free_p) =
        cc_xasprintf("%s/%d", cc_json_text(network, "gateway"), (int)cc_json_int(network, "prefix", 0));
    const char *failure = if_nametoindex(bridge) ? NULL : TRY("ip", "link", "add", "name", bridge, "type", "bridge");
    require(bridge, if_nametoindex(bridge) ? NULL : failure);
    require(bridge, TRY("ip", "address", "replace", address, "dev", bridge));
    require(bridge, TRY("ip", "link", "set", "dev", bridge, "up"));
}

int network_open(const json_t *nic) {
    return tap_open(nic, IFF_VNET_HDR);
}

void network_connect(const json_t *nic) {
    const char *bridge = cc_json_text(nic, "bridge"), *tap = cc_json_text(nic, "tap");
    const json_t *network = cc_json_member(nic, "network");
    ensure_bridge(bridge, network);
    /* A bridge takes the lowest MAC of its ports. With the same one on all, the gateway's never changes. */
    require(tap, TRY("ip", "link", "set", "dev", tap, "address", "fe:c0:ff:ff:ff:ff", "master", bridge));
    /* A clone has its source's MAC and address until its setup. Without learning it cannot attract the source's
     * traffic, and a locked port (Linux and iproute2 5.18) also drops what it sends. */
    if (TRY("bridge", "link", "set", "dev", tap, "learning", "off", "locked", "on"))
        require(tap, TRY("bridge", "link", "set", "dev", tap, "learning", "off"));
    require(tap, TRY("bridge", "fdb", "replace", cc_json_text(nic, "mac"), "dev", tap, "master", "static"));
    require(tap, TRY("ip", "link", "set", "dev", tap, "up"));
    /* The address may have been another guest's. This fails when the host has no entry. */
    TRY("ip", "neighbour", "delete", cc_json_text(network, "ip"), "dev", bridge);
}

/* A kernel without locked ports ignores the request for one, so this reads the setting back. */
void network_probe(void) {
    json_t *nic cc_cleanup(cc_json_decref_p) = nic_new("probe", 0);
    char text[4096] = "";
    cc_json_set_text(nic, "bridge", "probe");
    cc_json_set_new(nic, "network",
                    json_pack("{s:s,s:s,s:i}", "ip", "192.0.2.2", "gateway", "192.0.2.1", "prefix", 24));
    if (unshare(CLONE_NEWNET))
        die("create a network namespace: %m; %s", jail_remedy());
    int tap = network_open(nic);
    network_connect(nic);
    int output cc_cleanup(cc_fd_close_p) = memfd_create("output", MFD_CLOEXEC);
    require("probe",
            child_run((struct child){.words = (const char *const[]){"bridge", "-details", "link", "show", NULL},
                                     .files = {-1, output},
                                     .file_count = 2,
                                     .confinement = UNCONFINED}));
    close(tap);
    if (pread(output, text, sizeof text - 1, 0) < 0 || !strstr(text, " locked on"))
        die("the port of a bridge cannot be locked, so a new fork could send frames as its source; " KERNEL_REMEDY
            ", and an iproute2 of that age");
}

char *network_parameter(const json_t *nic, const char *hostname) {
    const json_t *network = cc_json_member(nic, "network");
    char *list cc_cleanup(cc_free_p) = cc_xstrdup(env_or("COCOON_DNS", "8.8.8.8,1.1.1.1")), *rest = list;
    const char *servers[2] = {NULL, ""};
    for (size_t count = 0; rest && count < CC_ARRAY_LENGTH(servers);) {
        const char *server = strsep(&rest, ",; ");
        if (parse_address(server))
            servers[count++] = server;
    }
    if (!servers[0])
        die("COCOON_DNS: must list an IPv4 address");
    return cc_xasprintf("ip=%s::%s:%s:%s:eth0:off:%s%s%s", cc_json_text(network, "ip"),
                        cc_json_text(network, "gateway"),
                        format_address(mask_of(cc_json_int(network, "prefix", 0))).text, hostname, servers[0],
                        *servers[1] ? ":" : "", servers[1]);
}
