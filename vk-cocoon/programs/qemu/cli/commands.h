/* Dispatches the verbs and flags of the cocoon CLI, and prints --help in its layout (cobra). */
#ifndef CQ_CLI_COMMANDS_H
#define CQ_CLI_COMMANDS_H

#include <stdbool.h>
#include <stddef.h>

#include "cli/arguments.h"

#define FLAGS_MAX 24

struct flag {
    const char *name, *type, *help; /* no type: a switch; no help: not listed */
    const char *letter;
};
struct verb {
    const char *group, *name, *usage, *help;
    verb_fn *run;
    const struct flag *flags[FLAGS_MAX];
};

#define SWITCH(name, help) &(const struct flag){name, NULL, help, NULL}
#define OPTION(name, type, help) &(const struct flag){name, type, help, NULL}
#define OUTPUT &(const struct flag){"--output", "string", "json prints the result", "-o"}
#define SNAPSHOT_FLAGS                                                                                                 \
    OPTION("--description", "string", "text kept with the snapshot"), OPTION("--name", "string", "name of the snapshot")

struct cli {
    const char *name, *summary;
    const struct verb *verbs; /* in addition to those that every program has, or in their place */
    size_t verb_count;
    /* Optional: hides a verb (flag is NULL) or one of its flags. */
    bool (*lacks)(const struct verb *verb, const char *flag);
    /* Optional: called with the original words before a verb runs, or with NULL before help is printed. */
    void (*enter)(const struct verb *verb, int argc, char **argv);
    /* For a program whose images have files: `gc`. */
    int (*collect)(void);
};

/* argv: the words after the program's name. Refuses unknown verbs and flags; a verb sees each flag's long name. */
int commands_main(const struct cli *chosen, int argc, char **argv);

#endif
