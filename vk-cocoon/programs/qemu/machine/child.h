/* Child processes. */
#ifndef CQ_MACHINE_CHILD_H
#define CQ_MACHINE_CHILD_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "machine/jail.h"

#define CHILD_FILES_MAX 32

enum confinement {
    JAILED,       /* with the files of machine/program.h */
    JAILS_ITSELF, /* it starts as root in a PID namespace of its own, and calls jail_enter */
    UNCONFINED,
};

struct child {
    const char *const *words;
    /* Become its descriptors from 0 up; -1 is /dev/null. It inherits no others. A jailed child is made the owner of the
     * regular files from 3 up that are open for writing. */
    int files[CHILD_FILES_MAX];
    int file_count;
    enum confinement confinement;
    const char *preload; /* optional: a library, by its path in the jail */
    bool uses_kvm;       /* it gets /dev/kvm */
    bool ends_with_caller;
    int64_t file_bytes_max; /* 0: no limit */
    /* Optional. The program starts only after this has returned, so never unrecorded if the caller is killed. */
    void (*record)(void *ctx, pid_t pid);
    void *ctx;
};

/* In a session of its own. A failure to start goes to the child's stderr. */
pid_t child_start(const struct child *child);
/* Its exit status, or 128 plus the signal. */
int child_wait(pid_t pid);
/* Likewise, but kills it after that time. */
int child_wait_at_most(pid_t pid, int seconds);
/* Calls the function in a copy of this process, which ends with it. If the function dies, so does the caller. */
void child_call(void (*function)(void *ctx), void *ctx, const char *what);

/* A pipe for a child's messages, which drops what does not fit. */
void messages_open(int ret_ends[2]);
/* The start of what a non-blocking descriptor holds, as one printable line in static storage. */
const char *messages_read(int fd);
/* Runs it to its end, with stderr replaced. Returns NULL on success, else its messages. */
const char *child_run(struct child child);

#endif
