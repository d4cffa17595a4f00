#include "programs/install.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/text.h"
#include "kernel/probe.h"
#include "meta/host_fitness.h"
#include "obs/log.h"
#include "programs/bundles.h"
#include "system/command.h"
#include "system/files.h"
#include "system/guests.h"

#define REINSTALL "drain this host, label it cocoonstack.io/vm-host=remove, and then =true"

/* A directory of the image, its name on the host, and the command that tries it there. */
struct part {
    const char *source, *target, *program, *argument;
};
static const struct part hypervisor = {CH_HYPERVISOR, CH_HYPERVISOR, "cloud-hypervisor", "--version"};
static const struct part cli_tools = {CH_TOOLS, CH_TOOLS, "bin/cocoon", "version"};
static const struct part qemu_tools = {CH_QEMU_TOOLS, CH_TOOLS, "bin/cocoon", "--help"};

/* The image's build writes a digest of each directory into its file `id`. */
static bool is_current(const struct ch_host *host, const struct part *part) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *wanted = ch_read_text(cc_arena_printf(&arena, "%s/%s/id", host->source, part->source), &arena);

    return *wanted &&
           cc_text_equal(wanted,
                         ch_read_text(cc_arena_printf(&arena, "%s/%s/id", host->directory, part->target), &arena));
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

CC_YIELDS static int put(const struct ch_host *host, const struct part *part, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *spare = ch_path(host, CH_SPARE_TOOLS, &arena), *target = ch_path(host, part->target, &arena);

    if (is_current(host, part))
        return 0;
    int rc = ch_remove_tree(spare, err);

    if (rc == 0)
        rc = ch_copy_tree(ch_source_path(host, part->source, &arena), spare, err);
    if (rc == 0)
        rc = try_program(host, cc_arena_printf(&arena, "%s/%s", spare, part->program), part->argument, err);
    if (rc == 0)
        rc = ch_rename(spare, target, ch_exists(target) ? RENAME_EXCHANGE : 0, err);
    if (rc == 0)
        cc_log_info("installed", CC_KV("directory", target));
    return rc;
}

CC_YIELDS static int install_cli(const struct ch_host *host, bool is_prepared, struct cc_err *err) {
    int rc = is_prepared ? 0 : put(host, &hypervisor, err);

    if (is_prepared && !is_current(host, &hypervisor))
        cc_log_warn("the image has another hypervisor; the installed one stays, because snapshots may need it",
                    CC_KV("remedy", REINSTALL));
    return rc != 0 ? rc : put(host, &cli_tools, err);
}

/* The host gets no CH_HYPERVISOR, so that the installer of 0.5.0 refuses it while it has guests or snapshots. */
static int mark_as_qemu_host(const struct ch_host *host, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *record = ch_path(host, CH_SPARE_TOOLS "/" CH_RUNTIME, &arena);
    int rc = ch_write_text(record, "qemu\n", err);

    return rc != 0 ? rc : ch_rename(record, ch_path(host, CH_RUNTIME, &arena), 0, err);
}

/* The jail cannot be set up in a chroot, so this enters the host's mount namespace, as the node agent does. On a host
 * that is already prepared, a failure is only logged, because that host may have guests that only the node agent can
 * save. */
CC_YIELDS static int check_host(const struct ch_host *host, bool is_prepared, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct ch_command command = {.argv = CH_WORDS(ch_path(host, CH_TOOLS "/bin/cocoon", &arena), "host", "check"),
                                 .root = host->host_root,
                                 .mount_namespace = ch_mount_namespace_of(host->host_root, &arena)};

    if (ch_run(command, NULL, NULL, err) == 0)
        return 0;
    if (!is_prepared)
        return cc_err_wrap(err, "this host cannot run guests");
    cc_log_warn("this host lacks something that guests need", CC_KV("error", err->msg));
    return 0;
}

/* The tools go first: a new cocoon-qemu works with older bundles, since guests keep running on those. */
CC_YIELDS static int install_qemu(const struct ch_host *host, bool is_prepared, struct cc_err *err) {
    int rc = put(host, &qemu_tools, err);

    if (rc == 0)
        rc = ch_bundles_install(host, err);
    if (rc == 0)
        rc = check_host(host, is_prepared, err);
    return rc != 0 || is_prepared ? rc : mark_as_qemu_host(host, err);
}

CC_YIELDS static int install_runtime(const struct ch_host *host, bool is_qemu, bool is_prepared, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *runtime = is_qemu ? "qemu" : "cli";

    if (ch_exists(ch_source_path(host, is_qemu ? CH_BUNDLES : CH_HYPERVISOR, &arena)))
        return is_qemu ? install_qemu(host, is_prepared, err) : install_cli(host, is_prepared, err);
    return cc_err_set(err, CC_NOT_FOUND,
                      "nothing is installed, because the image lacks the runtime %s; build it with "
                      "`make host-image HOST_RUNTIME=%s`",
                      runtime, runtime);
}

/* path: exists once the module is loaded. */
CC_YIELDS static void load_module(const struct ch_host *host, const char *name, const char *path) {
    struct ch_command command = {.argv = CH_WORDS("/sbin/modprobe", name), .root = host->host_root};
    struct cc_err err = {0};

    if (!ch_exists(path) && ch_run(command, NULL, NULL, &err) != 0)
        cc_log_warn("a kernel module could not be loaded", CC_KV("module", name), CC_KV("error", err.msg));
}

/* Only a new host is refused, and only for what every guest needs: a prepared host may have guests that only the node
 * agent can save, and the need for the rest depends on the agent's settings. The agent reports that on its Node. */
CC_YIELDS static int check_kernel(const struct ch_host *host, bool is_prepared, struct cc_err *err) {
    const unsigned required = VK_KERNEL_GUESTS | VK_KERNEL_MASQUERADING | VK_KERNEL_TUNNEL;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_kernel_report report = {0};
    struct cc_err failure = {0};

    /* The kernel loads the other modules on their first use, and tun too if the system has created its device file. */
    load_module(host, "br_netfilter", "/proc/sys/net/bridge");
    load_module(host, "tun", cc_arena_printf(&arena, "%s/dev/net/tun", host->host_root));
    if (vk_kernel_probe(host->host_root, required | VK_KERNEL_AGENT_USES, &report, &failure) != 0)
        cc_log_warn("the host's kernel was not checked", CC_KV("error", failure.msg));
    if (report.unmet)
        cc_log_warn("the host's kernel lacks features", CC_KV("error", report.message));
    if (is_prepared || !(report.unmet & required))
        return 0;
    return cc_err_set(err, CC_UNSUPPORTED, "this host cannot run guests: %s", report.message);
}

bool ch_is_prepared(const struct ch_host *host) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    return ch_exists(ch_path(host, CH_HYPERVISOR, &arena)) || ch_exists(ch_path(host, CH_RUNTIME, &arena));
}

int ch_programs_install(const struct ch_host *host, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *record = ch_path(host, CH_RUNTIME, &arena), *runtime = host->runtime;
    bool is_prepared = ch_is_prepared(host);

    if (is_prepared)
        runtime = ch_exists(ch_path(host, CH_HYPERVISOR, &arena)) ? "cli" : ch_read_line(record, &arena);
    else if (ch_check_no_vms(host, err) != 0 || ch_check_no_snapshots(host, err) != 0)
        return cc_err_wrap(err, "nothing is installed, because guests need the hypervisor and network that they "
                                "started with (set hosts.prepare=false again, or use an empty host)");
    bool is_qemu = cc_text_equal(runtime, "qemu");

    if (!is_qemu && !cc_text_equal(runtime, "cli"))
        return cc_err_set(err, CC_INVALID, "%s is \"%.64s\": must be cli or qemu", is_prepared ? record : "--runtime",
                          runtime);
    if (!cc_text_equal(runtime, host->runtime))
        cc_log_warn("this host keeps its runtime, because its guests and snapshots need it", CC_KV("runtime", runtime),
                    CC_KV("remedy", REINSTALL));
    if (check_kernel(host, is_prepared, err) != 0)
        return err->code;
    const char *mark = ch_path(host, CH_CNI "/" CC_OLD_PROGRAMS_FILE, &arena);
    int rc = install_runtime(host, is_qemu, is_prepared, err);

    if (rc == 0)
        return ch_remove_tree(mark, err);
    if (!is_prepared || !ch_exists(ch_path(host, CH_TOOLS, &arena)))
        return rc;
    /* A failure would keep the agent from starting, and only the agent can save this host's guests. */
    cc_log_error("this host keeps its old programs", CC_KV("error", err->msg));
    if (mknod(mark, S_IFREG | 0644, 0) != 0 && errno != EEXIST)
        cc_log_warn("the Node will not report that", CC_KV("error", strerror(errno)));
    return 0;
}
