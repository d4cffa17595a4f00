#include "machine/jail.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <sched.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/text.h"
#include "host/files.h"
#include "host/util.h"
#include "store/store.h"

#define SYSTEM_PATH "/usr/sbin:/usr/bin:/sbin:/bin"

/* Not die(): the parent's exit handlers must not run in a child. */
static void require(bool is_done, const char *step) {
    if (is_done)
        return;
    dprintf(STDERR_FILENO, "start an unprivileged process: %s: %m; cocoon-qemu must run as root\n", step);
    _exit(126);
}

static uid_t own_id(void) {
    return JAIL_FIRST_ID + (uid_t)getpid();
}

static bool hide(const char *directory) {
    return mount("none", directory, "tmpfs", MS_RDONLY, NULL) == 0 || errno == ENOENT;
}

void jail_enter(bool uses_kvm) {
    struct stat kvm = {0};
    uid_t id = own_id();
    bool has_group = uses_kvm && stat("/dev/kvm", &kvm) == 0 && kvm.st_gid != 0;
    if (setresgid(id, id, id) == 0) {
        require(setgroups(has_group, &kvm.st_gid) == 0 && setresuid(id, id, id) == 0, "change the user");
    } else {
        /* We are root of a user namespace that lacks such ids. A nested one takes away the capabilities and the access
         * to other processes, and the directories are hidden, since their owner stays the same. */
        require(errno == EINVAL, "change the group");
        require(unshare(CLONE_NEWNS) == 0 && mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0 &&
                    hide(run_dir()) && hide(root_dir()),
                "hide the root directory");
        require(unshare(CLONE_NEWUSER) == 0, "create a user namespace");
    }
    require(chdir("/") == 0 && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
                setrlimit(RLIMIT_CORE, &(struct rlimit){0}) == 0,
            "set limits");
}

static void arrange_files(const struct child *child) {
    int copies[JAIL_FILES_MAX] = {0}, null = open("/dev/null", O_RDWR), count = MAX(child->file_count, 3);
    for (int i = 0; i < count; i++)
        copies[i] = fcntl(i < child->file_count && child->files[i] >= 0 ? child->files[i] : null, F_DUPFD, count);
    for (int i = 0; i < count; i++) {
        struct stat status;
        require(dup2(copies[i], i) == i && fstat(i, &status) == 0, "pass a descriptor");
        if (i > STDERR_FILENO && !child->keeps_privileges && S_ISREG(status.st_mode) &&
            (fcntl(i, F_GETFL) & O_ACCMODE) != O_RDONLY)
            require(fchown(i, own_id(), own_id()) == 0 || errno == EINVAL, "change a file's owner");
    }
    require(syscall(SYS_close_range, (unsigned)count, ~0U, 0U) == 0, "close descriptors");
}

CC_NORETURN static void become(const struct child *child) {
    /* The caller's environment may hold credentials. */
    char *environment[] = {cc_xasprintf("PATH=%s:" SYSTEM_PATH, env_or("PATH", "/usr/local/bin")),
                           cc_xasprintf("COCOON_ROOT_DIR=%s", root_dir()), cc_xasprintf("COCOON_RUN_DIR=%s", run_dir()),
                           NULL};
    rlim_t bytes = (rlim_t)child->file_bytes_max;
    environ = environment;
    setsid();
    arrange_files(child);
    require(!bytes || setrlimit(RLIMIT_FSIZE, &(struct rlimit){bytes, bytes}) == 0, "limit the file size");
    if (!child->keeps_privileges)
        jail_enter(child->uses_kvm);
    execvp(child->words[0], (char *const *)child->words);
    dprintf(STDERR_FILENO, "run %s: %m; install qemu-system-x86, squashfs-tools-ng, e2fsprogs and iproute2\n",
            child->words[0]);
    _exit(127);
}

pid_t child_start(const struct child *child) {
    int gate[2];
    pid_t pid = pipe2(gate, O_CLOEXEC) ? -1 : fork();
    if (pid < 0)
        die("start %s: %m", child->words[0]);
    if (pid == 0) {
        close(gate[1]);
        if (read(gate[0], &(char){0}, 1) != 1)
            _exit(1);
        become(child);
    }
    if (child->record)
        child->record(child->ctx, pid);
    if (!write_all(gate[1], "", 1))
        die("start %s: %m", child->words[0]);
    close(gate[0]);
    close(gate[1]);
    return pid;
}

int child_wait(pid_t pid) {
    int status;
    if (TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) != pid)
        die("wait for process %d: %m", pid);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

void messages_open(int ret_ends[2]) {
    if (pipe2(ret_ends, O_CLOEXEC | O_NONBLOCK))
        die("pipe: %m");
}

const char *messages_read(int fd) {
    static char text[1024];
    ssize_t got = read(fd, text, sizeof text - 1);
    for (ssize_t i = 0; i < got; i++)
        if (text[i] < ' ' || text[i] > '~')
            text[i] = ' ';
    while (got > 0 && text[got - 1] == ' ')
        got--;
    text[MAX(got, 0)] = '\0';
    return cc_text_or(text, "no message");
}

const char *child_run(struct child child) {
    int messages[2];
    messages_open(messages);
    while (child.file_count <= STDERR_FILENO)
        child.files[child.file_count++] = -1;
    child.files[STDERR_FILENO] = messages[1];
    const char *failure = child_wait(child_start(&child)) ? messages_read(messages[0]) : NULL;
    close(messages[0]);
    close(messages[1]);
    return failure;
}
