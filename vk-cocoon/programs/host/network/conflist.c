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

struct installed {
    const char *subnet;
    int mtu;
};

/* False also without a configuration. */
static bool differs(const struct ch_host *host, struct ch_plan *plan, struct installed *ret) {
    const char *text = ch_read_text(ch_path(host, CH_CONFLIST, &plan->arena), &plan->arena);
    json_t *conflist cc_cleanup(cc_json_decref_p) = NULL;

    if (cc_json_parse(text, strlen(text), CH_TEXT_BYTES_MAX, &conflist, NULL) != 0)
        return false;
    const json_t *plugin = json_array_get(cc_json_member(conflist, "plugins"), 0);

    ret->subnet = cc_json_text_dup(cc_json_member(plugin, "ipam"), "subnet", &plan->arena);
    ret->mtu = (int)cc_json_int(plugin, "mtu", 0);
    return !cc_text_equal(ret->subnet, plan->subnet) || ret->mtu != plan->mtu;
}

CC_YIELDS static int check_may_change(const struct ch_host *host, const struct ch_plan *plan,
                                      struct installed installed, struct cc_err *err) {
    if (ch_check_no_vms(host, err) == 0 && ch_links_check_no_ports(err) == 0)
        return 0;
    if (installed.mtu != plan->mtu)
        return cc_err_wrap(err,
                           "this host keeps the MTU %d, because its guests cannot resume with %d (set hosts.mtu=%d, "
                           "then delete the key mtu of Secret " CC_HOST_TABLE_NAME ")",
                           installed.mtu, plan->mtu, installed.mtu);
    return cc_err_wrap(err, "cannot change from %s to %s (undo that, or drain the host)", installed.subnet,
                       cc_text_or(plan->subnet, "no subnet"));
}

int ch_conflist_keep(const struct ch_host *host, struct ch_plan *plan, struct cc_err *ret_kept, struct cc_err *err) {
    struct installed installed;

    if (!differs(host, plan, &installed) || check_may_change(host, plan, installed, err) == 0)
        return 0;
    if (!ch_plan_keep_subnet(plan, installed.subnet))
        return err->code;
    plan->mtu = installed.mtu;
    *ret_kept = *err;
    return 0;
}

int ch_conflist_retire(const struct ch_host *host, struct ch_plan *plan, struct cc_err *err) {
    struct installed installed;

    if (!differs(host, plan, &installed))
        return 0;
    int rc = check_may_change(host, plan, installed, err);

    if (rc == 0)
        rc = ch_links_delete(CH_BRIDGE, err);
    if (rc == 0)
        rc = ch_remove_tree(ch_path(host, CH_ADDRESSES, &plan->arena), err);
    return rc != 0 ? rc : ch_remove_tree(ch_path(host, CH_CONFLIST, &plan->arena), err);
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
