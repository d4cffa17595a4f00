/* cocoon-guest: process 1 and the agent of a guest with a plain container image. See docs/guest-program.md. */
#include <stdio.h>
#include <unistd.h>

#include "agent/session.h"
#include "init/init.h"
#include "process/variables.h"
#include "setup/setup.h"
#include "supervise/ensure.h"
#include "supervise/log.h"
#include "supervise/probe.h"

/* A guest keeps the program that it booted with, so callers ask before they use a later addition. */
#define PROTOCOL_VERSION 1

static int print_version(const struct cg_guest *guest, size_t count, char **words) {
    (void)guest, (void)count, (void)words;
    return dprintf(STDOUT_FILENO, "%d\n", PROTOCOL_VERSION) < 0;
}

static int run_verb(const struct cg_guest *guest, size_t count, char **words) {
    static const struct {
        const char *name;
        cg_verb *run;
    } verbs[] = {
        {"version", print_version}, {"setup", cg_setup}, {"env-write", cg_env_write}, {"env-remove", cg_env_remove},
        {"ensure", cg_ensure},      {"logs", cg_logs},   {"probe", cg_probe}};

    for (size_t i = 0; count > 0 && i < CG_LENGTH(verbs); i++) {
        if (cg_equal(words[0], verbs[i].name))
            return verbs[i].run(guest, count - 1, words + 1);
    }
    fputs("cocoon-guest: unknown verb; use one of:", stderr);
    for (size_t i = 0; i < CG_LENGTH(verbs); i++)
        fprintf(stderr, " %s", verbs[i].name);
    fputs("\n", stderr);
    return CG_EXIT_USAGE;
}

/* The verbs that change a machine are reachable only through an init that has found itself in a guest. */
int main(int argc, char **argv) {
    if (argc == 2 && cg_equal(argv[1], "version"))
        return print_version(NULL, 0, NULL);
    cg_init(run_verb);
    fputs("cocoon-guest: refusing to run: not process 1 of a VM that was booted with cocoon.layers= and cocoon.cow=\n"
          "To call a verb in a guest, run: cocoon vm exec VM -- " CG_PROGRAM_PATH " VERB\n",
          stderr);
    return CG_EXIT_USAGE;
}
