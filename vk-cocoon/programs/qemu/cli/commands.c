#include "cli/commands.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "cli/arguments.h"
#include "cli/backend.h"
#include "cli/image.h"
#include "cli/snapshot.h"
#include "cli/vm.h"
#include "cli/vm_hibernate.h"
#include "host/util.h"

#define FORMAT &(const struct flag){"--format", "string", "json", "-o"}

static const struct verb common_verbs[] = {
    {"image", "inspect", "IMAGE", "Print the record of an image", image_inspect, {0}},
    {"image", "rm", "IMAGE", "Forget an image; `gc` frees its files", image_remove, {0}},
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
    {"vm", "reconcile-stale-create", "VM", "Remove the record of a killed create", vm_reclaim, {OUTPUT}},
    {"vm", "rm", "VM", "Remove a VM", vm_remove, {SWITCH("--force", "also when it runs")}},
    {"vm", "start", "VM", "Boot a stopped VM, or resume a paused one", vm_start, {0}},
    {"vm", "status", "", "Print changes of VMs", vm_status, {SWITCH("--event", "one line for each change"), FORMAT}},
};

static const struct cli *program;

static const struct verb *verb_at(size_t index) {
    if (index < program->verb_count)
        return &program->verbs[index];
    index -= program->verb_count;
    return index < CC_ARRAY_LENGTH(common_verbs) ? &common_verbs[index] : NULL;
}

static bool lacks(const struct verb *verb, const char *flag) {
    return program->lacks && program->lacks(verb, flag);
}

/* name NULL: the first verb of the group. */
static const struct verb *find_verb(const char *group, const char *name) {
    const struct verb *verb;
    for (size_t i = 0; (verb = verb_at(i)); i++)
        if (cc_text_equal(verb->group, group) && (!name || cc_text_equal(verb->name, name)) && !lacks(verb, NULL))
            return verb;
    return NULL;
}

static const struct flag *find_flag(const struct verb *verb, const char *name) {
    for (const struct flag *const *flag = verb->flags; *flag; flag++)
        if ((strcmp((*flag)->name, name) == 0 || cc_text_equal((*flag)->letter, name)) && !lacks(verb, (*flag)->name))
            return *flag;
    return NULL;
}

static void print_root_help(void) {
    printf("%s\n\nUsage:\n  %s [command]\n\nAvailable Commands:\n%s"
           "  image       Images\n  snapshot    Snapshots\n  version     Print the version\n  vm          VMs\n\n"
           "Flags:\n  -h, --help   help for %s\n\n"
           "Use \"%s [command] --help\" for more information about a command.\n",
           program->summary, program->name,
           find_verb("disk", NULL) ? "  disk        Disks of images\n  host        This host\n" : "", program->name,
           program->name);
}

static void print_group_help(const char *group) {
    printf("The %s commands\n\nUsage:\n  %s %s [command]\n\nAvailable Commands:\n", group, program->name, group);
    const struct verb *verb;
    for (size_t i = 0; (verb = verb_at(i)); i++)
        if (find_verb(group, verb->name) == verb)
            printf("  %-22s %s\n", verb->name, verb->help);
    printf("\nFlags:\n  -h, --help   help for %s\n\n"
           "Use \"%s %s [command] --help\" for more information about a command.\n",
           group, program->name, group);
}

static void print_verb_help(const struct verb *verb) {
    printf("%s\n\nUsage:\n  %s %s %s [flags]%s%s\n\nFlags:\n", verb->help, program->name, verb->group, verb->name,
           *verb->usage ? " " : "", verb->usage);
    for (const struct flag *const *at = verb->flags; *at; at++) {
        const struct flag *flag = *at;
        char *typed cc_cleanup(cc_free_p) = cc_xasprintf("%s %s", flag->name, cc_text_or(flag->type, ""));
        if (flag->help && find_flag(verb, flag->name))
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

int commands_main(const struct cli *chosen, int argc, char **argv) {
    program = chosen;
    if (argc == 1 && strcmp(argv[0], "gc") == 0)
        return program->collect ? program->collect() : 0;
    bool has_group = argc > 0 && argv[0][0] != '-';
    if (has_group && !find_verb(argv[0], NULL))
        die("unknown command \"%s\" for \"%s\"", argv[0], program->name);
    const struct verb *verb = has_group && argc > 1 ? find_verb(argv[0], argv[1]) : NULL;
    char **words cc_cleanup(cc_free_p) = cc_xcalloc((size_t)argc + 1, sizeof *words);
    memcpy(words, argv, (size_t)argc * sizeof *words);
    if (!read_flags(verb, argc, words) && verb) {
        if (program->enter)
            program->enter(verb, argc - 2, argv + 2);
        return verb->run(&(struct arguments){argc - 2, words + 2});
    }
    /* An unknown verb without flags gets the help of its group and exit 0, as from older releases of the real CLI. */
    if (program->enter)
        program->enter(NULL, argc, argv);
    if (verb)
        print_verb_help(verb);
    else if (has_group)
        print_group_help(argv[0]);
    else
        print_root_help();
    return 0;
}
