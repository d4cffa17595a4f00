#include "removal.h"

#include <libgen.h>

#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/deferred_check.h"
#include "meta/host_fitness.h"
#include "meta/host_removal.h"
#include "programs/cli.h"
#include "network/accept.h"
#include "network/filter.h"
#include "network/links.h"
#include "obs/log.h"
#include "programs/install.h"
#include "programs/only_copies.h"
#include "system/command.h"
#include "system/files.h"
#include "system/guests.h"

#define JOURNAL_BYTES_MAX ((size_t)8 << 20)
/* No other program uses these names. The list of images stays with the images. */
#define AGENT_DATA "{vk-staging,vk-cocoon.{bases,writes,checks,owners,saves,lock},vk-cocoon-serving.{pem,request}}"
/* Some of these names are common, so they count as ours only in a directory that is named after cocoon. */
#define DATA                                                                                                           \
    "{run,log,metering,oci,cloudimg,cloudhypervisor,firecracker,qemu,cni,snapshot.removed,vk-staging,vk-cocoon*}"

CC_YIELDS static int await_lock(const char *path, const char *holder, int *ret_fd, struct cc_err *err) {
    int rc = ch_await_lock(path, CH_REMOVAL_WAIT_MS, ret_fd, err);

    if (rc == 0 || rc == CC_NOT_FOUND)
        return 0;
    return cc_err_wrap(err, "%s still runs (if the operator is down, remove the Node's label " CC_KEY_KEEP_AGENT ")",
                       holder);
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
static int remove_all_data(const struct ch_host *host, struct cc_arena *arena, struct cc_err *err) {
    const char *snapshots = cc_arena_printf(arena, "%s/snapshot", host->root_directory);
    int rc = ch_discard_tree(snapshots, cc_arena_printf(arena, "%s.removed", snapshots), err);

    return rc != 0 ? rc : remove_matches(host->root_directory, DATA, err);
}

CC_YIELDS static bool may_remove_all_data(const struct ch_host *host, struct cc_arena *arena) {
    struct cc_err cause = {0};

    if (!cc_text_contains(basename(cc_arena_strdup(arena, host->root_directory)), "cocoon"))
        cc_err_set(&cause, CC_EXISTS, "other programs may use %s, whose name lacks `cocoon`", host->root_directory);
    else if (ch_check_no_only_images(host, &cause) == 0)
        return true;
    cc_log_warn("logs and images are kept", CC_KV("reason", cause.msg));
    return false;
}

CC_YIELDS static int remove_data(const struct ch_host *host, struct cc_arena *arena, struct cc_err *err) {
    struct cc_strlist unknown = {0};
    int rc = may_remove_all_data(host, arena) ? remove_all_data(host, arena, err) : ch_cli_remove_snapshots(host, err);

    if (rc == 0)
        rc = remove_matches(host->root_directory, AGENT_DATA, err);
    if (rc == 0)
        rc = ch_find(host->root_directory, "*", arena, &unknown, err);
    for (size_t i = 0; i < unknown.count; i++)
        cc_log_warn("kept; delete it if nothing needs it", CC_KV("path", unknown.items[i]));
    return rc;
}

/* systemctl ignores requests from a chroot, so this enters the host's mount namespace. */
CC_YIELDS static int remove_shutdown_unit(const struct ch_host *host, struct cc_arena *arena, struct cc_err *err) {
    struct ch_command command = {.argv = CH_WORDS("/bin/sh", CC_SHUTDOWN_SCRIPT, "remove"),
                                 .root = host->host_root,
                                 .mount_namespace = ch_mount_namespace_of(host->host_root, arena)};

    if (!ch_exists(cc_arena_printf(arena, "%s" CC_SHUTDOWN_SCRIPT, host->host_root)))
        return 0;
    return ch_run(command, NULL, NULL, err) == 0 ? 0 : cc_err_wrap(err, "remove the unit that saves guests");
}

/* The marks of a prepared host go last. */
static int remove_programs(const struct ch_host *host, struct cc_arena *arena, struct cc_err *err) {
    static const char *const names[] = {CH_CNI, CH_TOOLS, CH_BUNDLES, CH_RUNTIME, CH_HYPERVISOR};
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < CC_ARRAY_LENGTH(names); i++)
        rc = ch_discard_tree(ch_path(host, names[i], arena), ch_path(host, CH_SPARE_TOOLS, arena), err);
    return rc;
}

static int check_no_pending_checks(const struct ch_host *host, struct cc_arena *arena, struct cc_err *err) {
    const char *path = cc_arena_printf(arena, "%s/" CC_CHECK_JOURNAL, host->root_directory);
    struct cc_buf text cc_cleanup(cc_buf_done) = {0};
    json_t *checks cc_cleanup(cc_json_decref_p) = NULL;

    cc_buf_init(&text, JOURNAL_BYTES_MAX);
    int rc = cc_file_read(path, &text, err);

    if (rc == 0)
        rc = cc_json_parse(text.data, text.len, JOURNAL_BYTES_MAX, &checks, err);
    if (rc == 0 && json_object_size(checks) > 0)
        rc = cc_err_set(err, CC_EXISTS, "vk-cocoon has not yet read back %zu snapshot(s); drain the host",
                        json_object_size(checks));
    return rc == 0 || rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, "%s", path);
}

int ch_removal_check(const struct ch_host *host, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (!ch_is_prepared(host))
        return ch_links_check_no_ports(err);
    if (ch_check_no_vms(host, err) != 0 || ch_links_check_no_ports(err) != 0)
        cc_err_wrap(err, "drain the host");
    else if (check_no_pending_checks(host, &arena, err) == 0 && ch_check_no_only_copies(host, err) == 0 &&
             ch_check_no_only_images(host, err) != CC_EXISTS)
        return 0;
    err->code = CC_CONFLICT;
    return CC_CONFLICT;
}

CC_YIELDS static int await_locks(const struct ch_host *host, int *ret_network, int *ret_agent, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    int rc = await_lock(host->directory, "`cocoon-host network`", ret_network, err);

    if (rc != 0 || !ch_is_prepared(host))
        return rc;
    return await_lock(cc_arena_printf(&arena, "%s/vk-cocoon.lock", host->root_directory), "vk-cocoon", ret_agent, err);
}

/* The agent's lock keeps new guests and snapshots away, so only a check under it is final. A refusal is reported also
 * without that lock, because any other error makes the operator stop the agent. */
int ch_remove(const struct ch_host *host, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    int network_lock cc_cleanup(cc_fd_close_p) = -1, agent_lock cc_cleanup(cc_fd_close_p) = -1;
    struct cc_err locking = {0};
    bool is_locked = await_locks(host, &network_lock, &agent_lock, &locking) == 0;
    bool is_prepared = ch_is_prepared(host);
    int rc = ch_removal_check(host, err);

    if (rc == 0 && !is_locked)
        rc = (*err = locking).code;
    if (rc != 0)
        return cc_err_wrap(err, "nothing is removed");
    rc = is_prepared ? remove_shutdown_unit(host, &arena, err) : 0;
    if (rc == 0)
        rc = ch_links_remove(err);
    if (rc == 0)
        rc = ch_accept_remove(err);
    if (rc == 0)
        rc = ch_filter_remove(is_prepared, err);
    if (rc == 0 && is_prepared)
        rc = remove_data(host, &arena, err);
    if (rc == 0)
        rc = remove_programs(host, &arena, err);
    if (rc == 0)
        cc_log_info("programs, network and data are removed");
    return rc;
}
