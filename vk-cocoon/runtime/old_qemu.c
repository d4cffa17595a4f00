#include "runtime/old_qemu.h"

#include <fcntl.h>
#include <glob.h>
#include <libgen.h>
#include <stdbool.h>
#include <sys/stat.h>

#include "base/arena.h"

#define PROGRAM "usr/bin/qemu-system-x86_64"

/* The programs of other pods may be on remote file systems, so this uses only cached attributes. */
static bool identify(const char *path, struct statx *ret) {
    return statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_INO, ret) == 0;
}

static bool is_same(const struct statx *a, const struct statx *b) {
    return a->stx_ino == b->stx_ino && a->stx_dev_major == b->stx_dev_major && a->stx_dev_minor == b->stx_dev_minor;
}

static int count_processes(const struct statx *program, const char *root) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    glob_t processes cc_cleanup(globfree) = {0};
    int count = 0;

    glob(cc_arena_printf(&arena, "%s/proc/[1-9]*", root), GLOB_NOSORT, NULL, &processes);
    for (size_t i = 0; i < processes.gl_pathc; i++) {
        struct statx found;

        count += identify(cc_arena_printf(&arena, "%s/exe", processes.gl_pathv[i]), &found) && is_same(&found, program);
    }
    return count;
}

int vk_old_qemu_count(const char *root, const char *binary) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *directory = cc_arena_printf(&arena, "%s/%s/../../qemu", root, dirname(cc_arena_strdup(&arena, binary)));
    glob_t bundles cc_cleanup(globfree) = {0};
    struct statx current, bundle;
    int count = 0;

    if (!identify(cc_arena_printf(&arena, "%s/current/" PROGRAM, directory), &current))
        return 0;
    glob(cc_arena_printf(&arena, "%s/*/" PROGRAM, directory), GLOB_NOSORT, NULL, &bundles);
    for (size_t i = 0; i < bundles.gl_pathc; i++)
        if (identify(bundles.gl_pathv[i], &bundle) && !is_same(&bundle, &current))
            count += count_processes(&bundle, root);
    return count;
}
