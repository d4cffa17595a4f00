/* What process 1 opens once and all its forks inherit. Descriptors keep working whatever a command deletes or unmounts.
 * Each one is close-on-exec, and -1 if it is absent. */
#ifndef CG_SYSTEM_GUEST_H
#define CG_SYSTEM_GUEST_H

#include "system/image.h"

struct cg_guest {
    struct cg_image image;
    bool is_hosted;                 /* the image has its own init and agent; only `null` is open */
    int state;                      /* a directory in memory that no path leads to */
    int variables;                  /* /run/cocoon, in memory */
    int disk;                       /* the top of the writable disk, outside the root file system */
    int initramfs;                  /* the first root, where the disks are mounted */
    int cgroups;                    /* the parent of the commands' cgroups */
    int null, random;               /* /dev/null and /dev/urandom */
    int wake_supervisor, wake_dhcp; /* eventfds */
    /* The pipe from the pod's command. It outlives the supervisor, so that a shutdown sends the command no SIGPIPE. */
    int output[2];
};

/* A built-in call. It has a process of its own with the session's standard streams, and returns the exit code.
 * `words` ends with NULL, and may be modified. */
typedef int cg_verb(const struct cg_guest *guest, size_t count, char **words);
#define CG_EXIT_USAGE 2
/* The first byte of output of `session`, `terminal` and `connect`; see vk-cocoon/kubelet/guest_program.h. */
#define CG_VERB_READY "+"
#define CG_VERB_UNAVAILABLE "-"

#endif
