/* The condition VMHostReady, and the host's name servers, on a directory that stands for the host. */
#include "host_check.h"

#include <check.h>
#include <stdlib.h>

#include "aio/process.h"
#include "base/text.h"
#include "support/fiber_cases.h"
#include "support/fiber_test.h"
#include "support/privileges.h"
#include "support/runner.h"

/* The directory is also found under its own path below itself, so that its programs can be run. */
#define COMPLETE_HOST                                                                                                  \
    "mkdir -p bin dev etc run cni firmware oci/blobs proc/sys/net/ipv4 \"./${PWD%/*}\"; ln -s / \"./$PWD\"\n"          \
    "erofs() { printf '#!/bin/sh\\n%s\\n' \"$1\" > bin/mkfs.erofs; chmod +x bin/mkfs.erofs; }\n"                       \
    "erofs 'echo \"mkfs.erofs (erofs-utils) 1.8.6\"'; printf '\\4\\0\\0\\0Go\\0\\0' > bin/cocoon\n"                    \
    "touch dev/kvm bin/cloud-hypervisor bin/mkfs.ext4\n"

static const struct host {
    const char *change, *status, *reason, *message;
} hosts[] = {
    {"", "True", "HostReady", ""},
    {"rm dev/kvm", "False", "NoKVM", "nested"},
    {"rm dev/kvm; echo '#!/bin/sh' > bin/cocoon", "True", "HostReady", ""},
    {"rm bin/cloud-hypervisor", "False", "NoHypervisor", "hosts.prepare"},
    {"mv bin/cloud-hypervisor bin/firecracker", "True", "HostReady", ""},
    {"mv bin/cloud-hypervisor bin/cocoon-macos", "True", "Degraded", "cloud-hypervisor is missing"},
    {"mv bin/cloud-hypervisor run; ln -s /run/cloud-hypervisor bin", "True", "HostReady", ""},
    {"rm bin/mkfs.erofs", "False", "MissingProgram", "mkfs.erofs 1.8"},
    {"erofs 'echo mkfs.erofs 1.7.1'", "False", "MissingProgram", "mkfs.erofs 1.8"},
    {"erofs 'exit 1'", "False", "MissingProgram", "mkfs.erofs 1.8"},
    {"erofs 'echo mkfs.erofs 1.10'", "True", "HostReady", ""},
    {"erofs 'exit 1'; touch oci/blobs/a.erofs", "True", "Degraded", "mkfs.erofs 1.8"},
    {"rm bin/mkfs.erofs; touch firmware/CLOUDHV.fd", "True", "Degraded", "mkfs.erofs 1.8"},
    {"rm bin/mkfs.ext4", "False", "MissingProgram", "mkfs.ext4"},
    {"echo 0 > proc/sys/net/ipv4/ip_forward", "True", "Degraded", "ip_forward"},
    {"printf 'no subnet' > cni/cocoon-host.problem", "False", "NetworkNotReady", "no subnet"},
    {"touch cni/cocoon-host.old-programs", "True", "Degraded", "their upgrade failed"},
    {"touch cni/cocoon-host.old-programs; echo 0 > proc/sys/net/ipv4/ip_forward", "True", "Degraded", "Also, guests"},
    {"touch cni/cocoon-host.old-programs; rm dev/kvm", "False", "NoKVM", "nested"},
};

static void shell(const char *root, const char *script, const char *more) {
    const char *argv[] = {"sh", "-ec", "cd \"$0\"; eval \"$1\"; eval \"$2\"", root, script, more, NULL};
    struct cc_buf out cc_cleanup(cc_buf_done);
    struct cc_exit exit = {0};

    cc_buf_init(&out, 4096);
    ck_assert_int_eq(cc_process_run(argv, NULL, 0, &out, NULL, &exit, NULL), 0);
    ck_assert_msg(exit.status == 0, "%s", out.data);
}

static void check_host(void *arg) {
    const struct host *host = &hosts[*(int *)arg];
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    char root[] = "/tmp/cocoon-host-check-XXXXXX";

    ck_assert_ptr_nonnull(mkdtemp(root));
    struct vk_host_check check = {.root = root,
                                  .cli = "/bin/cocoon",
                                  .macos_cli = "/bin/cocoon-macos",
                                  .hypervisor = "cloud-hypervisor",
                                  .firecracker = "firecracker",
                                  .search_path = cc_arena_printf(&arena, "/nowhere:%s/bin", root),
                                  .root_directory = root,
                                  .cni_directory = "/cni"};

    shell(root, COMPLETE_HOST, host->change);
    vk_host_check_run(&check);
    shell(root, "rm -r \"$0\"", "");
    ck_assert_str_eq(check.condition.reason, host->reason);
    ck_assert_str_eq(check.condition.status, host->status);
    ck_assert_msg(cc_text_contains(check.condition.message, host->message), "%s", check.condition.message);
}

START_TEST(host_check__is_false_only_if_no_guest_can_run) {
    cc_test_run(check_host, &_i);
}
END_TEST

static bool has_probe_table(void) {
    const char *argv[] = {"sh", "-c", "PATH=$PATH:/usr/sbin; nft list tables | grep -qw probe", NULL};
    struct cc_buf out cc_cleanup(cc_buf_done);
    struct cc_exit exit = {0};

    cc_buf_init(&out, 4096);
    ck_assert_int_eq(cc_process_run(argv, NULL, 0, &out, NULL, &exit, NULL), 0);
    return exit.status == 0;
}

/* The suite stock-kernel withholds real modules. Here only the device file is missing. */
static void check_kernel(void *arg) {
    struct vk_guest_network_options network = {.mode = VK_GUEST_NETWORK_OFF};
    char root[] = "/tmp/cocoon-host-check-XXXXXX";

    (void)arg;
    ck_assert_ptr_nonnull(mkdtemp(root));
    struct vk_host_check check = {
        .root = root, .cli = "/bin/cocoon", .search_path = "", .cni_directory = "/cni", .network = &network};

    vk_host_check_run(&check);
    ck_assert_str_eq(check.condition.reason, "Degraded");
    network.mode = VK_GUEST_NETWORK_AUDIT;
    vk_host_check_run(&check);
    ck_assert_str_eq(check.condition.status, "False");
    ck_assert_str_eq(check.condition.reason, "MissingKernelFeature");
    ck_assert_msg(cc_text_contains(check.message, " lacks CONFIG_TUN for all guests; "), "%s", check.message);
    ck_assert(!has_probe_table());

    shell(root, "mkdir -p dev/net; touch dev/net/tun", "");
    vk_host_check_run(&check);
    ck_assert_str_eq(check.condition.status, "False");
    network.mode = VK_GUEST_NETWORK_OFF; /* this machine need not have the firewall's modules */
    check.kernel_checked_at = cc_mono_add_ms(check.kernel_checked_at, -VK_KERNEL_RECHECK_MS);
    vk_host_check_run(&check);
    shell(root, "rm -r \"$0\"", "");
    ck_assert_str_eq(check.condition.reason, "HostReady");
}

START_TEST(host_check__names_a_missing_option_until_it_is_there) {
    if (cc_test_needs(cc_test_can_unshare_network(), "CAP_SYS_ADMIN and CAP_NET_ADMIN"))
        cc_test_run(check_kernel, NULL);
}
END_TEST

REAL_TEST(host_check__corrects_the_weight_of_the_guests) {
    char root[] = "/tmp/cocoon-host-check-XXXXXX";

    ck_assert_ptr_nonnull(mkdtemp(root));
    struct vk_host_check check = {
        .root = root, .cli = "/bin/cocoon", .search_path = "", .cni_directory = "/cni", .slice = root};

    shell(root, "mkdir vm-A.scope; cd vm-A.scope; echo 313 > cpu.weight; echo populated 1 > cgroup.events", "");
    for (int reset = 0; reset < 2; reset++) {
        shell(root, "echo 100 > cpu.weight", "");
        vk_host_check_run(&check);
        shell(root, "grep -x 313 cpu.weight", "");
    }
    shell(root, "rm -r \"$0\"", "");
}

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, host_check__is_false_only_if_no_guest_can_run, 0, CC_ARRAY_LENGTH(hosts));
    tcase_add_test(tests, host_check__names_a_missing_option_until_it_is_there);
    tcase_add_test(tests, host_check__corrects_the_weight_of_the_guests);
    return cc_test_main("host_check", tests);
}
