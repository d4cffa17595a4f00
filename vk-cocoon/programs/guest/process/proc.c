#include "process/proc.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "system/io.h"
#include "system/text.h"

char *cg_proc_read(pid_t pid, const char *name, size_t *ret_bytes) {
    char *path CG_AUTO_FREE = cg_format("/proc/%d/%s", pid, name);

    return cg_read_file(AT_FDCWD, path, CG_PROC_BYTES_MAX, ret_bytes);
}

char *cg_proc_executable(pid_t pid) {
    char *link CG_AUTO_FREE = cg_format("/proc/%d/exe", pid);
    char path[PATH_MAX] = "";
    /* The kernel marks a file that a package upgrade has replaced. */
    char *mark = readlink(link, path, sizeof path - 1) > 0 ? strstr(path, " (deleted)") : NULL;

    if (mark)
        *mark = '\0';
    return cg_format("%s", path);
}

uint64_t cg_proc_number(const char *text, const char *label, int base) {
    const char *found = text ? strstr(text, label) : NULL;

    return found ? strtoull(found + strlen(label), NULL, base) : 0;
}
