#include "supervise/program.h"

#include <elf.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "process/proc.h"
#include "system/io.h"

/* Where the kernel looks for an init, also with a merged /usr. */
static const char *const INIT_PATHS[] = {"/init", "/sbin/init", "/usr/sbin/init", NULL};
static const char *const INITS[] = {
    "systemd", "s6-overlay-suexec", "s6-linux-init", "runit", "runit-init", "openrc-init", "finit", "procd", NULL};
static const char *const LAUNCHERS[] = {"sh",        "ash",   "bash", "dash",    "ksh",   "mksh",   "zsh",
                                        "execlineb", "env",   "nice", "ionice",  "nohup", "stdbuf", "prlimit",
                                        "setpriv",   "capsh", "gosu", "su-exec", NULL};
/* Busybox is here because its first argument may name any of its programs. */
static const char *const INTERPRETERS[] = {"python", "perl", "ruby", "php", "busybox", NULL};

static struct cg_words read_words(pid_t pid, const char *name) {
    struct cg_words words = {0};
    size_t bytes = 0;
    char *data CG_AUTO_FREE = cg_proc_read(pid, name, &bytes);

    cg_words_split(&words, data, bytes);
    return words;
}

static char *read_path(pid_t pid) {
    size_t bytes = 0;
    char *vector CG_AUTO_FREE = cg_proc_read(pid, "auxv", &bytes);
    char *name CG_AUTO_FREE = cg_format("/proc/%d/mem", pid);
    int memory CG_AUTO_CLOSE = open(name, O_RDONLY | O_CLOEXEC);
    char path[PATH_MAX] = "";
    Elf64_auxv_t entry;

    for (size_t at = 0; at + sizeof entry <= bytes; at += sizeof entry) {
        memcpy(&entry, vector + at, sizeof entry);
        if (entry.a_type == AT_EXECFN && pread(memory, path, sizeof path - 1, (off_t)entry.a_un.a_val) > 0)
            break;
    }
    return cg_format("%s", path);
}

struct cg_program cg_program_read(pid_t pid) {
    return (struct cg_program){.path = read_path(pid),
                               .executable = cg_proc_executable(pid),
                               .argv = read_words(pid, "cmdline"),
                               .env = read_words(pid, "environ")};
}

void cg_program_done(struct cg_program *program) {
    free(program->path);
    free(program->executable);
    cg_words_done(&program->argv);
    cg_words_done(&program->env);
}

static bool is_among(const char *word, const char *const *list) {
    while (*list && !cg_equal(word, *list))
        list++;
    return *list != NULL;
}

enum cg_program_kind cg_program_kind(const struct cg_program *program) {
    if (program->argv.count == 0)
        return CG_PROGRAM_ORDINARY;
    char *name CG_AUTO_FREE = cg_format("%s", basename(program->argv.items[0]));

    if (is_among(program->path, INIT_PATHS) || is_among(basename(program->executable), INITS))
        return is_among("--user", (const char *const *)program->argv.items) ? CG_PROGRAM_ORDINARY : CG_PROGRAM_INIT;
    if (is_among(name, LAUNCHERS))
        return CG_PROGRAM_LAUNCHER;
    name[strcspn(name, "0123456789")] = '\0';
    return is_among(name, INTERPRETERS) ? CG_PROGRAM_INTERPRETER : CG_PROGRAM_ORDINARY;
}
