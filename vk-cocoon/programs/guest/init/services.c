#include "init/services.h"

#include <poll.h>
#include <signal.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/reboot.h>
#include <sys/signalfd.h>
#include <sys/wait.h>

#include "agent/listener.h"
#include "agent/session.h"
#include "init/output.h"
#include "init/power.h"
#include "init/trim.h"
#include "serial/serial.h"
#include "setup/leases.h"
#include "supervise/supervisor.h"
#include "system/io.h"

#define RESTART_MS 1000
#define ACCEPT_RETRY_MS 10

static int serial_pair[2] = {-1, -1};

static int open_serial_session(void) {
    return cg_pair_connect(serial_pair[1]);
}

static void serve_serial(const struct cg_guest *guest) {
    (void)guest;
    if (cg_serial_is_present())
        cg_serial_serve(open_serial_session);
    _exit(0);
}

/* A service that exits with 0 is not needed in this guest. */
static struct service {
    const char *name;
    void (*serve)(const struct cg_guest *guest);
    pid_t pid;
    int64_t earliest_start_ms;
} services[] = {
    {.name = "cocoon-serial", .serve = serve_serial},
    {.name = "cocoon-dhcp", .serve = cg_leases_serve},
    {.name = "cocoon-command", .serve = cg_supervisor_serve},
};

static pid_t fork_as(const char *name) {
    pid_t pid = fork();
    sigset_t none;

    if (pid == 0) {
        prctl(PR_SET_NAME, name);
        cg_output_use_console();
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, NULL);
    }
    return pid;
}

/* Returns when to call it again. */
static int64_t start_services(const struct cg_guest *guest) {
    int64_t next_ms = CG_NEVER;

    for (struct service *service = services; service < services + CG_LENGTH(services); service++) {
        if (service->pid <= 0 && service->earliest_start_ms <= cg_now_ms()) {
            service->earliest_start_ms = cg_now_ms() + RESTART_MS;
            service->pid = fork_as(service->name);
            if (service->pid == 0) {
                service->serve(guest);
                _exit(1);
            }
        }
        if (service->pid <= 0)
            next_ms = MIN(next_ms, service->earliest_start_ms);
    }
    return next_ms;
}

static void reap(void) {
    int status;

    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG | WUNTRACED)) > 0;) {
        for (struct service *service = services; service < services + CG_LENGTH(services); service++) {
            if (service->pid != pid)
                continue;
            if (WIFSTOPPED(status))
                kill(pid, SIGCONT);
            else
                service->pid = 0;
            if (status == 0)
                service->earliest_start_ms = CG_NEVER;
        }
    }
}

static int open_signals(void) {
    static const int numbers[] = {SIGCHLD, SIGINT, SIGTERM, SIGUSR1, SIGUSR2};
    sigset_t set;

    sigemptyset(&set);
    for (size_t i = 0; i < CG_LENGTH(numbers); i++)
        sigaddset(&set, numbers[i]);
    sigprocmask(SIG_BLOCK, &set, NULL);
    signal(SIGPIPE, SIG_IGN);
    /* Ctrl-Alt-Del, with which Firecracker stops a guest, becomes SIGINT. */
    reboot(RB_DISABLE_CAD);
    return signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
}

_Noreturn static void shut_down(const struct cg_guest *guest, int how) {
    for (struct service *service = services; service < services + CG_LENGTH(services); service++) {
        if (service->serve == cg_supervisor_serve && service->pid > 0)
            kill(service->pid, SIGKILL);
    }
    cg_stop_command(guest);
    cg_shut_down(guest, how);
}

/* The signals are those of busybox's reboot, halt and poweroff. */
static void handle_signal(const struct cg_guest *guest, int fd) {
    struct signalfd_siginfo info;

    if (read(fd, &info, sizeof info) != sizeof info)
        return;
    if (info.ssi_signo != SIGCHLD)
        shut_down(guest, info.ssi_signo == SIGINT || info.ssi_signo == SIGTERM ? RB_AUTOBOOT : RB_POWER_OFF);
    reap();
}

static void start_session(const struct cg_guest *guest, int connection, cg_verb *built_in) {
    if (connection < 0) {
        cg_pause_ms(ACCEPT_RETRY_MS);
    } else if (fork_as("cocoon-session") == 0) {
        cg_session_serve(guest, connection, built_in);
        _exit(0);
    }
    cg_close(&connection);
}

void cg_services_run(const struct cg_guest *guest, cg_verb *built_in) {
    enum { SIGNALS, VSOCK, SERIAL, BUTTONS };
    struct pollfd fds[BUTTONS + CG_BUTTONS_MAX];

    if (socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0, serial_pair) < 0)
        cg_fail("create the serial transport's sockets");
    fds[SIGNALS] = (struct pollfd){open_signals(), POLLIN, 0};
    fds[SERIAL] = (struct pollfd){serial_pair[0], POLLIN, 0};
    fds[VSOCK] = (struct pollfd){cg_vsock_listen(), POLLIN, 0};
    if (fds[VSOCK].fd < 0)
        cg_fail("listen on vsock");
    for (int i = 0; i < CG_BUTTONS_MAX; i++)
        fds[BUTTONS + i] = (struct pollfd){cg_button_open(i), POLLIN, 0};
    cg_output_publish(guest);
    for (;;) {
        int64_t start_ms = start_services(guest), tick_ms = cg_trim_tick(guest);

        if (poll(fds, CG_LENGTH(fds), cg_ms_until(MIN(start_ms, tick_ms))) <= 0)
            continue;
        if (fds[SIGNALS].revents)
            handle_signal(guest, fds[SIGNALS].fd);
        if (fds[VSOCK].revents)
            start_session(guest, cg_vsock_accept(fds[VSOCK].fd), built_in);
        if (fds[SERIAL].revents)
            start_session(guest, cg_pair_accept(fds[SERIAL].fd), built_in);
        for (size_t i = BUTTONS; i < CG_LENGTH(fds); i++) {
            if (fds[i].revents && cg_button_is_pressed(&fds[i].fd))
                shut_down(guest, RB_POWER_OFF);
        }
    }
}
