/* cocoon-qemu: the verbs of the cocoon CLI that vk-cocoon uses, on QEMU (docs/reference/hosts.md#cocoon-qemu). The help
 * lists only the flags that are honoured. */
#include <openssl/crypto.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "cli/commands.h"
#include "cli/snapshot.h"
#include "cli/vm_hibernate.h"
#include "host/util.h"
#include "machine/cgroup.h"
#include "machine/compact.h"
#include "machine/create.h"
#include "machine/guard.h"
#include "machine/host_check.h"
#include "machine/layer.h"
#include "machine/pause.h"
#include "machine/describe.h"
#include "machine/relay.h"
#include "machine/removal.h"
#include "machine/sharing.h"
#include "store/migration.h"
#include "store/store.h"

#define CREATE_FLAGS                                                                                                   \
    OPTION("--name", "string", "name of the VM"), OPTION("--network", "string", "name of a CNI conflist"),             \
        SWITCH("--no-direct-io", "use the page cache for disks (always on)"),                                          \
        OPTION("--cpu-period-us", "int", "period of the CPU quota"),                                                   \
        OPTION("--cpu-quota-us", "int", "CPU time in a period"),                                                       \
        OPTION("--cpu-weight", "int", "share of the CPU, 1..10000"), OUTPUT

#define RESUME_FLAGS                                                                                                   \
    OPTION("--restore-mode", "string", "with --share: copy (default), or mmap or ondemand, which both map"),           \
        SWITCH("--share", "the guest may share the snapshot's files with other guests")

static int restore(struct arguments *arguments) {
    sharing_take_flags(arguments, "copy");
    return vm_restore(arguments);
}

static int save(struct arguments *arguments) {
    sharing_take_flags(arguments, "mmap");
    return snapshot_save(arguments);
}

static int hibernate(struct arguments *arguments) {
    sharing_take_flags(arguments, "mmap");
    return vm_hibernate_after(arguments, guard_thaw_for_hibernate);
}

static const struct verb verbs[] = {
    {"disk",
     "inspect",
     "[SNAPSHOT]",
     "Print the read-only disk and the platform that a snapshot needs",
     disk_inspect,
     {OPTION("--from-dir", "string", "directory of an exported snapshot")}},
    {"host", "check", "", "Try the jail and the kernel's network, as a guest needs them", host_check, {0}},
    {"host", "describe", "", "Print what this program and its host can do, as JSON", host_describe, {0}},
    {"image", "import", "NAME", "Read a prepared image or its disk from stdin", image_import, {0}},
    {"image", "inspect", "IMAGE", "Print the record of an image, and its disk's path", image_inspect_with_path, {0}},
    {"image", "tag", "IMAGE NAME", "Give a data image the name with its digest", image_tag, {0}},
    {"image", "pull", "IMAGE", "Not supported: vk-cocoon imports images", image_pull, {SWITCH("--force", NULL)}},
    {"snapshot",
     "import",
     "",
     "Read a snapshot from stdin",
     snapshot_import,
     {SNAPSHOT_FLAGS, SWITCH("--draft", "keep it only for a later import with --onto"),
      OPTION("--onto", "string", "a draft, whose files are taken over and patched with the changes on stdin")}},
    {"snapshot",
     "save",
     "VM",
     "Snapshot a VM, which keeps running",
     save,
     {SNAPSHOT_FLAGS, SWITCH("--share", "the guest may continue on the snapshot's files, which its clones share")}},
    {"vm", "check", "VM", "Freeze a QEMU that has allocated too much, and print what stops its guest", vm_check, {0}},
    {"vm",
     "clone",
     "[SNAPSHOT]",
     "Make a VM from a snapshot",
     vm_clone,
     {CREATE_FLAGS, RESUME_FLAGS, OPTION("--from-dir", "string", "directory of an exported snapshot"),
      SWITCH("--boot", "boot a copy of the snapshot's disk, without its memory"),
      OPTION("--cpu", "int", "with --boot: vCPUs (default: the snapshot's)"),
      OPTION("--memory", "string", "with --boot: size (default: the snapshot's)"),
      OPTION("--mounts", "string", "with --boot: a JSON list of data images to mount (default: the snapshot's)"),
      OPTION("--storage", "string", "with --boot: size, at least the snapshot's (default)")}},
    {"vm", "compact", "VM", "Free the parts of its bases that a running guest no longer uses", vm_compact, {0}},
    {"vm",
     "hibernate",
     "VM",
     "Stop a VM at its snapshot (vm restore resumes it)",
     hibernate,
     {SNAPSHOT_FLAGS,
      SWITCH("--share", "the guest will resume on the snapshot's files, so a new base may be written")}},
    {"vm", "pause", "VM", "Keep a guest from running until vm unpause", vm_pause, {0}},
    {"vm", "unpause", "VM", "Let a paused guest run", vm_unpause, {0}},
    {"vm", "restore", "VM SNAPSHOT", "Resume a VM from one of its snapshots", restore, {OUTPUT, RESUME_FLAGS}},
    {"vm",
     "run",
     "IMAGE",
     "Boot a new VM",
     vm_run,
     {CREATE_FLAGS, OPTION("--cpu", "int", "vCPUs (default 2)"), OPTION("--memory", "string", "size (default \"1G\")"),
      OPTION("--nics", "int", "0 or 1 (default 1)"), OPTION("--storage", "string", "size (default \"10G\")"),
      OPTION("--mounts", "string", "a JSON list of data images to mount"), SWITCH("--fc", NULL),
      SWITCH("--windows", NULL)}},
};

static bool lacks(const struct verb *verb, const char *flag) {
    (void)verb;
    return flag && cc_text_starts_with(flag, "--cpu-") && !cgroup_can_limit_cpu();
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
    if (verb)
        store_migrate();
    if (verb && (verb->run == save || verb->run == snapshot_import || verb->run == hibernate)) {
        remove_abandoned_snapshots();
        on_exit(clean_up_after_failure, NULL);
    }
}

static int collect(void) {
    store_migrate();
    remove_abandoned_snapshots();
    return layers_collect();
}

int main(int argc, char **argv) {
    static const struct cli cli = {.name = "cocoon-qemu",
                                   .summary = "The cocoon CLI's verbs on QEMU",
                                   .verbs = verbs,
                                   .verb_count = CC_ARRAY_LENGTH(verbs),
                                   .lacks = lacks,
                                   .enter = enter,
                                   .collect = collect};
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN);
    signal(SIGCHLD, SIG_DFL);
    umask(077);
    /* The host's openssl.cnf may name modules that the static program cannot load. */
    OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL);
    store_init("qemu");
    if (argc == 3 && cc_text_equal(argv[1], "relay"))
        return relay_main(argv[2]);
    if (argc == 2 && matches("^(--)?version$", argv[1]))
        return print_version();
    return commands_main(&cli, argc - 1, argv + 1);
}
