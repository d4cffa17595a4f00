#include "serial/serial.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "serial/mux.h"

#define RETRY_MS 20
#define TRIM_MS 1000 /* of silence, after which the buffers of a large transfer are freed */
#define VIRTIO_DEVICES_MAX 16

bool cg_serial_is_present(void) {
    char line[4096] = "";
    int fd = open("/proc/cmdline", O_RDONLY | O_CLOEXEC);

    if (fd < 0)
        return false;
    bool is_present = read(fd, line, sizeof line - 1) > 0 && strstr(line, " " CG_SERIAL_PARAMETER);

    close(fd);
    return is_present;
}

static int open_port(void) {
    for (;; poll(NULL, 0, RETRY_MS)) {
        for (int device = 0; device < VIRTIO_DEVICES_MAX; device++) {
            char path[32];

            snprintf(path, sizeof path, "/dev/vport%dp1", device);
            int port = open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC);

            if (port >= 0)
                return port;
        }
    }
}

_Noreturn void cg_serial_serve(int (*open_session)(void)) {
    struct cg_mux *mux = cg_mux_new_guest(open_port(), open_session);

    if (!mux)
        _exit(1);
    for (int ready = 0;;) {
        struct pollfd polled[CG_MUX_POLL_MAX];
        size_t count = cg_mux_prepare(mux, polled);

        ready = poll(polled, count, ready == 0 ? -1 : TRIM_MS);
        if (ready == 0)
            cg_mux_trim(mux);
        /* While the host is disconnected, the port reports a hangup and cannot be waited for. */
        else if (ready < 0 || !cg_mux_step(mux, polled, count))
            poll(NULL, 0, RETRY_MS);
    }
}
