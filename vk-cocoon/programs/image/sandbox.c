#include "sandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/audit.h>
#include <linux/capability.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stddef.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "bounds.h"

#define NOBODY 65534

#ifdef __aarch64__
#define NATIVE_ARCH AUDIT_ARCH_AARCH64
#else
#define NATIVE_ARCH AUDIT_ARCH_X86_64
#endif

#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define RETURN(action) BPF_STMT(BPF_RET | BPF_K, action)
#define ALLOW(call) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_##call, 0, 1), RETURN(SECCOMP_RET_ALLOW)

/* When the host runs out of memory, the kernel ends a merge before any guest or daemon. */
static void volunteer_for_oom_killer(void) {
    static const char highest[] = "1000";
    int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    cc_ignore(write(fd, highest, strlen(highest)), "the merge works without it");
    close(fd);
}

static bool drop_privileges(void) {
    if (geteuid() == 0) {
        if (setresgid(NOBODY, NOBODY, NOBODY) == 0) {
            if (setgroups(0, NULL) != 0 || setresuid(NOBODY, NOBODY, NOBODY) != 0)
                return false;
        } else if (errno != EINVAL) { /* a user namespace may have no other user than its root */
            return false;
        }
    }
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {{0}};
    /* Not dumpable: other processes of the same user cannot reach its memory or descriptors. */
    return syscall(SYS_capset, &header, none) == 0 && prctl(PR_SET_DUMPABLE, 0L, 0L, 0L, 0L) == 0 &&
           prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) == 0;
}

static bool lower_limits(void) {
    static const struct {
        unsigned resource;
        rlim_t value;
    } limits[] = {
#ifndef CC_ASAN /* which reserves terabytes */
        {RLIMIT_AS, CI_PROCESS_BYTES},
#endif
        {RLIMIT_CPU, CI_PROCESS_CPU_SECONDS},
        {RLIMIT_FSIZE, CC_MERGE_BYTES_MAX},
        {RLIMIT_CORE, 0},
        {RLIMIT_NOFILE, 0},
        {RLIMIT_NPROC, 0},
    };
    for (size_t i = 0; i < CC_ARRAY_LENGTH(limits); i++) {
        struct rlimit limit;
        if (getrlimit(limits[i].resource, &limit) != 0)
            return false;
        limit.rlim_cur = limit.rlim_max = MIN(limit.rlim_cur, limits[i].value);
        if (setrlimit(limits[i].resource, &limit) != 0)
            return false;
    }
    return true;
}

/* An error and not a kill, since the C library looks for optional files, such as the modules of iconv. */
static bool filter_system_calls(void) {
    struct sock_filter filter[] = {
        LOAD(arch),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, NATIVE_ARCH, 1, 0),
        RETURN(SECCOMP_RET_KILL_PROCESS),
        LOAD(nr),
        ALLOW(pread64),
        ALLOW(write),
        ALLOW(brk),
        ALLOW(mmap),
        ALLOW(mremap),
        ALLOW(munmap),
        ALLOW(futex), /* pthread_once */
        ALLOW(exit_group),
#ifdef CC_ASAN
        ALLOW(sigaltstack),
#endif
        RETURN(SECCOMP_RET_ERRNO | EPERM),
    };
    struct sock_fprog program = {.len = CC_ARRAY_LENGTH(filter), .filter = filter};
    return prctl(PR_SET_SECCOMP, (long)SECCOMP_MODE_FILTER, &program, 0L, 0L) == 0;
}

int ci_sandbox_enter(struct cc_err *err) {
    pid_t parent = getppid();
    volunteer_for_oom_killer();
    if (!drop_privileges())
        return cc_err_set(err, CC_IO, "drop privileges: %s", strerror(errno));
    /* A change of user clears this setting, so it comes second. */
    if (prctl(PR_SET_PDEATHSIG, (long)SIGKILL, 0L, 0L, 0L) != 0 || getppid() != parent)
        return cc_err_set(err, CC_IO, "the parent process has ended");
    if (!lower_limits())
        return cc_err_set(err, CC_IO, "set resource limits: %s", strerror(errno));
    if (!filter_system_calls())
        return cc_err_set(err, CC_IO, "install the seccomp filter: %s", strerror(errno));
    return 0;
}
