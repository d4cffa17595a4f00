#include "process/spawn.h"

#include <errno.h>
#include <grp.h>
#include <linux/capability.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "process/cgroup.h"
#include "process/leader.h"
#include "process/proc.h"
#include "process/shell_words.h"
#include "process/streams.h"
#include "process/trust_variables.h"
#include "process/user.h"
#include "process/variables.h"
#include "system/io.h"

#define DEFAULT_PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

static int open_process(pid_t pid) {
    return (int)syscall(SYS_pidfd_open, pid, 0);
}

bool cg_child_fork(const int streams[3], struct cg_child *ret) {
    *ret = (struct cg_child){.pid = fork(), .fd = -1, .cgroup = -1};
    if (ret->pid < 0)
        return false;
    if (ret->pid == 0) {
        setsid();
        for (int i = 0; i < 3; i++)
            dup2(streams[i], i);
        return true;
    }
    return cg_child_adopt(ret->pid, ret);
}

bool cg_child_adopt(pid_t pid, struct cg_child *ret) {
    *ret = (struct cg_child){.pid = pid, .fd = open_process(pid), .own_pid = pid, .cgroup = -1};
    if (ret->fd < 0) {
        kill(ret->pid, SIGKILL);
        cg_child_wait(ret);
    }
    return ret->fd >= 0;
}

static volatile sig_atomic_t early_pid, early_status;

static void reap_early(int number) {
    int cause = errno, status;

    (void)number;
    if (waitpid(early_pid, &status, WNOHANG) > 0)
        early_status = status;
    errno = cause;
}

void cg_child_reap_early(const struct cg_child *child) {
    if (child->own_pid == child->pid)
        return;
    early_pid = child->pid;
    sigaction(SIGCHLD, &(struct sigaction){.sa_handler = reap_early, .sa_flags = SA_RESTART | SA_NOCLDSTOP}, NULL);
    raise(SIGCHLD);
}

int cg_child_wait(struct cg_child *child) {
    int status = SIGKILL;

    if (waitpid(child->pid, &status, 0) < 0 && child->pid == early_pid)
        status = early_status;
    cg_close(&child->fd);
    int code = WIFSIGNALED(status) ? CG_EXIT_SIGNAL_BASE + WTERMSIG(status) : WEXITSTATUS(status);

    /* Without a cgroup the count is the whole guest's, and only the exit code ties a kill to this command. */
    if (child->cgroup >= 0 || code == CG_EXIT_SIGNAL_BASE + SIGKILL)
        child->ran_out_of_memory = cg_cgroup_oom_kills(child->cgroup) > child->earlier_oom_kills;
    cg_close(&child->cgroup);
    return code;
}

static struct cg_spawn_error describe(const char *operation, const char *object, const char *cause) {
    struct cg_spawn_error error = {.exit_code = CG_EXIT_CANNOT_RUN, .cause = errno};

    snprintf(error.message, sizeof error.message, "cocoon-guest: %s \"%.300s\": %s\n", operation, object, cause);
    return error;
}

static void put_variables(char *const *list) {
    for (; list && *list; list++) {
        if (strchr(*list, '='))
            putenv(*list);
    }
}

static void set_directory_variable(void) {
    char *directory CG_AUTO_FREE = getcwd(NULL, 0);

    setenv("PWD", directory ? directory : ".", true);
}

static void set_environment(const struct cg_guest *guest, const struct cg_spawn *spawn, const struct cg_user *user) {
    char name[HOST_NAME_MAX + 1] = "";
    struct cg_words variables = {0}; /* they become part of the environment */

    gethostname(name, sizeof name);
    cg_variables_load(guest, &variables);
    /* In a hosted guest, commands inherit the variables of its agent, as those of an exec do. */
    if (!guest->is_hosted) {
        clearenv();
        setenv("HOSTNAME", name, true);
    } else if (spawn->user) {
        unsetenv("USER");
        unsetenv("LOGNAME");
    }
    setenv("PATH", DEFAULT_PATH, false);
    setenv("HOME", user->home, spawn->user != NULL);
    if (spawn->is_terminal)
        setenv("TERM", CG_TERMINAL_TYPE, true);
    cg_trust_set_variables();
    put_variables(guest->image.env.items);
    put_variables(variables.items);
    put_variables(spawn->env);
    if (spawn->run_id) {
        set_directory_variable();
        setenv(CG_RUN_ID, spawn->run_id, true);
    }
}

static bool become(const struct cg_user *user) {
    struct stat status;

    /* Only the owner of a pipe or terminal can open it again as /dev/stdout. */
    for (int fd = 0; fd < 3; fd++) {
        if (fstat(fd, &status) == 0 && (S_ISFIFO(status.st_mode) || isatty(fd)) && fchown(fd, user->uid, user->gid) < 0)
            return false;
    }
    return setgroups(user->group_count, user->groups) == 0 && setgid(user->gid) == 0 && setuid(user->uid) == 0;
}

/* The user's other processes cannot trace this one, because it has capabilities that they lack. */
static bool become_with_file_access(const struct cg_user *user) {
    const uint32_t kept = CAP_TO_MASK(CAP_DAC_OVERRIDE) | CAP_TO_MASK(CAP_FOWNER);
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {{.effective = kept, .permitted = kept}};

    return prctl(PR_SET_KEEPCAPS, 1) == 0 && become(user) &&
           (user->uid == 0 || syscall(SYS_capset, &header, sets) == 0);
}

static bool enter_directory(const char *workdir, const char *directory) {
    if ((!directory || directory[0] != '/') && (!cg_make_path(workdir, S_IFDIR) || chdir(workdir) < 0))
        return false;
    return !directory || chdir(directory) == 0;
}

/* `initramfs` may be -1. */
_Noreturn static void run_tool(cg_tool *tool, char *const *argv, int initramfs) {
    closefrom(dup2(initramfs, CG_INITRAMFS_FD) < 0 ? CG_INITRAMFS_FD : CG_INITRAMFS_FD + 1);
    _exit(tool(argv));
}

/* A build changes ENV, WORKDIR and USER by appending records. The result lasts until the process ends. */
static struct cg_guest with_present_image(struct cg_guest guest) {
    size_t bytes = 0;
    char *data CG_AUTO_FREE = cg_read_file(AT_FDCWD, CG_IMAGE_PATH, CG_IMAGE_BYTES_MAX, &bytes);

    if (data)
        guest.image = cg_image_parse(data, bytes);
    return guest;
}

/* Returns only after a failure. */
static struct cg_spawn_error run_program(const struct cg_spawn *spawn) {
    const struct cg_shell_words words = cg_shell_words_parse(spawn->argv);
    struct cg_words command __attribute__((cleanup(cg_words_done))) = {0};

    if (words.directory) {
        if (chdir(words.directory) < 0)
            return describe("enter the working directory", words.directory, strerror(errno));
        set_directory_variable();
    }
    cg_words_extend(&command, words.rest);
    if (words.appends_shell) {
        const char *search_path = getenv("PATH");
        char *shell CG_AUTO_FREE = cg_shell_find(search_path ? search_path : DEFAULT_PATH);

        cg_words_add(&command, shell);
    }
    execvp(command.items[0], command.items);
    bool is_missing = errno == ENOENT || errno == ENOTDIR;

    if (is_missing && spawn->substitute)
        run_tool(spawn->substitute, spawn->argv, -1);
    struct cg_spawn_error error =
        describe("run", command.items[0], is_missing ? "program or its interpreter not found" : strerror(errno));

    error.exit_code = is_missing ? CG_EXIT_NOT_FOUND : CG_EXIT_CANNOT_RUN;
    return error;
}

/* Returns only after a failure. */
static struct cg_spawn_error execute(const struct cg_guest *booted, const struct cg_spawn *spawn) {
    const struct cg_guest present = with_present_image(*booted), *guest = &present;
    const char *account = spawn->user ? spawn->user : guest->image.user;
    struct cg_spawn_error error;
    struct cg_user user;

    cg_write_text(AT_FDCWD, "/proc/self/oom_score_adj", "0");
    for (int number = 1; number <= SIGSYS; number++)
        signal(number, SIG_DFL);
    if (spawn->is_terminal)
        ioctl(STDIN_FILENO, TIOCSCTTY, 0);
    if (!cg_user_find(account, &user)) {
        errno = EINVAL;
        return describe(spawn->user ? "find the user" : "find the image's USER", account,
                        "not in /etc/passwd or /etc/group");
    }
    if (!enter_directory(guest->image.workdir, spawn->directory)) {
        error = describe("enter the working directory", spawn->directory ? spawn->directory : guest->image.workdir,
                         strerror(errno));
        error.is_directory = true;
        return error;
    }
    set_environment(guest, spawn, &user);
    bool is_agents_user = guest->is_hosted && user.uid == getuid() && user.gid == getgid();

    if (!is_agents_user && !(spawn->tool && spawn->is_privileged ? become_with_file_access : become)(&user))
        return describe("become the user", account, strerror(errno));
    if (spawn->tool)
        run_tool(spawn->tool, spawn->argv, spawn->reads_disks && user.uid == 0 ? guest->initramfs : -1);
    return run_program(spawn);
}

int cg_run(const struct cg_guest *guest, size_t count, char **words) {
    if (count < 2) {
        fputs("cocoon-guest: usage: run USER PROGRAM [ARGUMENT...]\n", stderr);
        return CG_EXIT_USAGE;
    }
    struct cg_spawn_error error =
        execute(guest, &(struct cg_spawn){.user = words[0][0] ? words[0] : NULL, .argv = words + 1});

    fputs(error.message, stderr);
    return error.exit_code;
}

/* As cg_child_fork, but in the namespaces of an init system. It fails once that has begun to exit. */
static bool fork_below(pid_t init_pid, const int streams[3], struct cg_child *ret) {
    int init CG_AUTO_CLOSE = open_process(init_pid);
    int self CG_AUTO_CLOSE = open_process(getpid());

    if (init < 0 || self < 0 || setns(init, CLONE_NEWPID) < 0)
        return false;
    bool has_forked = cg_child_fork(streams, ret);

    if (ret->pid == 0) {
        if (setns(init, CLONE_NEWNS | CLONE_NEWCGROUP) < 0) {
            cg_fail("join the namespaces of the pod's init system");
            _exit(CG_EXIT_CANNOT_RUN);
        }
        return true;
    }
    setns(self, CLONE_NEWPID);
    char *status CG_AUTO_FREE = cg_proc_read(ret->pid, "status", NULL);
    char *label CG_AUTO_FREE = cg_format("\nNSpid:\t%d\t", ret->pid);

    if (status)
        ret->own_pid = (pid_t)cg_proc_number(status, label, 10);
    return has_forked;
}

static bool fork_command(const struct cg_guest *guest, const int streams[3], struct cg_child *ret) {
    struct cg_leader leader = cg_leader_load(guest);

    return (leader.is_init && fork_below(leader.pid, streams, ret)) || cg_child_fork(streams, ret);
}

bool cg_spawn(const struct cg_guest *guest, const struct cg_spawn *spawn, struct cg_child *ret,
              struct cg_spawn_error *ret_error) {
    int report[2] = {-1, -1}, cgroup = cg_cgroup_open(guest, spawn->cgroup);
    uint64_t oom_kills = cg_cgroup_oom_kills(cgroup);

    *ret = (struct cg_child){.pid = -1, .fd = -1, .cgroup = -1};
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, report) < 0 || !fork_command(guest, spawn->streams, ret)) {
        *ret_error = describe("create a process for", spawn->argv[0], strerror(errno));
        cg_close(&cgroup);
    }
    if (ret->pid == 0) {
        cg_close(&report[0]);
        cg_cgroup_enter(cgroup);
        if (spawn->on_fork)
            cg_await_readable(report[1], CG_NEVER);
        *ret_error = execute(guest, spawn);
        cg_write_all(report[1], ret_error, sizeof *ret_error);
        _exit(ret_error->exit_code);
    }
    cg_close(&report[1]);
    ret->cgroup = cgroup;
    ret->earlier_oom_kills = oom_kills;
    if (ret->fd >= 0 && spawn->on_fork) {
        spawn->on_fork(spawn->context, ret->pid);
        shutdown(report[0], SHUT_WR);
    }
    if (ret->fd >= 0 && read(report[0], ret_error, sizeof *ret_error) > 0)
        cg_child_wait(ret);
    cg_close(&report[0]);
    return ret->fd >= 0;
}
