#include "init/power.h"

#include <errno.h>
#include <linux/input.h>
#include <signal.h>
#include <sys/reboot.h>
#include <sys/wait.h>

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

static void end_processes(int signal_number, int limit_ms) {
    int64_t deadline_ms = cg_now_ms() + limit_ms;
    pid_t pid;

    kill(-1, signal_number);
    while ((pid = waitpid(-1, NULL, WNOHANG)) >= 0 && cg_now_ms() < deadline_ms) {
        if (pid == 0)
            cg_pause_ms(POLL_MS);
    }
}

void cg_shut_down(int how) {
    end_processes(SIGTERM, TERMINATE_MS);
    end_processes(SIGKILL, KILL_MS);
    sync();
    reboot(how);
    _exit(1);
}
