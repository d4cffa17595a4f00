#include "files/directory.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "system/io.h"

bool cg_has_vanished(void) {
    return errno == ENOENT || errno == ENOTDIR || errno == ELOOP;
}

bool cg_directory_open(int parent, const char *name, int *ret) {
    *ret = parent < 0 ? -1 : openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    return *ret >= 0 || parent < 0 || cg_has_vanished();
}

bool cg_directory_list(int directory, struct cg_words *into) {
    if (directory < 0)
        return true;
    int copy = fcntl(directory, F_DUPFD_CLOEXEC, 0);
    DIR *stream = copy < 0 ? NULL : fdopendir(copy);

    if (!stream) {
        cg_close(&copy);
        return false;
    }
    errno = 0;
    for (const struct dirent *entry; (entry = readdir(stream)); errno = 0) {
        if (!cg_equal(entry->d_name, ".") && !cg_equal(entry->d_name, ".."))
            cg_words_add(into, entry->d_name);
    }
    int cause = errno;

    closedir(stream);
    errno = cause;
    return cause == 0 || cause == ENOENT;
}

static int by_bytes(const void *one, const void *other) {
    return strcmp(*(char *const *)one, *(char *const *)other);
}

void cg_names_sort(struct cg_words *names) {
    size_t kept = 1;

    if (names->count == 0)
        return;
    qsort((void *)names->items, names->count, sizeof *names->items, by_bytes);
    for (size_t i = 1; i < names->count; i++) {
        if (cg_equal(names->items[i], names->items[kept - 1]))
            free(names->items[i]);
        else
            names->items[kept++] = names->items[i];
    }
    names->items[kept] = NULL;
    names->count = kept;
}

char *cg_child_path(const char *parent, const char *name) {
    errno = ENAMETOOLONG;
    return strlen(parent) + 1 + strlen(name) < PATH_MAX ? cg_format("%s/%s", parent, name) : NULL;
}
