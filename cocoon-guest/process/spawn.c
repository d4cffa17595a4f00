#include "process/spawn.h"

#include <errno.h>
#include <grp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "process/cgroup.h"
#include "process/user.h"
#include "process/variables.h"
#include "system/io.h"

#define DEFAULT_PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

bool cg_child_fork(const int streams[3], struct cg_child *ret) {
    *ret = (struct cg_child){.pid = fork(), .fd = -1};
    if (ret->pid < 0)
        return false;
    if (ret->pid == 0) {
        setsid();
        for (int i = 0; i < 3; i++)
            dup2(streams[i], i);
        return true;
    }
    ret->fd = (int)syscall(SYS_pidfd_open, ret->pid, 0);
    if (ret->fd < 0) {
        kill(ret->pid, SIGKILL);
        cg_child_wait(ret);
    }
    return ret->fd >= 0;
}

int cg_child_wait(struct cg_child *child) {
    int status = SIGKILL;

    waitpid(child->pid, &status, 0);
    cg_close(&child->fd);
    return WIFSIGNALED(status) ? CG_EXIT_SIGNAL_BASE + WTERMSIG(status) : WEXITSTATUS(status);
}

static struct cg_spawn_error describe(const char *operation, const char *object, const char *cause) {
    struct cg_spawn_error error = {.exit_code = CG_EXIT_CANNOT_RUN};

    snprintf(error.message, sizeof error.message, "cocoon-guest: %s \"%.300s\": %s\n", operation, object, cause);
    return error;
}

static void put_variables(char *const *list) {
    for (; list && *list; list++) {
        if (strchr(*list, '='))
            putenv(*list);
    }
}

static void set_environment(const struct cg_guest *guest, const struct cg_spawn *spawn, const struct cg_user *user) {
    char name[HOST_NAME_MAX + 1] = "";
    struct cg_words variables = {0}; /* they become part of the environment */

    gethostname(name, sizeof name);
    cg_variables_load(guest, &variables);
    clearenv();
    setenv("PATH", DEFAULT_PATH, true);
    setenv("HOSTNAME", name, true);
    setenv("HOME", user->home, true);
    put_variables(guest->image.env.items);
    put_variables(variables.items);
    put_variables(spawn->env);
}

static bool become(const struct cg_user *user) {
    struct stat status;

    /* Only a pipe's owner can open it again as /dev/stdout. */
    for (int fd = 0; fd < 3; fd++) {
        if (fstat(fd, &status) == 0 && S_ISFIFO(status.st_mode) && fchown(fd, user->uid, user->gid) < 0)
            return false;
    }
    return setgroups(user->group_count, user->groups) == 0 && setgid(user->gid) == 0 && setuid(user->uid) == 0;
}

/* Returns only after a failure. */
static struct cg_spawn_error execute(const struct cg_guest *guest, const struct cg_spawn *spawn) {
    const char *directory = spawn->directory ? spawn->directory : guest->image.workdir;
    struct cg_spawn_error error;
    struct cg_user user;

    cg_write_text(AT_FDCWD, "/proc/self/oom_score_adj", "0");
    cg_cgroup_enter(guest, spawn->cgroup);
    signal(SIGPIPE, SIG_DFL);
    if (!cg_user_find(guest->image.user, &user))
        return describe("find the image's USER", guest->image.user, "not in /etc/passwd or /etc/group");
    set_environment(guest, spawn, &user);
    if ((!spawn->directory && !cg_make_path(directory, S_IFDIR)) || chdir(directory) < 0) {
        error = describe("enter the working directory", directory, strerror(errno));
        error.is_directory = true;
        return error;
    }
    if (!become(&user))
        return describe("become the image's USER", guest->image.user, strerror(errno));
    execvp(spawn->argv[0], spawn->argv);
    bool is_missing = errno == ENOENT || errno == ENOTDIR;

    error = describe("run", spawn->argv[0], is_missing ? "program or its interpreter not found" : strerror(errno));
    error.exit_code = is_missing ? CG_EXIT_NOT_FOUND : CG_EXIT_CANNOT_RUN;
    return error;
}

bool cg_spawn(const struct cg_guest *guest, const struct cg_spawn *spawn, struct cg_child *ret,
              struct cg_spawn_error *ret_error) {
    int report[2] = {-1, -1};

    *ret = (struct cg_child){.pid = -1, .fd = -1};
    if (pipe2(report, O_CLOEXEC) < 0 || !cg_child_fork(spawn->streams, ret))
        *ret_error = describe("create a process for", spawn->argv[0], strerror(errno));
    if (ret->pid == 0) {
        *ret_error = execute(guest, spawn);
        cg_write_all(report[1], ret_error, sizeof *ret_error);
        _exit(ret_error->exit_code);
    }
    cg_close(&report[1]);
    if (ret->fd >= 0 && read(report[0], ret_error, sizeof *ret_error) > 0)
        cg_child_wait(ret);
    cg_close(&report[0]);
    return ret->fd >= 0;
}
