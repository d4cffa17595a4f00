#include "service/terminal_end.h"

#include <poll.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <termios.h>
#include <unistd.h>

#include "system/io.h"

#define PAUSE_FIRST_MS 10
#define PAUSE_LONGEST_MS 500

/* Unlike FIONREAD, poll also sees a Ctrl-D that has not been read. */
static bool has_unread_input(int master) {
    int slave CG_AUTO_CLOSE = ioctl(master, TIOCGPTPEER, O_RDONLY | O_NOCTTY | O_CLOEXEC | O_NONBLOCK);

    return slave >= 0 && poll(&(struct pollfd){.fd = slave, .events = POLLIN}, 1, 0) > 0;
}

void cg_terminal_end_step(struct cg_terminal_end *end, int master) {
    struct termios mode;

    if (cg_now_ms() < end->due_ms)
        return;
    end->pause_ms = MIN(MAX(2 * end->pause_ms, PAUSE_FIRST_MS), PAUSE_LONGEST_MS);
    end->due_ms = cg_now_ms() + end->pause_ms;
    if (tcgetattr(master, &mode) < 0 || mode.c_cc[VEOF] == _POSIX_VDISABLE)
        return;
    bool is_raw = !(mode.c_lflag & ICANON);
    pid_t group = tcgetpgrp(master);

    end->was_typed_raw &= is_raw && group == end->group;
    end->group = group;
    if (!end->was_typed_raw && !has_unread_input(master) && cg_write_all(master, &mode.c_cc[VEOF], 1))
        end->was_typed_raw = is_raw;
}
