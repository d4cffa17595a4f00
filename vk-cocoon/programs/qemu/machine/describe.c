#include "machine/describe.h"

#include <stdio.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/version.h"
#include "host/util.h"
#include "machine/bundle.h"
#include "machine/cgroup.h"
#include "machine/platform.h"
#include "machine/traits.h"
#include "meta/mounts.h"
#include "meta/qemu_description.h"
#include "meta/reboot.h"

int host_describe(struct arguments *arguments) {
    expect_words(arguments, 0, "host describe");
    if (geteuid() != 0)
        die("describe the host: only root can start QEMU; run cocoon-qemu as root");
    if (bundle_is_installed())
        platform_test_qemu();
    const char *obstacle = platform_kvm_obstacle();
    char *traits cc_cleanup(cc_free_p) = traits_of_host(!obstacle);
    if (!traits)
        die("describe the host: QEMU did not list its machine types and CPU models; check that it "
            "is installed, and that the host is not overloaded");
    const char *cpu_obstacle = obstacle ? NULL : platform_cpu_obstacle();
    json_t *document cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:s+, s:s*, s:s*, s:b, s:b, s:b, s:b}", CC_QEMU_VERSION, cc_version(), CC_QEMU_HYPERVISOR,
                  obstacle ? HYPERVISOR_TCG : HYPERVISOR_KVM, CC_QEMU_PLATFORM, traits, "," CC_TRAIT_BOOTS_DISKS,
                  CC_QEMU_KVM_OBSTACLE, obstacle, CC_QEMU_CPU_OBSTACLE, cpu_obstacle, CC_QEMU_LIMITS_CPU,
                  cgroup_can_limit_cpu(), CC_QEMU_SHARES, true, CC_QEMU_DRAFTS, true, CC_QEMU_MOUNTS, true);
    if (!document)
        die("describe the host: KVM does not work, and QEMU's message about that is not UTF-8");
    print_json(document);
    return 0;
}

int print_version(void) {
    const char *qemu = bundle_is_installed() && geteuid() == 0 ? platform_test_qemu() : NULL;
    const char *obstacle = platform_kvm_obstacle();
    char *traits cc_cleanup(cc_free_p) = geteuid() == 0 ? traits_of_host(!obstacle) : NULL;
    printf("Version: %s\nGit hash: %s\nBuilt: %s\n", cc_version(), cc_revision(), cc_build_time());
    if (qemu)
        printf("QEMU: %s\n", qemu);
    if (traits)
        printf("Platform: %s\n", traits);
    printf("Hypervisor: %s\n", obstacle ? HYPERVISOR_TCG : HYPERVISOR_KVM);
    if (obstacle)
        printf("KVM: %s\n", obstacle);
    const char *cpu_obstacle = traits && !obstacle ? platform_cpu_obstacle() : NULL;
    if (cpu_obstacle)
        printf("CPU: %s\n", cpu_obstacle);
    return 0;
}
