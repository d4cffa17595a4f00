#include "machine/jail.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/capability.h>
#include <sched.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/text.h"
#include "host/files.h"
#include "host/util.h"
#include "machine/call_filter.h"

/* Where the new root is assembled. It exists on every host, and covering it hides no file that the root needs. */
#define STAGE "/proc"
#define HOST_NAME "jail"

const char *jail_remedy(void) {
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct own[_LINUX_CAPABILITY_U32S_3] = {0};
    int cause = errno;
    bool is_privileged = syscall(SYS_capget, &header, own) == 0 && (own->effective & CAP_TO_MASK(CAP_SYS_ADMIN));
    errno = cause;
    if (cause == ENOSYS)
        return KERNEL_REMEDY;
    if (is_privileged && (cause == EPERM || cause == EACCES))
        return "a policy of this host (SELinux, AppArmor or seccomp) or a missing capability forbids that; allow it, "
               "or use another operating system";
    return "cocoon-qemu must run as root, with CAP_SYS_ADMIN and outside a chroot";
}

static void require(bool is_done, const char *step) {
    if (!is_done)
        die("confine a process: %s: %m; %s", step, jail_remedy());
}

/* getpid() is 1, but the host's /proc shows the pid that the host knows. */
static uid_t own_id(void) {
    char text[16] = "";
    int32_t pid = 0;
    require(readlink("/proc/self", text, sizeof text - 1) > 0 && cc_parse_int32(text, 1, INT32_MAX, &pid),
            "read /proc/self");
    return JAIL_FIRST_ID + (uid_t)pid;
}

void jail_give(int fd) {
    uid_t id = own_id();
    require(fchown(fd, id, id) == 0 || errno == EINVAL, "change a file's owner");
}

static void bind_into_root(const char *source, const char *target) {
    char path[PATH_BYTES];
    struct stat status;
    path_of(path, STAGE "%s", target);
    for (char *slash = path + strlen(STAGE); (slash = strchr(slash + 1, '/')); *slash = '/') {
        *slash = '\0';
        require(mkdir(path, 0755) == 0 || errno == EEXIST, "create a directory");
    }
    if (stat(source, &status) || (S_ISDIR(status.st_mode) ? mkdir(path, 0755) : mknod(path, S_IFREG, 0)) ||
        mount(source, path, NULL, MS_BIND, NULL))
        die("confine a process: mount %s: %m", source);
}

/* A node of its own works whatever mode the host's has. A user namespace cannot create one; there, this returns the
 * group that may open the host's. Otherwise it returns 0. */
static gid_t add_kvm(void) {
    struct stat device;
    if (stat("/dev/kvm", &device))
        die("open /dev/kvm: %m; load kvm_intel or kvm_amd");
    if (mknod(STAGE "/dev/kvm", S_IFCHR | 0666, device.st_rdev) == 0)
        return 0;
    bind_into_root("/dev/kvm", "/dev/kvm");
    return device.st_gid;
}

static void fill_root(const json_t *mounts) {
    const char *target;
    json_t *source;
    json_object_foreach ((json_t *)mounts, target, source)
        bind_into_root(json_string_value(source), target);
    bind_into_root("/dev/null", "/dev/null");
    bind_into_root("/dev/urandom", "/dev/urandom");
    require(mkdir(STAGE "/proc", 0755) == 0 &&
                mount("proc", STAGE "/proc", "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC, "subset=pid") == 0,
            "mount /proc");
}

static void switch_root(void) {
    struct mount_attr attributes = {.attr_set = MOUNT_ATTR_RDONLY | MOUNT_ATTR_NOSUID};
    require(mount_setattr(AT_FDCWD, STAGE, AT_RECURSIVE, &attributes, sizeof attributes) == 0,
            "make the root read-only");
    require(chdir(STAGE) == 0 && syscall(SYS_pivot_root, ".", ".") == 0 && umount2(".", MNT_DETACH) == 0 &&
                chdir("/") == 0,
            "pivot_root");
}

static void drop_privileges(uid_t id, gid_t kvm_group) {
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {0};
    if (setresgid(id, id, id) == 0) {
        require(setgroups(kvm_group != 0, &kvm_group) == 0 && setresuid(id, id, id) == 0, "change the user");
    } else {
        /* Our user namespace lacks such ids. In a nested one we are not root, and our processes are counted apart. */
        require(errno == EINVAL, "change the group");
        require(unshare(CLONE_NEWUSER) == 0, "create a user namespace");
    }
    require(syscall(SYS_capset, &header, none) == 0 && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0,
            "drop capabilities");
}

/* The kernel counts tasks by user, so this needs no cgroup. */
static void set_limits(void) {
    struct rlimit tasks;
    require(getrlimit(RLIMIT_NPROC, &tasks) == 0, "read limits");
    tasks.rlim_cur = tasks.rlim_max = MIN(tasks.rlim_max, JAIL_TASKS_MAX);
    require(setrlimit(RLIMIT_NPROC, &tasks) == 0 && setrlimit(RLIMIT_CORE, &(struct rlimit){0}) == 0, "set limits");
}

void jail_enter(const json_t *mounts, bool uses_kvm) {
    uid_t id = own_id();
    mode_t mask = umask(0);
    require(unshare(CLONE_NEWNS | CLONE_NEWNET | CLONE_NEWIPC | CLONE_NEWUTS) == 0 &&
                sethostname(HOST_NAME, strlen(HOST_NAME)) == 0,
            "create namespaces");
    require(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0 && mount("jail", STAGE, "tmpfs", 0, "mode=755") == 0,
            "mount a root");
    if (mounts)
        fill_root(mounts);
    gid_t kvm_group = uses_kvm ? add_kvm() : 0;
    switch_root();
    umask(mask);
    drop_privileges(id, kvm_group);
    set_limits();
    require(call_filter_install(), "install a seccomp filter");
}
