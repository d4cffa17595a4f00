#include "process/streams.h"

#include <stdlib.h>
#include <termios.h>

#include "system/io.h"

#define BULK_BYTES (32 << 10)
#define DRAIN_MS 2

bool cg_streams_open_pipes(int ours[3], int theirs[3]) {
    for (int i = 0; i < 3; i++) {
        int ends[2];

        if (pipe2(ends, O_CLOEXEC) < 0)
            return false;
        ours[i] = ends[i == STDIN_FILENO];
        theirs[i] = ends[i != STDIN_FILENO];
        fcntl(ours[i], F_SETFL, O_NONBLOCK);
    }
    return true;
}

bool cg_streams_open_terminal(const struct winsize *size, int ours[3], int theirs[3]) {
    struct termios mode;

    ours[0] = open("/dev/ptmx", O_RDWR | O_NOCTTY | O_CLOEXEC | O_NONBLOCK);
    if (ours[0] < 0 || unlockpt(ours[0]) < 0 || ioctl(ours[0], TIOCSWINSZ, size) < 0 || tcgetattr(ours[0], &mode) < 0)
        return false;
    mode.c_iflag |= IUTF8;
    tcsetattr(ours[0], TCSANOW, &mode);
    for (int i = 0; i < 3; i++) {
        theirs[i] = ioctl(ours[0], TIOCGPTPEER, O_RDWR | O_NOCTTY | O_CLOEXEC);
        if (theirs[i] < 0)
            return false;
    }
    ours[1] = fcntl(ours[0], F_DUPFD_CLOEXEC, 0);
    return ours[1] >= 0;
}

void cg_streams_widen(int fd, ssize_t moved, bool *is_wide) {
    if (*is_wide || moved < BULK_BYTES)
        return;
    *is_wide = fcntl(fd, F_GETPIPE_SZ) >= CG_WIDE_PIPE_BYTES || fcntl(fd, F_SETPIPE_SZ, CG_WIDE_PIPE_BYTES) >= 0;
}

int64_t cg_streams_next_write_ms(size_t moved, bool is_wide) {
    return is_wide && moved < BULK_BYTES ? cg_now_ms() + DRAIN_MS : 0;
}

void cg_streams_close(int ends[3]) {
    for (int i = 0; i < 3; i++)
        cg_close(&ends[i]);
}
