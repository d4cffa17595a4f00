#include "supervise/promote.h"

#include <errno.h>
#include <grp.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "process/cgroup.h"
#include "process/leader.h"
#include "process/proc.h"
#include "process/spawn.h"
#include "process/user.h"
#include "system/io.h"

/* Higher descriptors are not passed on. */
#define DESCRIPTORS_MAX 256
#define MOUNTS_BYTES_MAX (1 << 20)
#define RESTRICTED (MS_NOSUID | MS_NODEV | MS_NOEXEC)

/* An init system manages the cgroup that it starts in, and leaves it unable to take a process. It must see
 * that cgroup as the root, where container engines look for the cgroups that they had systemd create. */
static bool enter_new_cgroup(const struct cg_guest *guest) {
    cg_cgroup_remove(guest, CG_INIT_CGROUP);
    int cgroup CG_AUTO_CLOSE = cg_cgroup_open(guest, CG_INIT_CGROUP);

    return (cg_cgroup_enter(cgroup) && unshare(CLONE_NEWCGROUP) == 0) || cg_fail("enter the init system's cgroup");
}

static bool mount_own_views(void) {
    /* What the init system unmounts at its end must stay mounted for the next command. */
    return (unshare(CLONE_NEWNS) == 0 && mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) == 0 &&
            mount("proc", "/proc", "proc", RESTRICTED, NULL) == 0 && umount2(CG_CGROUPS_PATH, MNT_DETACH) == 0 &&
            mount("cgroup2", CG_CGROUPS_PATH, "cgroup2", RESTRICTED, NULL) == 0 &&
            mount(NULL, "/", NULL, MS_REC | MS_SHARED, NULL) == 0) ||
           cg_fail("mount the init system's /proc and " CG_CGROUPS_PATH);
}

static bool mask(const char *directory, const char *name) {
    char *path CG_AUTO_FREE = cg_format("%s/%s", directory, name);

    return (cg_make_path(directory, S_IFDIR) && symlink("/dev/null", path) == 0) || cg_fail("mask %s", path);
}

/* The tmpfs that systemd may mount there would hide such a mount. */
static bool has_mount_below_tmp(void) {
    char *mounts CG_AUTO_FREE = cg_read_file(AT_FDCWD, "/proc/self/mounts", MOUNTS_BYTES_MAX, NULL);

    return mounts && strstr(mounts, " /tmp/");
}

/* systemd needs an empty /run, and the one that it would mount hides the pod's variables. */
static bool prepare_for_systemd(void) {
    int variables CG_AUTO_CLOSE = open_tree(AT_FDCWD, "/run/cocoon", OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);

    if (mount("tmpfs", "/run", "tmpfs", MS_NOSUID | MS_NODEV, "mode=755") < 0 || mkdir("/run/cocoon", 0700) < 0 ||
        (variables >= 0 && move_mount(variables, "", AT_FDCWD, "/run/cocoon", MOVE_MOUNT_F_EMPTY_PATH) < 0))
        return cg_fail("mount /run for systemd");
    /* The one renames the NICs. The other unmounts /etc/machine-id, so that a fork would keep its source's. */
    return mask("/run/systemd/network", "99-default.link") &&
           mask("/run/systemd/system", "systemd-machine-id-commit.service") &&
           (!has_mount_below_tmp() || mask("/run/systemd/system", "tmp.mount"));
}

static bool copy_descriptors(int process) {
    int source CG_AUTO_CLOSE = fcntl(process, F_DUPFD_CLOEXEC, DESCRIPTORS_MAX);

    for (int number = 0; number < DESCRIPTORS_MAX; number++) {
        int copy = (int)syscall(SYS_pidfd_getfd, source, number, 0);

        if (copy < 0 && source >= 0 && errno == EBADF)
            continue;
        if (copy < 0 || dup2(copy, number) < 0 || fcntl(number, F_SETFD, 0) < 0)
            return cg_fail("pass descriptor %d to the init system", number);
        if (copy != number)
            close(copy);
    }
    return true;
}

/* Takes the real ids: a set-user-ID program gets its effective ones again from the exec. Modifies `status`. */
static bool copy_user(char *status) {
    struct cg_user user = {.uid = (uid_t)cg_proc_number(status, "\nUid:", 10),
                           .gid = (gid_t)cg_proc_number(status, "\nGid:", 10)};
    char *groups = strstr(status, "\nGroups:\t");
    uint64_t group;

    umask((mode_t)cg_proc_number(status, "\nUmask:", 8));
    cg_field(&groups, "\t");
    while (user.group_count < CG_GROUPS_MAX && cg_parse_number(cg_field(&groups, " \n"), UINT32_MAX, &group))
        user.groups[user.group_count++] = (gid_t)group;
    return (setgroups(user.group_count, user.groups) == 0 && setgid(user.gid) == 0 && setuid(user.uid) == 0) ||
           cg_fail("become the init system's user");
}

/* Returns only after a failure. */
static void execute(const struct cg_program *program) {
    char *resolved CG_AUTO_FREE = realpath(program->path, NULL);
    /* The kernel has already put a script's interpreter before its arguments. */
    bool is_script = resolved && !cg_equal(resolved, program->executable);
    sigset_t none;

    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    signal(SIGPIPE, SIG_DFL);
    environ = program->env.items;
    /* With this variable, init systems leave the disks, the clock and the power to us. */
    setenv("container", "cocoon", false);
    if (is_script)
        execv(program->argv.items[0], program->argv.items);
    else
        execv(resolved ? program->path : program->executable, program->argv.items);
    cg_fail("run %s as process 1", program->path);
}

/* Returns only after a failure. */
static void take_over(const struct cg_guest *guest, pid_t pid, int process, const struct cg_program *program) {
    char *status CG_AUTO_FREE = cg_proc_read(pid, "status", NULL);
    char *directory CG_AUTO_FREE = cg_format("/proc/%d/cwd", pid);
    bool is_systemd = cg_equal(basename(program->executable), "systemd");

    setsid();
    cg_write_text(AT_FDCWD, "/proc/self/oom_score_adj", "0");
    if (!status || chdir(directory) < 0)
        cg_fail("enter the init system's directory");
    else if (enter_new_cgroup(guest) && mount_own_views() && (!is_systemd || prepare_for_systemd()) &&
             copy_descriptors(process) && copy_user(status))
        execute(program);
}

void cg_promote(const struct cg_guest *guest, pid_t pid, const struct cg_program *program) {
    int process CG_AUTO_CLOSE = (int)syscall(SYS_pidfd_open, pid, 0);
    struct rlimit limit;

    for (unsigned resource = 0; resource < RLIM_NLIMITS; resource++) {
        if (prlimit(pid, resource, NULL, &limit) == 0)
            setrlimit(resource, &limit);
    }
    /* CLONE_VFORK waits for the exec, so no command joins namespaces that are incomplete. */
    pid_t init = (pid_t)syscall(SYS_clone, CLONE_NEWPID | CLONE_PARENT | CLONE_VFORK | SIGCHLD, NULL, NULL, NULL, NULL);

    if (init == 0) {
        take_over(guest, pid, process, program);
        _exit(CG_EXIT_CANNOT_RUN);
    }
    if (init < 0)
        cg_fail("create a PID namespace for %s", program->path);
    else if (!cg_leader_save(guest, (struct cg_leader){.pid = init, .is_init = true}))
        kill(init, SIGKILL);
    kill(pid, SIGKILL);
}
