#include "branch.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"

#define HANG_LIMIT_S 120   /* of processor time, for one run */
#define DESCRIPTORS_MAX 64 /* a story has a few spool files open */

struct child {
    pid_t pid; /* 0 = the slot is free */
    uint64_t call;
    enum sim_way way;
    struct sim_result result; /* written by the child */
};

struct trunk {
    const struct sim_branches *branches;
    struct sim_options options;
    struct child *children; /* shared memory, one for each process */
    struct child *self;     /* NULL in the first process */
    uint64_t last_call;
    unsigned running;
    bool is_stopped;
};

static void require(bool holds, const char *what) {
    if (holds)
        return;
    perror(what);
    exit(2);
}

static void reap(struct trunk *trunk) {
    struct child *child = trunk->children;
    int status = 0;
    pid_t pid = wait(&status);

    require(pid > 0, "wait");
    while (child->pid != pid)
        child++;
    if (status != 0) {
        child->result.is_failed = true;
        snprintf(child->result.message, sizeof child->result.message, "the process ended with %s %d",
                 WIFSIGNALED(status) ? "signal" : "exit status",
                 WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
    }
    if (!trunk->branches->done(trunk->branches->ctx, child->call, child->way, &child->result))
        trunk->is_stopped = true;
    child->pid = 0;
    trunk->running--;
}

/* A fork would share the open spool files, which have no name. -1: the descriptor is not one of them. */
static int copy_spool_file(int fd) {
    struct stat file;
    off_t from = 0;

    if (fd <= STDERR_FILENO || fstat(fd, &file) != 0 || !S_ISREG(file.st_mode) || file.st_nlink != 0)
        return -1;
    int copy = memfd_create("spool", MFD_CLOEXEC);

    require(copy >= 0 && sendfile(copy, fd, &from, (size_t)file.st_size) == file.st_size &&
                lseek(copy, lseek(fd, 0, SEEK_CUR), SEEK_SET) >= 0,
            "copy a spool file");
    return copy;
}

static pid_t fork_with_own_files(void) {
    int copies[DESCRIPTORS_MAX];
    bool is_copy[2 * DESCRIPTORS_MAX] = {false};

    for (int fd = 0; fd < DESCRIPTORS_MAX; fd++) {
        copies[fd] = is_copy[fd] ? -1 : copy_spool_file(fd);
        if (copies[fd] >= 0 && copies[fd] < DESCRIPTORS_MAX)
            is_copy[copies[fd]] = true;
    }
    fflush(NULL);
    pid_t pid = fork();

    require(pid >= 0, "fork");
    for (int fd = 0; fd < DESCRIPTORS_MAX; fd++) {
        if (copies[fd] < 0)
            continue;
        require(pid != 0 || dup2(copies[fd], fd) == fd, "dup2");
        close(copies[fd]);
    }
    return pid;
}

static void branch(struct trunk *trunk, uint64_t call, enum sim_way way) {
    struct child *child = trunk->children;

    while (child->pid != 0)
        child++;
    *child = (struct child){.call = call, .way = way};
    pid_t pid = fork_with_own_files();

    if (pid != 0) {
        child->pid = pid;
        trunk->running++;
        return;
    }
    sim_limit_cpu(HANG_LIMIT_S);
    trunk->self = child;
    trunk->options.crash_call = call;
    trunk->options.crash_way = way;
    trunk->options.is_branch = true;
}

static void before_call(void *ctx, uint64_t call, const char *daemon, const char *what) {
    struct trunk *trunk = ctx;

    (void)daemon;
    (void)what;
    if (trunk->self || call > trunk->branches->calls)
        return;
    trunk->last_call = call;
    for (enum sim_way way = SIM_WAY_KILL_BEFORE; way < SIM_WAY_COUNT && !trunk->self; way++) {
        if (!(trunk->branches->ways[call] & 1U << way))
            continue;
        if (trunk->running == trunk->branches->processes)
            reap(trunk);
        if (!trunk->is_stopped)
            branch(trunk, call, way);
    }
}

/* The branches use the spool directory, which the first process is about to remove. */
static void before_end(void *ctx) {
    struct trunk *trunk = ctx;

    while (!trunk->self && trunk->running > 0)
        reap(trunk);
}

void sim_branches_run(const struct sim_branches *branches) {
    size_t bytes = branches->processes * sizeof(struct child);
    struct sim_result *result = CC_NEW(struct sim_result);
    struct trunk trunk = {.branches = branches};

    /* A story expects more of a run without a fault, so this one must look like a run whose fault is still to come. */
    trunk.options = (struct sim_options){.seed = branches->seed,
                                         .scenario = branches->scenario,
                                         .crash_call = UINT64_MAX,
                                         .before_call = before_call,
                                         .before_end = before_end,
                                         .hook_ctx = &trunk};
    trunk.children = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    require(trunk.children != MAP_FAILED, "mmap");
    sim_run(&trunk.options, result);
    if (trunk.self) {
        trunk.self->result = *result;
        _exit(0);
    }
    /* A call that this run never made fails in none of its ways: those runs are this one. */
    for (uint64_t call = trunk.last_call + 1; call <= branches->calls; call++)
        for (enum sim_way way = SIM_WAY_KILL_BEFORE; way < SIM_WAY_COUNT && !trunk.is_stopped; way++)
            if (branches->ways[call] & 1U << way)
                trunk.is_stopped = !branches->done(branches->ctx, call, way, result);
    munmap(trunk.children, bytes);
    free(result);
}
