/* cocoon-guest: process 1 and the agent of a guest with a plain image. See docs/internals/guest-program.md. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "agent/session.h"
#include "init/init.h"
#include "system/sync.h"
#include "init/renew.h"
#include "init/trim.h"
#include "modules/modprobe.h"
#include "process/mounted.h"
#include "process/spawn.h"
#include "process/trust.h"
#include "process/variables.h"
#include "service/join.h"
#include "setup/clock.h"
#include "setup/setup.h"
#include "stream/connect.h"
#include "stream/terminal.h"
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
        bool needs_init;
    } verbs[] = {{"version", print_version, false},
                 {"session", cg_join_service, false},
                 {"terminal", cg_terminal, false},
                 {"connect", cg_connect, false},
                 {"setup", cg_setup, true},
                 {"clock", cg_clock, true},
                 {"env-write", cg_env_write, true},
                 {"env-write-any", cg_env_write, true},
                 {"env-remove", cg_env_remove, true},
                 {"ensure", cg_ensure_unless_idle, true},
                 {"logs", cg_logs, true},
                 {"probe", cg_probe, true},
                 {"sync", cg_sync, true},
                 {"trim", cg_trim, true},
                 {"renew", cg_renew, true},
                 {"trust", cg_trust, true},
                 {"run", cg_run, false},
                 {"run-mounted", cg_run_mounted, false}};

    for (size_t i = 0; count > 0 && i < CG_LENGTH(verbs); i++) {
        if (cg_equal(words[0], verbs[i].name) && !(verbs[i].needs_init && guest->is_hosted))
            return verbs[i].run(guest, count - 1, words + 1);
    }
    fputs("cocoon-guest: unknown verb; use one of:", stderr);
    for (size_t i = 0; i < CG_LENGTH(verbs); i++)
        if (!(verbs[i].needs_init && guest->is_hosted))
            fprintf(stderr, " %s", verbs[i].name);
    fputs("\n", stderr);
    return CG_EXIT_USAGE;
}

/* In an image with its own init and agent, into which the node has copied this program. */
static int run_hosted(size_t count, char **words) {
    struct cg_guest guest = {
        .image = {.workdir = "/", .user = ""}, .is_hosted = true, .null = open("/dev/null", O_RDWR | O_CLOEXEC)};

    guest.state = guest.variables = guest.disk = guest.initramfs = guest.cgroups = guest.random = -1;
    guest.wake_supervisor = guest.wake_dhcp = guest.output[0] = guest.output[1] = -1;
    /* Before Linux 5.3 no command could be started, so the node has to use the image's agent. */
    if (syscall(SYS_pidfd_open, -1, 0) < 0 && errno == ENOSYS) {
        fputs(CG_VERB_UNAVAILABLE, stdout);
        return 1;
    }
    signal(SIGPIPE, SIG_IGN);
    return run_verb(&guest, count, words);
}

/* Gives a complete copy of this program its name. Doing that here saves the first call two processes. */
static int install(const char *self, const char *size, const char *path) {
    struct stat status;
    uint64_t bytes;

    return !cg_parse_number(size, INT64_MAX, &bytes) || stat(self, &status) < 0 || status.st_size != (off_t)bytes ||
           rename(self, path) < 0;
}

/* The verbs that change a machine are reachable only through an init that has found itself in a guest. */
int main(int argc, char **argv) {
    if (argc > 0 && cg_equal(basename(argv[0]), basename(CG_MODPROBE_PATH)))
        return cg_modprobe((size_t)argc - 1, argv + 1);
    if (argc == 2 && cg_equal(argv[1], "version"))
        return print_version(NULL, 0, NULL);
    if (argc == 4 && cg_equal(argv[1], "install"))
        return install(argv[0], argv[2], argv[3]);
    if (argc > 2 && cg_equal(argv[1], "hosted"))
        return run_hosted((size_t)argc - 2, argv + 2);
    cg_init(run_verb);
    fputs("cocoon-guest: refusing to run: not process 1 of a VM that was booted with cocoon.layers= and cocoon.cow=\n"
          "To call a verb in a guest, run: cocoon vm exec VM -- " CG_PROGRAM_PATH " VERB\n",
          stderr);
    return CG_EXIT_USAGE;
}
