#include "network/links.h"

#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <unistd.h>

#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "system/command.h"

/* After the local table, which Cilium moves to 100, and before the rules of AWS's network plugin from 512 on. */
#define PRIORITY "300"
#define BRIDGE_TOOL "bridge-tool" /* iproute2's `bridge`; in the image, the CNI plugin has that name */

/* With -force, a line that fails does not hold back the others. */
CC_YIELDS static int run_batch(const char *program, const struct cc_buf *lines, struct cc_err *err) {
    struct ch_command command = {.argv = CH_WORDS(program, "-force", "-batch", "-"), .input = lines->data};
    int rc = cc_buf_check(lines, "the list of routes", err);

    return rc != 0 || lines->len == 0 ? rc : ch_run(command, NULL, NULL, err);
}

/* Without a fixed one, a bridge changes its MAC with its ports, and udev gives cloned machines the same. */
static const char *device_mac(struct ch_plan *plan, const char *address) {
    uint32_t bits = cc_address_parse(address);

    return cc_arena_printf(&plan->arena, "02:c0:%02x:%02x:%02x:%02x", bits >> 24, bits >> 16 & 255, bits >> 8 & 255,
                           bits & 255);
}

static int set_sysctl(const char *path, char value, struct cc_err *err) {
    int fd cc_cleanup(cc_fd_close_p) = open(path, O_WRONLY | O_CLOEXEC);

    return fd >= 0 && write(fd, &value, 1) == 1 ? 0 : cc_err_errno(err, errno, "write %s", path);
}

int ch_links_delete(const char *device, struct cc_err *err) {
    struct ch_command command = {.argv = CH_WORDS("ip", "link", "delete", device)};

    return if_nametoindex(device) ? ch_run(command, NULL, NULL, err) : 0;
}

/* The reverse path filter, even a loose one, drops the packets of nodes on a device without an address. */
int ch_links_create_tunnel(struct ch_plan *plan, struct cc_err *err) {
    struct cc_buf lines cc_cleanup(cc_buf_done);

    cc_buf_init(&lines, CH_COMMAND_BYTES_MAX);
    cc_buf_printf(&lines,
                  "link add " CH_TUNNEL " address %s type vxlan id %u local %s dstport " CH_TUNNEL_PORT
                  " nolearning gbp\n"
                  "address add %s/32 scope link dev " CH_TUNNEL "\n",
                  device_mac(plan, plan->address), ch_plan_tunnel_id(plan), plan->address,
                  cc_host_address_text(plan->guests.first, &plan->arena));
    if (ch_links_delete(CH_TUNNEL, err) != 0 || run_batch("ip", &lines, err) != 0)
        return cc_err_wrap(err, "create " CH_TUNNEL ", which needs the kernel module vxlan");
    return 0;
}

/* Netfilter must see bridged packets to undo a Service's DNAT between two guests of this host. */
static void write_bridge(struct ch_plan *plan, struct cc_buf *lines) {
    if (!if_nametoindex(CH_BRIDGE))
        cc_buf_printf(lines, "link add " CH_BRIDGE " address %s type bridge\n", device_mac(plan, plan->gateway));
    cc_buf_printf(lines,
                  "link set " CH_BRIDGE " mtu %d up type bridge nf_call_iptables 1\n"
                  "address replace %s/%d dev " CH_BRIDGE "\n"
                  "route replace %s dev " CH_BRIDGE " src %s table " CH_ROUTES "\n",
                  plan->mtu, plan->gateway, CC_HOST_SUBNET_PREFIX, plan->subnet, plan->gateway);
}

CC_YIELDS static int flush(const char *kind, const char *table, struct cc_err *err) {
    return ch_run((struct ch_command){.argv = CH_WORDS("ip", "-4", kind, "flush", "table", table)}, NULL, NULL, err);
}

CC_YIELDS static int flush_rules(struct cc_err *err) {
    int rc = flush("rule", CH_ROUTES, err);

    return rc != 0 ? rc : flush("rule", CH_REPLY_ROUTES, err);
}

int ch_links_set_up(struct ch_plan *plan, const struct ch_survey *survey, struct cc_err *err) {
    struct cc_buf lines cc_cleanup(cc_buf_done), forwarding cc_cleanup(cc_buf_done);

    cc_buf_init(&lines, CH_COMMAND_BYTES_MAX);
    cc_buf_init(&forwarding, CH_COMMAND_BYTES_MAX);
    cc_buf_printf(&lines, "link set " CH_TUNNEL " mtu %d up\n", plan->mtu);
    cc_buf_printf(&lines, "route replace unreachable %s metric 1 table " CH_ROUTES "\n", plan->range);
    if (plan->subnet)
        write_bridge(plan, &lines);
    if (!survey->has_rules)
        cc_buf_printf(&lines,
                      "rule add priority " PRIORITY " to %s table " CH_ROUTES "\n"
                      "rule add priority " PRIORITY " from %s table " CH_ROUTES "\n"
                      "rule add priority " PRIORITY " from %s fwmark " CH_MARK "/" CH_MARK " table " CH_REPLY_ROUTES
                      "\n",
                      plan->range, plan->range, plan->range);
    for (size_t i = 0; i < plan->peers.count; i++) {
        const char *peer = plan->peers.items[i], *mac = ch_plan_mac(plan, peer);

        cc_buf_printf(&lines, "neighbor replace %s lladdr %s nud permanent dev " CH_TUNNEL "\n", peer, mac);
        cc_buf_printf(&forwarding, "fdb replace %s dev " CH_TUNNEL " dst %s\n", mac, peer);
    }
    int rc = set_sysctl("/proc/sys/net/ipv4/ip_forward", '1', err);

    if (rc == 0)
        rc = set_sysctl("/proc/sys/net/ipv4/conf/" CH_TUNNEL "/rp_filter", '2', err);
    if (rc == 0 && !survey->has_rules)
        rc = flush_rules(err);
    if (rc == 0)
        rc = run_batch("ip", &lines, err);
    return rc != 0 ? rc : run_batch(BRIDGE_TOOL, &forwarding, err);
}

CC_YIELDS static void forget_peer(struct ch_plan *plan, const char *peer) {
    const char *forwarding = cc_arena_printf(&plan->arena, "fdb del %s dev " CH_TUNNEL "\n", ch_plan_mac(plan, peer));
    const struct ch_command commands[] = {{.argv = CH_WORDS("ip", "neighbor", "delete", peer, "dev", CH_TUNNEL)},
                                          {.argv = CH_WORDS(BRIDGE_TOOL, "-batch", "-"), .input = forwarding}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(commands); i++)
        cc_ignore(ch_run(commands[i], NULL, NULL, &(struct cc_err){0}), "an entry without a route has no effect");
}

int ch_links_set_routes(struct ch_plan *plan, struct ch_survey *survey, struct cc_err *err) {
    struct cc_buf lines cc_cleanup(cc_buf_done);
    const char *route;
    json_t *peer;

    cc_buf_init(&lines, CH_COMMAND_BYTES_MAX);
    json_object_foreach (survey->routes, route, peer) {
        if (cc_json_member(plan->routes, route))
            continue;
        cc_buf_printf(&lines, "route delete %s dev " CH_TUNNEL "\n", route);
        if (cc_text_ends_with(route, CH_REPLY_ROUTES))
            forget_peer(plan, json_string_value(peer));
    }
    json_object_foreach (plan->routes, route, peer)
        if (!json_equal(peer, cc_json_member(survey->routes, route)))
            cc_buf_printf(&lines, "route replace %s via %s dev " CH_TUNNEL " onlink src %s\n", route,
                          json_string_value(peer), plan->address);
    json_decref(survey->routes);
    survey->routes = json_incref(plan->routes);
    return run_batch("ip", &lines, err);
}

int ch_links_check_no_ports(struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct ch_command command = {.argv = CH_WORDS("ip", "-brief", "link", "show", "master", CH_BRIDGE)};
    const char *ports = "";
    int rc = if_nametoindex(CH_BRIDGE) ? ch_run(command, &arena, &ports, err) : 0;

    if (rc != 0 || !*ports)
        return rc;
    return cc_err_set(err, CC_EXISTS, "this host has a guest on the port %.*s of " CH_BRIDGE, (int)strcspn(ports, "@ "),
                      ports);
}

int ch_links_remove(struct cc_err *err) {
    int rc = flush_rules(err);

    if (rc == 0)
        rc = ch_links_delete(CH_TUNNEL, err);
    if (rc == 0)
        rc = ch_links_delete(CH_BRIDGE, err);
    cc_ignore(flush("route", CH_ROUTES, &(struct cc_err){0}), "it fails for a table that has never had a route");
    return rc;
}
