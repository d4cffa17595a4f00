#include "machine/child.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "host/files.h"
#include "host/util.h"
#include "machine/bundle.h"
#include "machine/program.h"
#include "store/store.h"

static void require(bool is_done, const char *step) {
    if (!is_done)
        die("start a process: %s: %m%s", step, errno == ENOSYS ? "; " KERNEL_REMEDY : "");
}

/* A child registers this, so that die() does not run the exit handlers of its parent. */
static void exit_at_once(int status, void *unused) {
    (void)unused;
    _exit(status);
}

static void arrange_files(const struct child *child) {
    int copies[CHILD_FILES_MAX] = {0}, null = open("/dev/null", O_RDWR), count = MAX(child->file_count, 3);
    for (int i = 0; i < count; i++)
        copies[i] = fcntl(i < child->file_count && child->files[i] >= 0 ? child->files[i] : null, F_DUPFD, count);
    for (int i = 0; i < count; i++) {
        struct stat status;
        require(dup2(copies[i], i) == i && fstat(i, &status) == 0, "pass a descriptor");
        if (i > STDERR_FILENO && child->confinement == JAILED && S_ISREG(status.st_mode) &&
            (fcntl(i, F_GETFL) & O_ACCMODE) != O_RDONLY)
            jail_give(i);
    }
    require(syscall(SYS_close_range, (unsigned)count, ~0U, 0U) == 0, "close descriptors");
}

/* The caller's environment may hold credentials. The root directory tells which installation a process belongs to. */
static void replace_environment(void) {
    static char *environment[3];
    const char *home = bundle_home();
    environment[0] = cc_xasprintf("PATH=%s%s%s:" SYSTEM_PATH, home ? home : "", home ? "/tools/bin:" : "",
                                  env_or("PATH", "/usr/local/bin"));
    environment[1] = cc_xasprintf("COCOON_ROOT_DIR=%s", root_dir());
    environ = environment;
}

CC_NORETURN static void become(const struct child *child) {
    rlim_t bytes = (rlim_t)child->file_bytes_max;
    on_exit(exit_at_once, NULL);
    setsid();
    arrange_files(child);
    replace_environment();
    require(!bytes || setrlimit(RLIMIT_FSIZE, &(struct rlimit){bytes, bytes}) == 0, "limit the file size");
    if (child->confinement == JAILED)
        jail_enter(program_prepare(child->words[0]), child->uses_kvm);
    if (child->preload)
        setenv("LD_PRELOAD", child->preload, 1);
    if (child->ends_with_caller)
        prctl(PR_SET_PDEATHSIG, SIGKILL);
    execvp(child->words[0], (char *const *)child->words);
    die("run %s: %m; " INSTALL_REMEDY, child->words[0]);
}

/* The kernel ends all processes of a PID namespace with the first, so none is left when its user id is used again. */
static pid_t fork_for(enum confinement confinement) {
    return confinement == UNCONFINED ? fork() : (pid_t)syscall(SYS_clone, CLONE_NEWPID | SIGCHLD, NULL, NULL, NULL, 0L);
}

pid_t child_start(const struct child *child) {
    int gate[2];
    pid_t pid = pipe2(gate, O_CLOEXEC) ? -1 : fork_for(child->confinement);
    if (pid < 0)
        die("start %s: %m%s%s", child->words[0], errno == EPERM ? "; " : "", errno == EPERM ? jail_remedy() : "");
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

int child_wait_at_most(pid_t pid, int seconds) {
    int handle cc_cleanup(cc_fd_close_p) = (int)syscall(SYS_pidfd_open, pid, 0);
    if (poll(&(struct pollfd){.fd = handle, .events = POLLIN}, 1, seconds * 1000) != 1)
        kill(pid, SIGKILL);
    return child_wait(pid);
}

void child_call(void (*function)(void *ctx), void *ctx, const char *what) {
    pid_t parent = getpid(), pid = fork();
    if (pid < 0)
        die("%s: %m", what);
    if (pid == 0) {
        on_exit(exit_at_once, NULL);
        if (prctl(PR_SET_PDEATHSIG, SIGKILL) || getppid() != parent)
            _exit(1);
        function(ctx);
        _exit(0);
    }
    int status = child_wait(pid);
    if (status > 128)
        die("%s: killed by signal %d", what, status - 128);
    if (status)
        exit(status);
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
