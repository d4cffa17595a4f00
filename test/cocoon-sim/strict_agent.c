/* COCOON_SIM_AGENT=strict: the rules of the newest cocoon-agent for a program of a process guest. A lost connection
 * kills its process group, a signal gives 255, and its output is closed 2 s after its exit. */
#include "sim.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define LINGER_S 2
enum { CLI, OUT, ERROR, CHILD, WAITS };

static volatile sig_atomic_t exit_code;

static void leave(int number) {
    (void)number;
    _exit(exit_code);
}

static void copy_output(struct pollfd *from, int to) {
    char chunk[32 << 10];
    ssize_t count = read(from->fd, chunk, sizeof chunk);
    if (count <= 0 || write(to, chunk, (size_t)count) != count)
        from->fd = -1;
}

CC_NORETURN static void supervise(pid_t child, struct pollfd fds[WAITS]) {
    int status = 0;
    signal(SIGPIPE, SIG_IGN);
    signal(SIGALRM, leave);
    while ((fds[OUT].fd >= 0 || fds[ERROR].fd >= 0 || fds[CHILD].fd >= 0) && poll(fds, WAITS, -1) > 0 &&
           !fds[CLI].revents) {
        for (int stream = OUT; stream <= ERROR; stream++)
            if (fds[stream].revents)
                copy_output(&fds[stream], stream);
        if (fds[CHILD].revents && waitpid(child, &status, 0) == child) {
            exit_code = WIFEXITED(status) ? WEXITSTATUS(status) : 255;
            fds[CHILD].fd = -1;
            alarm(LINGER_S);
        }
    }
    if (fds[CHILD].fd >= 0 && kill(-child, SIGKILL) == 0)
        waitpid(child, NULL, 0);
    _exit(exit_code);
}

pid_t strict_agent_fork(int cli) {
    int out[2], error[2];
    if (pipe2(out, O_CLOEXEC) || pipe2(error, O_CLOEXEC))
        die("agent: pipe: %m");
    pid_t child = fork();
    if (child < 0)
        die("agent: fork: %m");
    if (child == 0) {
        dup2(out[1], STDOUT_FILENO);
        dup2(error[1], STDERR_FILENO);
        return 0;
    }
    close(out[1]);
    close(error[1]);
    supervise(child, (struct pollfd[]){{cli, POLLIN, 0},
                                       {out[0], POLLIN, 0},
                                       {error[0], POLLIN, 0},
                                       {(int)syscall(SYS_pidfd_open, child, 0), POLLIN, 0}});
}
