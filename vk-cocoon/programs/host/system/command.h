/* Other programs, run without a shell. */
#ifndef CH_SYSTEM_COMMAND_H
#define CH_SYSTEM_COMMAND_H

#include "base/arena.h"
#include "base/error.h"

#define CH_COMMAND_MS 120000
#define CH_COMMAND_BYTES_MAX ((size_t)64 << 20) /* of input or output */
#define CH_WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

struct ch_command {
    const char *const *argv;
    const char *input; /* may be NULL */
    const char *root;  /* the program's "/"; NULL = ours */
    /* If this is not NULL, the program enters the mount namespace of this file instead of a chroot to `root`. */
    const char *mount_namespace;
};

/* In the arena: the mount namespace of the process whose root is /proc/PID/root, or NULL for any other path. */
const char *ch_mount_namespace_of(const char *root, struct cc_arena *arena);
/* IO, with the first line of its errors, unless it exits with 0. *ret (may be NULL) is its output, in the arena. */
CC_YIELDS CC_MUST_USE int ch_run(struct ch_command command, struct cc_arena *arena, const char **ret,
                                 struct cc_err *err);

#endif
