#include "host_check.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <stdio.h>
#include <sys/utsname.h>

#include "aio/process.h"
#include "base/file.h"
#include "base/text.h"
#include "meta/guest_slice.h"
#include "meta/host_fitness.h"
#include "obs/log.h"
#include "runtime/host_files.h"

#define HEAD_BYTES 8192 /* of a program, with its ELF notes */
#define VERSION_MS 30000
#define REMEDY "; install it, or let the chart do that with hosts.prepare"

static bool exists(const struct vk_host_check *check, const char *path) {
    int fd cc_cleanup(cc_fd_close_p) = vk_host_open(check->root, path, O_PATH);

    return fd >= 0;
}

/* NULL when it is missing. */
static const char *find_program(const struct vk_host_check *check, const char *name, struct cc_arena *arena) {
    if (strchr(name, '/'))
        return exists(check, name) ? name : NULL;
    for (char *rest = cc_arena_strdup(arena, check->search_path); rest;) {
        const char *path = cc_arena_printf(arena, "%s/%s", strsep(&rest, ":"), name);

        if (exists(check, path))
            return path;
    }
    return NULL;
}

/* Only the needs of cocoon itself, a Go program, are known. A wrapper may set another PATH. */
static bool is_cocoon(const struct vk_host_check *check, struct cc_arena *arena) {
    static const char build_id_note[] = {4, 0, 0, 0, 'G', 'o', 0, 0};
    const char *path = find_program(check, check->cli, arena);
    char *head = cc_arena_alloc(arena, HEAD_BYTES);

    return path && memmem(head, vk_host_read(check->root, path, head, HEAD_BYTES), build_id_note, sizeof build_id_note);
}

/* Older releases refuse the flag, or print their version. An unknown version counts as new. */
CC_YIELDS static bool is_erofs_old(const struct vk_host_check *check, const char *path) {
    struct cc_process_options options = {.argv = (const char *const[]){path, "--version", NULL}};
    struct vk_host_namespaces *host = NULL;
    struct cc_buf out cc_cleanup(cc_buf_done);
    struct cc_exit exit = {0};
    struct cc_err err = {0};

    cc_buf_init(&out, (size_t)4 * HEAD_BYTES);
    if (check->namespaces && vk_host_namespaces_open(check->namespaces, &host, &err) != 0)
        return false;
    options.before_exec = host ? vk_host_namespaces_enter : NULL;
    options.before_exec_ctx = host;
    CC_DEADLINE_MS(VERSION_MS);
    int rc = cc_process_run_with(&options, NULL, 0, &out, NULL, &exit, &err);

    vk_host_namespaces_close(host);
    return rc == 0 && (exit.status > 0 || fnmatch("mkfs.erofs* 1.[0-7][!0-9]*", out.data, 0) == 0);
}

static bool has_data(const struct vk_host_check *check, const char *pattern, struct cc_arena *arena) {
    glob_t found = {0};
    int status = glob(cc_arena_printf(arena, "%s/%s", check->root_directory, pattern), GLOB_NOSORT, NULL, &found);

    globfree(&found);
    return status == 0;
}

static struct vk_node_condition finding(bool stops_all, const char *reason, const char *message) {
    /* Reason Degraded (VMHostReady, True): A missing program or kernel option affects only some guests, forwarding is
     * off, or an upgrade of the host's programs has failed. */
    return (struct vk_node_condition){stops_all ? "False" : "True", stops_all ? reason : "Degraded", message};
}

/* The status is NULL if nothing is missing. */
CC_YIELDS static struct vk_node_condition check_programs(struct vk_host_check *check, struct cc_arena *arena) {
    bool has_macos = find_program(check, check->macos_cli, arena);
    bool has_firecracker = find_program(check, check->firecracker, arena);
    bool has_firmware = has_data(check, "firmware/CLOUDHV.fd", arena);
    /* Cloud images need the firmware and no mkfs.erofs, and an older cocoon makes layers with an older one. */
    bool has_other_way = has_macos || has_firmware || has_data(check, "oci/blobs/*.erofs", arena);
    const char *erofs = find_program(check, "mkfs.erofs", arena);
    struct utsname system = {0};

    /* Reason NoHypervisor (VMHostReady, False): The hypervisor is missing, or the runtime could not be checked. */
    /* Reason MissingProgram (VMHostReady, False): The host lacks a program that container images need. */
    /* Reason NoFirmware (VMHostReady, False): The host has arm64, which is not supported, and lacks its firmware. */
    if (!has_firecracker && !find_program(check, check->hypervisor, arena))
        return finding(!has_macos, "NoHypervisor", cc_arena_printf(arena, "%s is missing" REMEDY, check->hypervisor));
    check->has_erofs = erofs && (check->has_erofs || !is_erofs_old(check, erofs));
    if (!check->has_erofs)
        return finding(!has_other_way, "MissingProgram", "container images need mkfs.erofs 1.8 or later" REMEDY);
    if (!find_program(check, "mkfs.ext4", arena))
        return finding(!has_other_way, "MissingProgram", "container images need mkfs.ext4" REMEDY);
    if (uname(&system) == 0 && cc_text_equal(system.machine, "aarch64") && !has_firmware)
        return finding(!has_other_way && !has_firecracker, "NoFirmware",
                       "on arm64, install EDK2 as firmware/CLOUDHV.fd in COCOON_ROOT_DIR, and a Cloud Hypervisor that "
                       "was built with fw_cfg");
    return (struct vk_node_condition){0};
}

static unsigned kernel_uses(const struct vk_guest_network_options *network) {
    if (network->mode == VK_GUEST_NETWORK_OFF)
        return VK_KERNEL_GUESTS;
    return VK_KERNEL_GUESTS | VK_KERNEL_FIREWALL | VK_KERNEL_DOMAINS | (network->ca_name ? VK_KERNEL_CREDENTIALS : 0);
}

/* Those without which no new guest works. In the mode Off the agent installs no rules, not even for DNS, so a guest
 * may work without most of VK_KERNEL_GUESTS. */
static unsigned required_uses(const struct vk_guest_network_options *network) {
    if (network->mode == VK_GUEST_NETWORK_OFF)
        return 0;
    return VK_KERNEL_GUESTS | (network->mode == VK_GUEST_NETWORK_ENFORCE ? VK_KERNEL_FIREWALL : 0);
}

/* The status is NULL if nothing is known to be missing. The first check also loads the modules, off the event loop. */
CC_YIELDS static struct vk_node_condition check_kernel(struct vk_host_check *check) {
    struct cc_err err = {0};

    if (!check->network)
        return (struct vk_node_condition){0};
    if (!check->is_kernel_checked ||
        (check->kernel.unmet && cc_mono_diff_ms(cc_now_mono(), check->kernel_checked_at) >= VK_KERNEL_RECHECK_MS)) {
        if (vk_kernel_probe(check->root, kernel_uses(check->network), &check->kernel, &err) != 0)
            cc_log_info("the host's kernel was not checked", CC_KV("error", err.msg));
        check->is_kernel_checked = true;
        check->kernel_checked_at = cc_now_mono();
    }
    if (!check->kernel.unmet)
        return (struct vk_node_condition){0};
    /* Reason MissingKernelFeature (VMHostReady, False): The kernel lacks an option for `guests` in the mode `Audit` or
     * `Enforce`, or for `firewall` in `Enforce`. */
    return finding(check->kernel.unmet & required_uses(check->network), "MissingKernelFeature", check->kernel.message);
}

/* A missing feature that stops all guests wins, because it may be the cause of the other finding. */
static struct vk_node_condition with_kernel(struct vk_node_condition found, struct vk_node_condition kernel,
                                            struct cc_arena *arena) {
    if (!kernel.status)
        return found;
    if (cc_text_equal(kernel.status, "False") || cc_text_equal(found.reason, "HostReady"))
        return kernel;
    /* Doctor decides on the other reason, so that stays. */
    found.message = cc_arena_printf(arena, "%s. Also, %s", found.message, kernel.message);
    return found;
}

CC_YIELDS static struct vk_node_condition examine(struct vk_host_check *check, struct cc_arena *arena) {
    /* Reason HostReady (VMHostReady, True): No problem is known. */
    /* Reason NetworkNotReady (VMHostReady, False): `cocoon-network` reports a problem. */
    /* Reason NoKVM (VMHostReady, False): KVM does not work, and the host may not emulate guests. */
    const struct vk_node_condition ready = {"True", "HostReady", "nothing is known to keep guests from running"};
    const char *problem_file = cc_arena_printf(arena, "%s/" CC_NETWORK_PROBLEM_FILE, check->cni_directory);
    char *text = cc_arena_alloc(arena, VK_NODE_PROBLEM_BYTES);
    struct vk_node_condition qemu =
        check->qemu ? vk_qemu_check_run(check->qemu, check->root, arena) : (struct vk_node_condition){0};

    if (vk_host_read(check->root, problem_file, text, VK_NODE_PROBLEM_BYTES) > 0)
        return finding(true, "NetworkNotReady", text);
    if (!is_cocoon(check, arena))
        return qemu.status ? qemu : ready;
    int kvm cc_cleanup(cc_fd_close_p) = vk_host_open(check->root, "/dev/kvm", O_RDWR);

    if (kvm < 0)
        return finding(true, "NoKVM",
                       cc_arena_printf(arena,
                                       "open /dev/kvm: %s; enable virtualization, nested on a cloud machine, and load "
                                       "the module kvm_intel or kvm_amd",
                                       strerror(errno)));
    struct vk_node_condition missing = check_programs(check, arena);

    if (missing.status)
        return missing;
    if (vk_host_read(check->root, "/proc/sys/net/ipv4/ip_forward", text, 2) > 0 && *text == '0')
        return finding(false, NULL, "guests reach only this host; set the sysctl net.ipv4.ip_forward to 1");
    return ready;
}

static struct vk_node_condition with_failed_upgrade(const struct vk_host_check *check, struct vk_node_condition found,
                                                    struct cc_arena *arena) {
    bool is_all = cc_text_equal(found.reason, "HostReady");

    if (cc_text_equal(found.status, "False") ||
        !exists(check, cc_arena_printf(arena, "%s/" CC_OLD_PROGRAMS_FILE, check->cni_directory)))
        return found;
    return finding(false, NULL,
                   cc_arena_printf(arena,
                                   "this host keeps its old programs, because their upgrade failed; see the log of "
                                   "the container install in the agent's pod, and then delete that pod%s%s",
                                   is_all ? "" : ". Also, ", is_all ? "" : found.message));
}

/* Each check sets the slice's weight, because the cocoon CLI and older releases do not, and systemd resets the weight
 * of a slice that is also a unit. */
static void update_weight(struct vk_host_check *check) {
    bool has_failed = check->slice && !cc_guest_slice_update_weight(check->slice);

    if (has_failed && !check->has_wrong_weight)
        cc_log_warn("the CPU weight of the guests could not be set, so busy pods may starve them",
                    CC_KV("error", strerror(errno)), CC_KV("path", check->slice));
    check->has_wrong_weight = has_failed;
}

void vk_host_check_run(struct vk_host_check *check) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    update_weight(check);
    struct vk_node_condition kernel = check_kernel(check);
    struct vk_node_condition found =
        with_failed_upgrade(check, with_kernel(examine(check, &arena), kernel, &arena), &arena);

    if (!cc_text_equal(found.reason, "HostReady") && !cc_text_equal(found.message, check->message))
        cc_log_warn(cc_text_equal(found.status, "False") ? "the host is not ready for guests" : "the host is degraded",
                    CC_KV("reason", found.reason), CC_KV("error", found.message));
    snprintf(check->message, sizeof check->message, "%s", found.message);
    check->condition = (struct vk_node_condition){found.status, found.reason, check->message};
}

void vk_host_check_loop(void *check) {
    while (cc_sleep_ms(VK_HOST_CHECK_MS, NULL) == 0)
        vk_host_check_run(check);
}
