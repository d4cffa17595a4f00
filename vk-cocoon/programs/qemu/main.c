/* cocoon-qemu: the verbs of the cocoon CLI that vk-cocoon uses, on QEMU (docs/reference/qemu.md). vk-cocoon detects
 * features from the help, so that lists only the flags that are honoured. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/text.h"
#include "base/version.h"
#include "cli/commands.h"
#include "cli/snapshot.h"
#include "cli/vm_hibernate.h"
#include "host/util.h"
#include "machine/cgroup.h"
#include "machine/create.h"
#include "machine/layer.h"
#include "machine/pause.h"
#include "machine/platform.h"
#include "machine/relay.h"
#include "machine/removal.h"
#include "store/store.h"

#define CREATE_FLAGS                                                                                                   \
    OPTION("--name", "string", "name of the VM"), OPTION("--network", "string", "name of a CNI conflist"),             \
        SWITCH("--no-direct-io", "use the page cache for disks (always on)"),                                          \
        OPTION("--cpu-period-us", "int", "period of the CPU quota"),                                                   \
        OPTION("--cpu-quota-us", "int", "CPU time in a period"),                                                       \
        OPTION("--cpu-weight", "int", "share of the CPU, 1..10000"), OUTPUT

static const struct verb verbs[] = {
    {"disk",
     "inspect",
     "[SNAPSHOT]",
     "Print the read-only disk that a snapshot needs",
     disk_inspect,
     {OPTION("--from-dir", "string", "directory of an exported snapshot")}},
    {"image", "import", "NAME", "Read a prepared image or its disk from stdin", image_import, {0}},
    {"image", "pull", "IMAGE", "Not supported: vk-cocoon imports images", image_pull, {SWITCH("--force", NULL)}},
    {"vm",
     "clone",
     "[SNAPSHOT]",
     "Make a VM from a snapshot",
     vm_clone,
     {CREATE_FLAGS, OPTION("--from-dir", "string", "directory of an exported snapshot")}},
    {"vm", "pause", "VM", "Keep a guest from running until vm unpause", vm_pause, {0}},
    {"vm", "unpause", "VM", "Let a paused guest run", vm_unpause, {0}},
    {"vm", "restore", "VM SNAPSHOT", "Resume a VM from one of its snapshots", vm_restore, {OUTPUT}},
    {"vm",
     "run",
     "IMAGE",
     "Boot a new VM",
     vm_run,
     {CREATE_FLAGS, OPTION("--cpu", "int", "vCPUs (default 2)"), OPTION("--memory", "string", "size (default \"1G\")"),
      OPTION("--nics", "int", "0 or 1 (default 1)"), OPTION("--storage", "string", "size (default \"10G\")"),
      SWITCH("--fc", NULL), SWITCH("--windows", NULL)}},
};

static bool lacks(const struct verb *verb, const char *flag) {
    (void)verb;
    return flag && cc_text_starts_with(flag, "--cpu-") && !cgroup_is_available();
}

/* A save that has filled the disk must not leave it full. */
static void clean_up_after_failure(int status, void *unused) {
    (void)unused;
    if (status != 0)
        remove_abandoned_snapshots();
}

static void enter(const struct verb *verb, int argc, char **argv) {
    (void)argc;
    (void)argv;
    if (verb && (verb->run == snapshot_save || verb->run == snapshot_import || verb->run == vm_hibernate)) {
        remove_abandoned_snapshots();
        on_exit(clean_up_after_failure, NULL);
    }
}

int main(int argc, char **argv) {
    static const struct cli cli = {.name = "cocoon-qemu",
                                   .summary = "The cocoon CLI's verbs on QEMU",
                                   .verbs = verbs,
                                   .verb_count = CC_ARRAY_LENGTH(verbs),
                                   .lacks = lacks,
                                   .enter = enter,
                                   .collect = layers_collect};
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN);
    signal(SIGCHLD, SIG_DFL);
    umask(077);
    store_init("qemu");
    if (argc == 3 && cc_text_equal(argv[1], "relay"))
        return relay_main(argv[2]);
    if (argc == 2 && matches("^(--)?version$", argv[1])) {
        const char *obstacle = platform_kvm_obstacle();
        printf("Version: %s\nGit hash: %s\nBuilt: %s\nHypervisor: %s\n", cc_version(), cc_revision(), cc_build_time(),
               obstacle ? HYPERVISOR_TCG : HYPERVISOR_KVM);
        if (obstacle)
            printf("KVM: %s\n", obstacle);
        return 0;
    }
    return commands_main(&cli, argc - 1, argv + 1);
}
