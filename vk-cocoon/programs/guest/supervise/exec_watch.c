#include "supervise/exec_watch.h"

#include <signal.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/signalfd.h>
#include <sys/wait.h>

#include "supervise/promote.h"
#include "system/io.h"

/* Returns until when the process is to be watched. */
static int64_t handle_exec(const struct cg_guest *guest, pid_t pid) {
    struct cg_program program = cg_program_read(pid);
    enum cg_program_kind kind = cg_program_kind(&program);

    if (kind == CG_PROGRAM_INIT)
        cg_promote(guest, pid, &program);
    cg_program_done(&program);
    if (kind == CG_PROGRAM_INTERPRETER)
        return cg_now_ms() + CG_INTERPRETER_WATCH_MS;
    return kind == CG_PROGRAM_LAUNCHER ? CG_NEVER : 0;
}

/* The watcher detaches by exiting. Unlike PTRACE_DETACH, that interrupts no system call of the command. */
static void watch(const struct cg_guest *guest, pid_t pid, int signals) {
    int64_t deadline_ms = CG_NEVER;
    struct signalfd_siginfo info;
    int status;

    while (cg_now_ms() < deadline_ms && cg_await_readable(signals, deadline_ms) &&
           read(signals, &info, sizeof info) > 0) {
        pid_t found = waitpid(pid, &status, WNOHANG);

        if (found == 0)
            continue;
        if (found < 0 || !WIFSTOPPED(status))
            return;
        int event = status >> 16;
        bool is_job_stop = event == PTRACE_EVENT_STOP && WSTOPSIG(status) != SIGTRAP;

        if (event == PTRACE_EVENT_EXEC)
            deadline_ms = handle_exec(guest, pid);
        if (deadline_ms > 0)
            ptrace(is_job_stop ? PTRACE_LISTEN : PTRACE_CONT, pid, NULL, event ? 0L : (long)WSTOPSIG(status));
    }
}

/* The signals that end the command, such as those of a shutdown, must not end the watcher while it holds one. */
static int open_signals(void) {
    sigset_t set;

    sigfillset(&set);
    sigprocmask(SIG_BLOCK, &set, NULL);
    return signalfd(-1, &set, SFD_CLOEXEC);
}

void cg_exec_watch_start(const struct cg_guest *guest, pid_t pid, struct cg_child *ret) {
    int attached[2];

    *ret = (struct cg_child){.fd = -1};
    if (pipe2(attached, O_CLOEXEC) < 0)
        return;
    if (cg_child_fork((int[]){guest->null, guest->null, guest->output[1]}, ret) && ret->pid == 0) {
        int signals = open_signals();

        prctl(PR_SET_NAME, "cocoon-watch");
        if (signals >= 0 && ptrace(PTRACE_SEIZE, pid, NULL, (long)PTRACE_O_TRACEEXEC) == 0 && close(attached[1]) == 0)
            watch(guest, pid, signals);
        _exit(0);
    }
    close(attached[1]);
    cg_await_readable(attached[0], CG_NEVER);
    close(attached[0]);
}
