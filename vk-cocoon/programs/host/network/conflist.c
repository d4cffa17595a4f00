#include "network/conflist.h"

#include <errno.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/host_fitness.h"
#include "network/links.h"
#include "system/files.h"
#include "system/guests.h"

#define PROBLEM CH_CNI "/" CC_NETWORK_PROBLEM_FILE

int ch_conflist_retire(const struct ch_host *host, struct ch_plan *plan, struct cc_err *err) {
    const char *path = ch_path(host, CH_CONFLIST, &plan->arena), *text = ch_read_text(path, &plan->arena);
    json_t *conflist cc_cleanup(cc_json_decref_p) = NULL;

    if (cc_json_parse(text, strlen(text), CH_TEXT_BYTES_MAX, &conflist, NULL) != 0)
        return 0;
    const json_t *plugin = json_array_get(cc_json_member(conflist, "plugins"), 0);
    const char *subnet = cc_text_or(cc_json_text(cc_json_member(plugin, "ipam"), "subnet"), "");
    long long mtu = cc_json_int(plugin, "mtu", 0);

    if (cc_text_equal(subnet, plan->subnet) && mtu == plan->mtu)
        return 0;
    if (ch_check_no_vms(host, err) != 0 || ch_links_check_no_ports(err) != 0)
        return cc_err_wrap(err, "cannot change from %s with the MTU %lld to %s with %d (undo that, or drain the host)",
                           subnet, mtu, cc_text_or(plan->subnet, "no subnet"), plan->mtu);
    int rc = ch_links_delete(CH_BRIDGE, err);

    if (rc == 0)
        rc = ch_remove_tree(ch_path(host, CH_ADDRESSES, &plan->arena), err);
    return rc != 0 ? rc : ch_remove_tree(path, err);
}

int ch_conflist_write(const struct ch_host *host, struct ch_plan *plan, struct cc_err *err) {
    if (!plan->subnet)
        return 0;
    json_t *ipam = json_pack("{s:s, s:s, s:s, s:[{s:s}]}", "type", "host-local", "subnet", plan->subnet, "dataDir",
                             ch_path(host, CH_ADDRESSES, &plan->arena), "routes", "dst", "0.0.0.0/0");
    json_t *conflist cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:[{s:s, s:s, s:b, s:i, s:o}]}", "cniVersion", "1.0.0", "name", "cocoon-guests",
                  "plugins", "type", "bridge", "bridge", CH_BRIDGE, "isGateway", true, "mtu", plan->mtu, "ipam", ipam);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(conflist);

    return ch_write_text(ch_path(host, CH_CONFLIST, &plan->arena), text, err);
}

int ch_status_write(const struct ch_host *host, const char *problem, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *directory = ch_path(host, CH_CNI, &arena);

    if (problem)
        return ch_write_text(ch_path(host, PROBLEM, &arena), problem, err);
    if (mkdir(directory, 0755) != 0 && errno != EEXIST)
        return cc_err_errno(err, errno, "create %s", directory);
    return ch_remove_tree(ch_path(host, PROBLEM, &arena), err);
}

int ch_status_read(const struct ch_host *host, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *problem = ch_exists(ch_path(host, CH_CNI, &arena))
                              ? ch_read_text(ch_path(host, PROBLEM, &arena), &arena)
                              : "the network is not set up yet; see this node's pod of the DaemonSet cocoon-network";

    return *problem ? cc_err_set(err, CC_UNAVAILABLE, "%s", problem) : 0;
}
