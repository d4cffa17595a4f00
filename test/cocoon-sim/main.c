/* The verbs and flags that cocoon-qemu does not share. The table has only what the real CLI has too; the older profile
 * and the faults `absent` and `lacks` take entries out of it.
 *
 * The demo and the tests on real servers use `cocoon-sim` (`test/cocoon-sim`) in place of the `cocoon` CLI. A guest is
 * a process with a counter in its memory. It links the store, the archives and most verbs of `cocoon-qemu`, and adds
 * its own guests, profiles and faults. For real VMs from container images, tests use `QemuCluster`
 * (`test/cluster/cluster.py`) or, without a cluster, `QemuHost` (`host.py`).
 *
 * COCOON_SIM_PROFILE chooses the CLI that is simulated:
 * - `newer` (default): the source of releases around v0.7.7, which have not been run.
 * - `older`: v0.4.1, as recorded on a real host; no `vm hibernate`, `vm reconcile-stale-create`, CPU flags, restore
 *   modes, `vm exec -i` or `console_path`; no `:` or `/` in snapshot names; `vm list` shows a dead VM as `running`. It
 *   keeps the operation lock, which the real one lacks.
 * - `cocoon-qemu`: the newer release; it introduces itself as cocoon-qemu, so that the agent makes periodic copies.
 *
 * `test/cluster/cli_conformance.py` runs one list of cases on any CLI and prints exit codes, error phrases, fields and
 * events. `cli_v0.4.1.json` beside it is its output for cocoon 7d9b3dc (v0.4.1 and one commit) with Cloud Hypervisor
 * v53.0, and `cli_compare.py` gives the reason for each accepted difference. CI compares both profiles with the
 * recording, and `test/run real-host` the real CLI. The cases use one Linux guest of an OCI image; Firecracker,
 * Windows, cloud images and `vm hibernate` follow the source only. After adding a case, record again on a VM host:
 *
 * test/cluster/cli_conformance.py --image IMAGE --network cocoon-bridge -- cocoon > test/cluster/cli_v0.4.1.json
 *
 * The simulator enforces the CLI's limits on sizes, names and flags, its operation lock, and its rules for images,
 * networks and addresses. `test/integration/test_host_cli.py` has the cases.
 *
 * `vm exec` responds to a few commands itself, such as `counter` and `boot-id`. Any other runs in namespaces of that
 * guest, without capabilities, with the host's `/usr` read-only and a root directory of its own. A snapshot has those
 * files and none of those processes, so a resumed process guest starts its `agent.command` again.
 *
 * The node copies the real `cocoon-guest` into a process guest, so the client's sessions and terminals work there. With
 * `COCOON_SIM_AGENT=strict`, programs follow the rules of the newest cocoon-agent for signals, lost connections and
 * output. */
#include "sim.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"

#define OLDER_NAME_PATTERN "^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$"
#define RESTORE_MODE OPTION("--restore-mode", "string", "how memory is loaded: copy|ondemand|mmap")
#define CREATE_FLAGS                                                                                                   \
    OPTION("--cpu-period-us", "int", "period of the CPU quota"),                                                       \
        OPTION("--cpu-quota-us", "int", "CPU time in a period"),                                                       \
        OPTION("--cpu-weight", "int", "share of the CPU, 1..10000"),                                                   \
        OPTION("--disk-queue-size", "int", "ring depth of a disk"), OPTION("--name", "string", "name of the VM"),      \
        OPTION("--network", "string", "name of a CNI conflist"), OPTION("--nics", "int", "number of NICs"),            \
        SWITCH("--no-direct-io", "use the page cache for disks"),                                                      \
        OPTION("--queue-size", "int", "ring depth of a NIC"), OUTPUT

static int restore_in_mode(struct arguments *arguments) {
    take_restore_mode(arguments);
    return vm_restore(arguments);
}

static const struct verb verbs[] = {
    {"image", "import", "NAME", "Read a cloud image from stdin", image_import, {0}},
    {"image", "pull", "IMAGE", "Fetch an image", image_pull, {SWITCH("--force", "also when it is present")}},
    {"vm",
     "clone",
     "[SNAPSHOT]",
     "Make a VM from a snapshot",
     vm_clone,
     {CREATE_FLAGS, OPTION("--from-dir", "string", "directory of an exported snapshot"),
      SWITCH("--pull", "fetch a missing base image"), RESTORE_MODE}},
    {"vm", "net", "VM", "Change the number of NICs", vm_net, {OPTION("--nics", "int", "number of NICs")}},
    {"vm", "restore", "VM SNAPSHOT", "Resume a VM from one of its snapshots", restore_in_mode, {OUTPUT, RESTORE_MODE}},
    {"vm",
     "run",
     "IMAGE",
     "Boot a new VM",
     vm_run,
     {CREATE_FLAGS, OPTION("--cpu", "int", "vCPUs (default 2)"), SWITCH("--fc", "use Firecracker"),
      SWITCH("--hugepages", "memory in huge pages"), OPTION("--memory", "string", "size (default \"1G\")"),
      SWITCH("--mergeable", "memory that the host may deduplicate"), SWITCH("--no-balloon", "no balloon device"),
      SWITCH("--no-watchdog", "no watchdog device"), SWITCH("--shared-memory", "memory shared with the host"),
      OPTION("--storage", "string", "size (default \"10G\")"), SWITCH("--windows", "the guest is Windows"),
      OPTION("--mounts", "string", "only in the profile cocoon-qemu"),
      OPTION("--password", "string", "of root in a cloud image (default \"cocoon\")")}},
    {"vm", "stop", "VM", "Stop a VM", vm_stop, {SWITCH("--force", "without a shutdown")}},
};

static bool has_fault(const struct verb *verb, const char *action, const char *argument) {
    char *name cc_cleanup(cc_free_p) = cc_xasprintf("%s.%s", verb->group, verb->name);
    return fault_is_set(name, action, argument);
}

static bool lacks(const struct verb *verb, const char *flag) {
    return flag ? profile_lacks(flag) || has_fault(verb, "lacks", flag)
                : profile_lacks(verb->name) || has_fault(verb, "absent", "");
}

static void enter(const struct verb *verb, int argc, char **argv) {
    char *name cc_cleanup(cc_free_p) = verb ? cc_xasprintf("%s.%s", verb->group, verb->name) : cc_xstrdup("help");
    fault_enter(name, argc, argv);
    if (!profile_is_older() || !cc_text_starts_with(name, "snapshot."))
        return;
    const char *snapshot = take_option(&(struct arguments){argc, argv}, "--name");
    if (snapshot && !matches(OLDER_NAME_PATTERN, snapshot))
        die("snapshot name \"%s\" is invalid: must match %s (max 63 chars)", snapshot, OLDER_NAME_PATTERN);
}

static int print_version(void) {
    fault_enter("version", 0, NULL);
    printf("Version:        %s\nGit hash:       HEAD\nBuilt:          now\nGolang version: none\n"
           "OS/Arch:        linux/amd64\n",
           profile_is_older() ? "v0.4.1-sim" : "v0.7.7-sim");
    return 0;
}

int main(int argc, char **argv) {
    signal(SIGPIPE, SIG_IGN);
    store_init("sim");
    if (argc == 3 && strcmp(argv[1], "guest") == 0)
        return guest_main(argv[2]);
    if (argc == 3 && strcmp(argv[1], "net-daemon") == 0)
        return network_daemon_main(argv[2]);
    if (cc_text_starts_with(program_invocation_short_name, "cocoon-macos"))
        return macos_main(argc - 1, argv + 1);
    if (profile_answers(argc, argv))
        return 0;
    if (argc == 2 && strcmp(argv[1], "version") == 0)
        return print_version();
    static const struct cli program = {"cocoon", "A simulated cocoon", verbs, CC_ARRAY_LENGTH(verbs), lacks, enter,
                                       NULL};
    int status = commands_main(&program, argc - 1, argv + 1);
    if (!fault_verb_is("help"))
        fault_leave();
    return status;
}
