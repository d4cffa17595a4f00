/* Starts a command as a container runtime would: with the image's ENV, WORKDIR and USER, and the pod's variables.
 * While the pod's command is an init system, other commands start in its namespaces. */
#ifndef CG_PROCESS_SPAWN_H
#define CG_PROCESS_SPAWN_H

#include <sys/types.h>

#include "system/guest.h"

#define CG_EXIT_CANNOT_RUN 126
#define CG_EXIT_NOT_FOUND 127
#define CG_EXIT_SIGNAL_BASE 128
#define CG_RUN_ID "COCOON_RUN_ID"

/* Runs in the command's process, as its user and with only its standard streams. Returns the exit code. */
typedef int cg_tool(char *const *argv);
#define CG_INITRAMFS_FD 3

struct cg_spawn {
    char *const *argv;
    char *const *env;      /* NAME=VALUE, which override all others; may be NULL */
    const char *directory; /* relative to WORKDIR, which is created if it is missing; may be NULL */
    const char *user;      /* NULL = USER */
    const char *run_id;    /* of a client's command, which gets CG_RUN_ID and PWD; may be NULL */
    cg_tool *tool;         /* runs instead of the program; may be NULL */
    cg_tool *substitute;   /* runs if the program is missing; may be NULL */
    bool is_privileged;    /* the tool keeps the caller's access to all files, and new ones belong to the user */
    bool reads_disks;      /* the tool also gets CG_INITRAMFS_FD, unless the guest is hosted; only for root */
    bool is_terminal;      /* the streams become its controlling terminal */
    const char *cgroup;    /* as for cg_cgroup_open */
    int streams[3];        /* borrowed; each is above 2 */
    /* Runs in the caller, with `context`, before the new process executes anything; may be NULL. */
    void (*on_fork)(void *context, pid_t pid);
    void *context;
};
struct cg_spawn_error {
    int exit_code;
    int cause;         /* an errno */
    bool is_directory; /* the working directory is the cause */
    char message[512]; /* a line */
};
struct cg_child {
    pid_t pid; /* also of its session and process group */
    int fd;    /* readable once it has exited; -1 after cg_child_wait */
    /* The rest is for a child of cg_spawn. */
    pid_t own_pid; /* as the child itself sees it */
    int cgroup;    /* reserved until cg_child_wait, or -1 */
    uint64_t earlier_oom_kills;
    bool ran_out_of_memory; /* after cg_child_wait: the kernel has killed it or a descendant for that */
};

/* Blocks until the program has been executed. After a failure there is no child. */
bool cg_spawn(const struct cg_guest *guest, const struct cg_spawn *spawn, struct cg_child *ret,
              struct cg_spawn_error *ret_error);
/* The verb `run USER WORD...`: this process becomes the command. An empty USER is the image's. */
cg_verb cg_run;
/* Forks the leader of a new session with these standard streams. ret->pid is 0 in it. A failure sets errno. */
bool cg_child_fork(const int streams[3], struct cg_child *ret);
/* Takes charge of a process that is already the caller's child. After a failure that process has been killed. */
bool cg_child_adopt(pid_t pid, struct cg_child *ret);
/* An init system cannot finish its exit until the commands in its namespace are reaped. For such a child, this installs
 * a SIGCHLD handler that reaps it even while the caller is blocked, and keeps the status for cg_child_wait. It is for a
 * process with one child. A poll may then fail with EINTR. */
void cg_child_reap_early(const struct cg_child *child);
/* Blocks. Returns the exit code, or 128 + N after signal N. */
int cg_child_wait(struct cg_child *child);

#endif
