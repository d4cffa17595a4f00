/* The verbs and flags of the CLI, and its --help in the layout of the real one (cobra). The table has only what the
 * real CLI has too; the older profile and the faults `absent` and `lacks` take entries out of it. */
#include "sim.h"

#include <string.h>

#include "base/alloc.h"
#include "base/text.h"

#define FLAGS_MAX 24

struct flag {
    const char *name, *type, *help; /* no type: a switch */
    const char *letter;
};
struct verb {
    const char *group, *name, *usage, *help;
    verb_fn *run;
    const struct flag *flags[FLAGS_MAX];
};

#define SWITCH(name, help)                                                                                             \
    &(const struct flag) {                                                                                             \
        name, NULL, help, NULL                                                                                         \
    }
#define OPTION(name, type, help)                                                                                       \
    &(const struct flag) {                                                                                             \
        name, type, help, NULL                                                                                         \
    }
#define OUTPUT                                                                                                         \
    &(const struct flag) {                                                                                             \
        "--output", "string", "json prints the result", "-o"                                                           \
    }
#define FORMAT                                                                                                         \
    &(const struct flag) {                                                                                             \
        "--format", "string", "json", "-o"                                                                             \
    }
#define RESTORE_MODE OPTION("--restore-mode", "string", "how memory is loaded: copy|ondemand|mmap")
#define SNAPSHOT_FLAGS                                                                                                 \
    OPTION("--description", "string", "text kept with the snapshot"), OPTION("--name", "string", "name of the snapshot")
#define CREATE_FLAGS                                                                                                   \
    OPTION("--cpu-period-us", "int", "period of the CPU quota"),                                                       \
        OPTION("--cpu-quota-us", "int", "CPU time in a period"),                                                       \
        OPTION("--cpu-weight", "int", "share of the CPU, 1..10000"),                                                   \
        OPTION("--disk-queue-size", "int", "ring depth of a disk"), OPTION("--name", "string", "name of the VM"),      \
        OPTION("--network", "string", "name of a CNI conflist"), OPTION("--nics", "int", "number of NICs"),            \
        SWITCH("--no-direct-io", "use the page cache for disks"),                                                      \
        OPTION("--queue-size", "int", "ring depth of a NIC"), OUTPUT

static const struct verb verbs[] = {
    {"image", "import", "NAME", "Read a cloud image from stdin", image_import, {0}},
    {"image", "inspect", "IMAGE", "Print the record of an image", image_inspect, {0}},
    {"image", "pull", "IMAGE", "Fetch an image", image_pull, {SWITCH("--force", "also when it is present")}},
    {"snapshot",
     "export",
     "SNAPSHOT",
     "Write a snapshot as an archive",
     snapshot_export,
     {&(const struct flag){"--output", "string", "- for stdout", "-o"}}},
    {"snapshot", "import", "", "Read a snapshot from stdin", snapshot_import, {SNAPSHOT_FLAGS}},
    {"snapshot", "inspect", "SNAPSHOT", "Print the record of a snapshot", snapshot_inspect, {0}},
    {"snapshot", "list", "", "Print all snapshots", snapshot_list, {FORMAT}},
    {"snapshot", "rm", "SNAPSHOT", "Remove a snapshot", snapshot_remove, {0}},
    {"snapshot", "save", "VM", "Snapshot a VM, which keeps running", snapshot_save, {SNAPSHOT_FLAGS}},
    {"vm",
     "clone",
     "[SNAPSHOT]",
     "Make a VM from a snapshot",
     vm_clone,
     {CREATE_FLAGS, OPTION("--from-dir", "string", "directory of an exported snapshot"),
      SWITCH("--pull", "fetch a missing base image"), RESTORE_MODE}},
    {"vm",
     "exec",
     "VM -- COMMAND [ARGS...]",
     "Run a command in a guest",
     vm_exec,
     {&(const struct flag){"--env", "stringArray", "KEY=VALUE", "-e"},
      &(const struct flag){"--interactive", NULL, "pass stdin on", "-i"}}},
    {"vm", "hibernate", "VM", "Stop a VM at its snapshot (vm restore resumes it)", vm_hibernate, {SNAPSHOT_FLAGS}},
    {"vm", "inspect", "VM", "Print the record of a VM", vm_inspect, {0}},
    {"vm", "list", "", "Print all VMs", vm_list, {FORMAT}},
    {"vm", "logs", "VM", "Print the log of a VM", vm_logs, {OPTION("--tail", "int", "only the last lines")}},
    {"vm", "net", "VM", "Change the number of NICs", vm_net, {OPTION("--nics", "int", "number of NICs")}},
    {"vm", "reconcile-stale-create", "VM", "Remove the record of a killed create", vm_reclaim, {OUTPUT}},
    {"vm", "restore", "VM SNAPSHOT", "Resume a VM from one of its snapshots", vm_restore, {OUTPUT, RESTORE_MODE}},
    {"vm", "rm", "VM", "Remove a VM", vm_remove, {SWITCH("--force", "also when it runs")}},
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
      OPTION("--password", "string", "of root in a cloud image (default \"cocoon\")")}},
    {"vm", "start", "VM", "Boot a stopped VM, or resume a paused one", vm_start, {0}},
    {"vm", "status", "", "Print changes of VMs", vm_status, {SWITCH("--event", "one line for each change"), FORMAT}},
    {"vm", "stop", "VM", "Stop a VM", vm_stop, {SWITCH("--force", "without a shutdown")}},
};

static bool has_fault(const struct verb *verb, const char *action, const char *argument) {
    char *name cc_cleanup(cc_free_p) = cc_xasprintf("%s.%s", verb->group, verb->name);
    return fault_is_set(name, action, argument);
}

/* name NULL: the first verb of the group. */
static const struct verb *find_verb(const char *group, const char *name) {
    for (const struct verb *verb = verbs; verb < verbs + CC_ARRAY_LENGTH(verbs); verb++)
        if (cc_text_equal(verb->group, group) && (!name || cc_text_equal(verb->name, name)) &&
            !profile_lacks(verb->name) && !has_fault(verb, "absent", ""))
            return verb;
    return NULL;
}

static const struct flag *find_flag(const struct verb *verb, const char *name) {
    for (const struct flag *const *flag = verb->flags; *flag; flag++)
        if ((strcmp((*flag)->name, name) == 0 || cc_text_equal((*flag)->letter, name)) &&
            !profile_lacks((*flag)->name) && !has_fault(verb, "lacks", (*flag)->name))
            return *flag;
    return NULL;
}

static void print_root_help(void) {
    puts("A simulated cocoon\n\nUsage:\n  cocoon [command]\n\nAvailable Commands:\n"
         "  image       Images\n  snapshot    Snapshots\n  version     Print the version\n  vm          VMs\n\n"
         "Flags:\n  -h, --help   help for cocoon\n\n"
         "Use \"cocoon [command] --help\" for more information about a command.");
}

static void print_group_help(const char *group) {
    printf("The %s commands\n\nUsage:\n  cocoon %s [command]\n\nAvailable Commands:\n", group, group);
    for (const struct verb *verb = verbs; verb < verbs + CC_ARRAY_LENGTH(verbs); verb++)
        if (find_verb(group, verb->name) == verb)
            printf("  %-22s %s\n", verb->name, verb->help);
    printf("\nFlags:\n  -h, --help   help for %s\n\n"
           "Use \"cocoon %s [command] --help\" for more information about a command.\n",
           group, group);
}

static void print_verb_help(const struct verb *verb) {
    printf("%s\n\nUsage:\n  cocoon %s %s [flags]%s%s\n\nFlags:\n", verb->help, verb->group, verb->name,
           *verb->usage ? " " : "", verb->usage);
    for (const struct flag *const *at = verb->flags; *at; at++) {
        const struct flag *flag = *at;
        char *typed cc_cleanup(cc_free_p) = cc_xasprintf("%s %s", flag->name, cc_text_or(flag->type, ""));
        if (find_flag(verb, flag->name))
            printf("  %2s%s %-24s %s\n", cc_text_or(flag->letter, ""), flag->letter ? "," : " ", typed, flag->help);
    }
    printf("  -h, %-24s help for %s\n", "--help", verb->name);
}

static bool is_help(const char *word) {
    return strcmp(word, "--help") == 0 || strcmp(word, "-h") == 0;
}

/* Refuses what is no flag of the verb (NULL: of a group) and writes letters out. True when help is asked for. */
static bool read_flags(const struct verb *verb, int argc, char **argv) {
    bool wants_help = false;
    for (int i = 0; i < argc && strcmp(argv[i], "--") != 0; i++) {
        wants_help = wants_help || is_help(argv[i]);
        if (argv[i][0] != '-' || !argv[i][1] || is_help(argv[i]))
            continue;
        char *name cc_cleanup(cc_free_p) = cc_xstrndup(argv[i], strcspn(argv[i], "="));
        const struct flag *flag = verb ? find_flag(verb, name) : NULL;
        if (!flag && name[1] == '-')
            die("unknown flag: %s", name);
        if (!flag)
            die("unknown shorthand flag: '%c' in %s", name[1], argv[i]);
        if (strchr(argv[i], '='))
            continue;
        argv[i] = (char *)flag->name;
        if (flag->type && ++i == argc)
            die("flag needs an argument: %s", flag->name);
    }
    return wants_help;
}

static int print_version(void) {
    fault_enter("version", 0, NULL);
    printf("Version:        %s\nGit hash:       HEAD\nBuilt:          now\nGolang version: none\n"
           "OS/Arch:        linux/amd64\n",
           profile_is_older() ? "v0.4.1-sim" : "v0.7.7-sim");
    return 0;
}

int commands_main(int argc, char **argv) {
    if (argc == 1 && strcmp(argv[0], "version") == 0)
        return print_version();
    bool has_group = argc > 0 && argv[0][0] != '-';
    if (has_group && !find_verb(argv[0], NULL))
        die("unknown command \"%s\" for \"cocoon\"", argv[0]);
    const struct verb *verb = has_group && argc > 1 ? find_verb(argv[0], argv[1]) : NULL;
    /* The call log keeps the words as they came. */
    char **words cc_cleanup(cc_free_p) = cc_xcalloc((size_t)argc + 1, sizeof *words);
    memcpy(words, argv, (size_t)argc * sizeof *words);
    if (!read_flags(verb, argc, words) && verb) {
        char *name cc_cleanup(cc_free_p) = cc_xasprintf("%s.%s", verb->group, verb->name);
        fault_enter(name, argc - 2, argv + 2);
        return verb->run(&(struct arguments){argc - 2, words + 2});
    }
    /* An unknown verb without flags gets the help of its group and exit 0, as from older releases of the real CLI. */
    fault_enter("help", argc, argv);
    if (verb)
        print_verb_help(verb);
    else if (has_group)
        print_group_help(argv[0]);
    else
        print_root_help();
    return 0;
}
