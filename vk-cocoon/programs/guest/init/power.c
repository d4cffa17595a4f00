#include "init/power.h"

#include <errno.h>
#include <linux/input.h>
#include <signal.h>
#include <sys/reboot.h>
#include <sys/wait.h>

#include "init/renew.h"
#include "process/leader.h"
#include "system/io.h"
#include "system/text.h"

#define TERMINATE_MS 10000
#define KILL_MS 2000
#define POLL_MS 10

int cg_button_open(int number) {
    char *path CG_AUTO_FREE = cg_format("/dev/input/event%d", number);

    return open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
}

bool cg_button_is_pressed(int *fd) {
    struct input_event event = {0};

    if (read(*fd, &event, sizeof event) < 0 && errno != EAGAIN)
        cg_close(fd);
    return event.type == EV_KEY && event.code == KEY_POWER && event.value == 1;
}

void cg_stop_command(const struct cg_guest *guest) {
    struct cg_leader leader = cg_leader_load(guest);
    int number = leader.pid > 0 ? cg_leader_stop_signal(guest, leader) : SIGTERM;
    int64_t deadline_ms = cg_now_ms() + CG_STOP_MS;
    char discarded[4096];

    if (number == SIGTERM && !leader.is_init)
        return;
    cg_leader_signal(leader, number);
    while (kill(leader.pid, 0) == 0 && cg_now_ms() < deadline_ms) {
        if (waitpid(-1, NULL, WNOHANG) <= 0 && read(guest->output[0], discarded, sizeof discarded) <= 0)
            cg_pause_ms(POLL_MS);
    }
}

static void end_processes(int signal_number, int limit_ms) {
    int64_t deadline_ms = cg_now_ms() + limit_ms;
    pid_t pid;

    kill(-1, signal_number);
    while ((pid = waitpid(-1, NULL, WNOHANG)) >= 0 && cg_now_ms() < deadline_ms) {
        if (pid == 0)
            cg_pause_ms(POLL_MS);
    }
}

void cg_shut_down(const struct cg_guest *guest, int how) {
    end_processes(SIGTERM, TERMINATE_MS);
    end_processes(SIGKILL, KILL_MS);
    if (guest)
        cg_renew_finish(guest);
    sync();
    reboot(how);
    _exit(1);
}
