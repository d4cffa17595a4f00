/* Preloaded into cocoon-qemu by test/vm/guest_dumps.py. The runtime creates the hashes of a snapshot's memory, or its
 * delta, while the guest is stopped and after its devices are saved, so that is the moment to run `$DUMP_COMMAND FILE`.
 * Each time that it has copied the memory of a running guest, it syncs the draft, and `$DRAFT_COMMAND FILE` runs. */
#include <err.h>
#include <fcntl.h>
#include <limits.h>
#include <spawn.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "save_hooks.h"

/* Otherwise every program that the runtime starts would load this library. */
__attribute__((constructor)) static void stay_in_this_process(void) {
    unsetenv("LD_PRELOAD");
}

static void run(const char *variable, const char *file) {
    char *const words[] = {getenv(variable), (char *)file, NULL};
    pid_t child;
    int status;
    if (!words[0] || posix_spawn(&child, words[0], NULL, NULL, words, environ) != 0 || waitpid(child, &status, 0) < 0 ||
        status != 0)
        errx(1, "%s has failed for %s", variable, file);
}

void before_data_sync(int fd) {
    char link[64], file[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    const char *name = readlink(link, file, sizeof file - 1) > 0 ? strrchr(file, '/') : NULL;
    if (name && strcmp(name, "/memory-ranges") == 0)
        run("DRAFT_COMMAND", file);
}

int open(const char *file, int flags, ...) {
    const char *name = strrchr(file, '/');
    va_list arguments;
    va_start(arguments, flags);
    mode_t mode = flags & O_CREAT || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    if (flags & O_CREAT && name &&
        (strcmp(name, "/memory-ranges.hashes") == 0 || strcmp(name, "/memory-ranges.delta") == 0))
        run("DUMP_COMMAND", file);
    return openat(AT_FDCWD, file, flags, mode);
}
