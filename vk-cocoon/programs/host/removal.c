#include "removal.h"

#include <errno.h>
#include <stdio.h>

#include "aio/fiber.h"
#include "base/file.h"
#include "network/accept.h"
#include "network/filter.h"
#include "network/links.h"
#include "obs/log.h"
#include "programs/only_copies.h"
#include "system/files.h"
#include "system/guests.h"

#define LOCK_POLL_MS 250
/* By name, because an administrator may have chosen a directory that holds other files too. */
#define DATA                                                                                                           \
    "{run,log,metering,oci,cloudimg,cloudhypervisor,firecracker,qemu,cni,snapshot.removed,vk-staging,vk-cocoon*}"
/* The hypervisor goes last: it marks the data as the chart's. */
#define PROGRAMS "{" CH_CNI "," CH_SPARE_TOOLS "," CH_TOOLS "," CH_HYPERVISOR "}"

CC_YIELDS static int await_lock(const char *path, const char *holder, int *ret_fd, struct cc_err *err) {
    CC_DEADLINE_MS(CH_REMOVAL_WAIT_MS);
    int rc = ch_lock(path, ret_fd, err);

    while (rc == CC_EXISTS && cc_sleep_ms(LOCK_POLL_MS, NULL) == 0)
        rc = ch_lock(path, ret_fd, err);
    return rc == 0 || rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, "stop %s on this node first", holder);
}

static int remove_matches(const char *directory, const char *pattern, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist paths = {0};
    int rc = ch_find(directory, pattern, &arena, &paths, err);

    for (size_t i = 0; rc == 0 && i < paths.count; i++)
        rc = ch_remove_tree(paths.items[i], err);
    return rc;
}

/* The snapshots disappear in one step, so that nobody finds half of one after a crash. */
static int remove_data(const struct ch_host *host, struct cc_arena *arena, struct cc_err *err) {
    const char *snapshots = cc_arena_printf(arena, "%s/snapshot", host->root_directory);
    const char *removed = cc_arena_printf(arena, "%s.removed", snapshots);
    struct cc_strlist unknown = {0};
    int rc = ch_remove_tree(removed, err);

    if (rc == 0 && rename(snapshots, removed) != 0 && errno != ENOENT)
        rc = cc_err_errno(err, errno, "rename %s", snapshots);
    if (rc == 0)
        rc = remove_matches(host->root_directory, DATA, err);
    if (rc == 0)
        rc = ch_find(host->root_directory, "*", arena, &unknown, err);
    for (size_t i = 0; i < unknown.count; i++)
        cc_log_warn("kept, because it is not known as the CLI's; if it is, delete it", CC_KV("path", unknown.items[i]));
    return rc;
}

/* The agent's lock keeps new guests and snapshots away until the caller closes *ret_lock. */
CC_YIELDS static int check_unused(const struct ch_host *host, struct cc_arena *arena, int *ret_lock,
                                  struct cc_err *err) {
    int rc = await_lock(cc_arena_printf(arena, "%s/vk-cocoon.lock", host->root_directory), "vk-cocoon", ret_lock, err);

    if (rc != 0)
        return rc;
    if (ch_check_no_vms(host, err) != 0 || ch_links_check_no_ports(err) != 0)
        return cc_err_wrap(err, "label the host cocoonstack.io/vm-host=true again, and drain it");
    return ch_check_no_only_copies(host, err);
}

int ch_remove(const struct ch_host *host, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    int network_lock cc_cleanup(cc_fd_close_p) = -1, agent_lock cc_cleanup(cc_fd_close_p) = -1;
    int rc = await_lock(host->directory, "`cocoon-host network`", &network_lock, err);
    bool is_prepared = ch_exists(ch_path(host, CH_HYPERVISOR, &arena));

    if (rc == 0)
        rc = is_prepared ? check_unused(host, &arena, &agent_lock, err) : ch_links_check_no_ports(err);
    if (rc != 0)
        return cc_err_wrap(err, "nothing is removed");
    rc = ch_links_remove(err);
    if (rc == 0)
        rc = ch_accept_remove(err);
    if (rc == 0)
        rc = ch_filter_remove(is_prepared, err);
    if (rc == 0 && is_prepared)
        rc = remove_data(host, &arena, err);
    if (rc == 0)
        rc = remove_matches(host->directory, PROGRAMS, err);
    if (rc == 0)
        cc_log_info("programs, network and data are removed");
    return rc;
}
