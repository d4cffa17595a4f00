#include "programs/install.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "base/text.h"
#include "obs/log.h"
#include "system/command.h"
#include "system/files.h"
#include "system/guests.h"

/* The image's build writes a digest of each directory into its file `id`. */
static bool is_current(const struct ch_host *host, const char *name, struct cc_arena *arena) {
    const char *wanted = ch_read_text(cc_arena_printf(arena, "%s/%s/id", host->source, name), arena);

    return *wanted &&
           cc_text_equal(wanted, ch_read_text(cc_arena_printf(arena, "%s/%s/id", host->directory, name), arena));
}

/* Programs that cannot run on this host must not replace ones that can, or become its hypervisor for good. */
CC_YIELDS static int try_program(const struct ch_host *host, const char *path, const char *argument,
                                 struct cc_err *err) {
    struct ch_command command = {.argv = CH_WORDS(path, argument), .root = host->host_root};

    if (!ch_exists(path) || ch_run(command, NULL, NULL, err) == 0)
        return 0;
    return cc_err_wrap(err, "the image's programs do not run on this host (build it with static programs for this "
                            "architecture, and choose a hosts.directory that is not mounted noexec)");
}

CC_YIELDS static int put(const struct ch_host *host, const char *name, const char *program, const char *argument,
                         struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *spare = ch_path(host, CH_SPARE_TOOLS, &arena), *target = ch_path(host, name, &arena);
    int rc = ch_remove_tree(spare, err);

    if (rc == 0)
        rc = ch_copy_tree(cc_arena_printf(&arena, "%s/%s", host->source, name), spare, err);
    if (rc == 0)
        rc = try_program(host, cc_arena_printf(&arena, "%s/%s", spare, program), argument, err);
    if (rc != 0)
        return rc;
    if (renameat2(AT_FDCWD, spare, AT_FDCWD, target, ch_exists(target) ? RENAME_EXCHANGE : 0) != 0)
        return cc_err_errno(err, errno, "rename %s to %s", spare, target);
    cc_log_info("installed", CC_KV("directory", target));
    return 0;
}

/* The kernel loads the other modules on their first use. */
CC_YIELDS static void load_bridge_filter(const struct ch_host *host) {
    struct ch_command command = {.argv = CH_WORDS("/sbin/modprobe", "br_netfilter"), .root = host->host_root};
    struct cc_err err = {0};

    if (!ch_exists("/proc/sys/net/bridge") && ch_run(command, NULL, NULL, &err) != 0)
        cc_log_warn("br_netfilter is not loaded; install that kernel module", CC_KV("error", err.msg));
}

int ch_programs_install(const struct ch_host *host, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    int rc = 0;

    if (!ch_exists(ch_path(host, CH_HYPERVISOR, &arena))) {
        if (ch_check_no_vms(host, err) != 0 || ch_check_no_snapshots(host, err) != 0)
            return cc_err_wrap(err, "nothing is installed, because guests need the hypervisor and network that they "
                                    "started with (set hosts.prepare=false again, or use an empty host)");
        rc = put(host, CH_HYPERVISOR, "cloud-hypervisor", "--version", err);
    } else if (!is_current(host, CH_HYPERVISOR, &arena)) {
        cc_log_warn("the image has another hypervisor; the installed one stays, because snapshots may need it",
                    CC_KV("remedy", "drain this host, label it cocoonstack.io/vm-host=remove, and then =true"));
    }
    if (rc == 0 && !is_current(host, CH_TOOLS, &arena))
        rc = put(host, CH_TOOLS, "bin/cocoon", "version", err);
    if (rc == 0)
        load_bridge_filter(host);
    return rc;
}
