/* Child processes. Those that handle a guest's or an image's data are jailed: each has a user id of its own and no
 * capabilities, so it can neither trace another nor enter the private directories. It reaches its files as
 * /proc/self/fd/N, which needs no access to their directories. */
#ifndef CQ_MACHINE_JAIL_H
#define CQ_MACHINE_JAIL_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* A jailed process has this user and group id plus its pid. Distributions leave the range unassigned. */
#define JAIL_FIRST_ID 0x70000000U
#define JAIL_FILES_MAX 16
#define JAIL_STRING(number) #number
#define JAIL_PATH(number) "/proc/self/fd/" JAIL_STRING(number)

struct child {
    const char *const *words;
    /* Become its descriptors from 0 up; -1 is /dev/null. It gets no others. A jailed child is made the owner of the
     * regular files from 3 up that are open for writing. */
    int files[JAIL_FILES_MAX];
    int file_count;
    bool keeps_privileges;
    bool uses_kvm;          /* it joins the group of /dev/kvm */
    int64_t file_bytes_max; /* 0: no limit */
    /* Optional. The program starts only after this has returned, so never unrecorded if the caller is killed. */
    void (*record)(void *ctx, pid_t pid);
    void *ctx;
};

/* In a session of its own. A failure to start goes to the child's stderr. */
pid_t child_start(const struct child *child);
/* Its exit status, or 128 plus the signal. */
int child_wait(pid_t pid);
/* Jails the calling process. */
void jail_enter(bool uses_kvm);

/* A pipe for a child's messages, which drops what does not fit. */
void messages_open(int ret_ends[2]);
/* The start of what a non-blocking descriptor holds, as one printable line in static storage. */
const char *messages_read(int fd);
/* Runs it to its end, with stderr replaced. Returns NULL on success, else its messages. */
const char *child_run(struct child child);

#endif
