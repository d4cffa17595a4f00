/* Real programs for a guest that is a process. At the first one, the guest gets namespaces and a root directory of its
 * own, with the host's /usr read-only and without capabilities. Its files are part of its snapshots. Its programs are
 * not: they end with the guest's process. */
#include "sim.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

#define ARCHIVE "files.tar"
#define ROOT "shell/root"
#define OWN_NAMESPACES (CLONE_NEWNS | CLONE_NEWPID | CLONE_NEWUTS | CLONE_NEWIPC)

static int must(long result, const char *what) {
    if (result < 0)
        die("guest shell: %s: %s", what, strerror(errno));
    return (int)result;
}

static char *locate(char path[PATH_BYTES], const json_t *vm, const char *name) {
    char directory[PATH_BYTES];
    guest_dir(directory, vm);
    path_of(path, "%s/%s", directory, name);
    return path;
}

static int status_of(pid_t child) {
    int status = 0;
    must(waitpid(child, &status, 0), "wait");
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

static void run_tar(const char *mode, const char *archive, const char *root) {
    pid_t child = must(fork(), "fork");
    if (child == 0) {
        execlp("tar", "tar", "--warning=none", "--ignore-failed-read", "-C", root, mode, archive, ".", (char *)NULL);
        _exit(127);
    }
    /* 1: a file has changed meanwhile. */
    if (status_of(child) > 1)
        die("guest shell: tar %s %s failed", mode, archive);
}

void guest_shell_save(const json_t *vm, const char *directory) {
    char root[PATH_BYTES], archive[PATH_BYTES];
    path_of(archive, "%s/" ARCHIVE, directory);
    if (access(locate(root, vm, ROOT), F_OK) == 0)
        run_tar("-cf", archive, root);
}

void guest_shell_restore(const json_t *vm) {
    char path[PATH_BYTES], archive[PATH_BYTES];
    remove_tree(locate(path, vm, "shell"));
    if (access(locate(archive, vm, ARCHIVE), F_OK) != 0)
        return;
    make_dirs(locate(path, vm, ROOT));
    run_tar("-xf", archive, path);
    unlink(archive);
}

void guest_shell_copy_env(const json_t *vm) {
    char path[PATH_BYTES], draft[PATH_BYTES];
    if (access(locate(path, vm, ROOT), F_OK) != 0)
        return;
    char *text cc_cleanup(cc_free_p) = guest_env_load(vm);
    make_dirs(locate(path, vm, ROOT "/run/cocoon"));
    locate(path, vm, ROOT "/run/cocoon/env");
    if (!text) {
        unlink(path);
        return;
    }
    int fd = must(mkstemp(locate(draft, vm, "shell/env.XXXXXX")), draft);
    must(write(fd, text, strlen(text)), draft);
    close(fd);
    must(rename(draft, path), path);
}

/* In the guest's root directory. */
static void mount_files(void) {
    static const char *const shared[] = {"/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc/alternatives"};
    static const char *const own[] = {"dev", "dev/pts", "etc", "proc", "root", "run", "tmp"};
    static const char *const devices[] = {"/dev/null", "/dev/zero", "/dev/urandom"};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(own); i++)
        mkdir(own[i], 0755);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(shared); i++) {
        if (access(shared[i], F_OK) != 0)
            continue;
        mkdir(shared[i] + 1, 0755);
        must(mount(shared[i], shared[i] + 1, NULL, MS_BIND, NULL), shared[i]);
        must(mount(NULL, shared[i] + 1, NULL, MS_REMOUNT | MS_BIND | MS_RDONLY | MS_NOSUID | MS_NODEV, NULL),
             shared[i]);
    }
    for (size_t i = 0; i < CC_ARRAY_LENGTH(devices); i++) {
        close(must(creat(devices[i] + 1, 0666), devices[i]));
        must(mount(devices[i], devices[i] + 1, NULL, MS_BIND, NULL), devices[i]);
    }
    must(mount("devpts", "dev/pts", "devpts", MS_NOSUID | MS_NOEXEC, "newinstance,ptmxmode=666"), "/dev/pts");
    unlink("dev/ptmx");
    must(symlink("pts/ptmx", "dev/ptmx"), "/dev/ptmx");
    must(mount("proc", "proc", "proc", MS_RDONLY | MS_NOSUID | MS_NODEV | MS_NOEXEC, NULL), "/proc");
}

/* Process 1. It reports on `ready`, reaps orphans, and ends with the guest, which ends all the others. */
CC_NORETURN static void be_init(const json_t *vm, const char *root, int guest, int ready) {
    must(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL), "make mounts private");
    must(chdir(root), root);
    mount_files();
    must(sethostname(vm_name(vm), strlen(vm_name(vm))), "host name");
    signal(SIGCHLD, SIG_IGN);
    must(write(ready, "", 1), "report");
    dup2(guest, 0);
    for (int fd = 1; fd < 256; fd++)
        close(fd);
    while (poll(&(struct pollfd){.events = POLLIN}, 1, -1) < 0)
        continue;
    _exit(0);
}

/* Writes the pid of process 1 to `record`. */
CC_NORETURN static void start_init(const json_t *vm, const char *root, int record) {
    int guest = must(syscall(SYS_pidfd_open, (pid_t)cc_json_int(vm, "pid", 0), 0), "the guest's process"), ready[2];
    char byte;
    setsid();
    must(setns(guest, CLONE_NEWNET), "the guest's network");
    must(unshare(OWN_NAMESPACES), "unshare");
    must(pipe(ready), "pipe");
    pid_t init = must(fork(), "fork");
    if (init == 0)
        be_init(vm, root, guest, ready[1]);
    close(ready[1]);
    _exit(read(ready[0], &byte, 1) != 1 || write(record, &init, sizeof init) != sizeof init);
}

static pid_t find_init(const json_t *vm, const char *root) {
    char path[PATH_BYTES];
    pid_t init;
    make_dirs(root);
    int record = must(open(locate(path, vm, "shell/pid"), O_RDWR | O_CREAT | O_CLOEXEC, 0600), path);
    must(flock(record, LOCK_EX), path);
    while (pread(record, &init, sizeof init, 0) != sizeof init) {
        guest_shell_copy_env(vm);
        pid_t child = must(fork(), "fork");
        if (child == 0)
            start_init(vm, root, record);
        if (status_of(child) != 0)
            die("guest shell: it does not start");
    }
    close(record);
    return init;
}

CC_NORETURN static void become_program(const char *root, int count, char **words, bool has_stdin) {
    char **argv = memcpy(cc_xcalloc((size_t)count + 1, sizeof *argv), words, (size_t)count * sizeof *argv);
    must(chroot(root), root); // NOLINT(clang-analyzer-unix.Chroot): must() only checks the result
    must(chdir("/"), root);
    for (int capability = 0; prctl(PR_CAPBSET_READ, capability) >= 0; capability++)
        must(prctl(PR_CAPBSET_DROP, capability), "drop capabilities");
    /* As with an older cocoon-agent, it leads a process group and outlives a CLI that is killed. */
    setpgid(0, 0);
    signal(SIGPIPE, SIG_DFL);
    if (!has_stdin)
        dup2(must(open("/dev/null", O_RDONLY | O_CLOEXEC), "/dev/null"), 0);
    clearenv();
    setenv("PATH", "/usr/bin:/bin", 1);
    setenv("HOME", "/root", 1);
    execvp(argv[0], argv);
    fprintf(stderr, "%s: command not found\n", argv[0]);
    _exit(127);
}

int guest_shell_run(const json_t *vm, int count, char **words, bool has_stdin) {
    char root[PATH_BYTES];
    pid_t init = find_init(vm, locate(root, vm, ROOT));
    /* This process stays outside: the leak check of a sanitizer does not work across PID namespaces. */
    int cli = must(syscall(SYS_pidfd_open, getpid(), 0), "the CLI's process");
    pid_t child = must(fork(), "fork");
    if (child > 0)
        return status_of(child);
    must(setns(must(syscall(SYS_pidfd_open, init, 0), "process 1"), OWN_NAMESPACES | CLONE_NEWNET), "enter");
    child = cc_text_equal(env_or("COCOON_SIM_AGENT", ""), "strict") ? strict_agent_fork(cli) : must(fork(), "fork");
    if (child == 0)
        become_program(root, count, words, has_stdin);
    _exit(status_of(child));
}
