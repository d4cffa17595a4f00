#include "kubelet/console.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/un.h>
#include <termios.h>

#include "aio/fiber.h"
#include "base/file.h"

static int connect_socket(int fd, const struct sockaddr_un *address, struct cc_err *err) {
    CC_DEADLINE_MS(VK_ATTACH_CONNECT_MS);
    while (connect(fd, (const struct sockaddr *)address, sizeof *address) != 0) {
        if (errno != EAGAIN)
            return cc_err_errno(err, errno, "the guest's console");
        int rc = cc_sleep_ms(100, err); /* the listener's queue is full */
        if (rc != 0)
            return rc;
    }
    return 0;
}

/* With echo on, the guest would read its own output as input. */
static int make_raw(int fd, struct cc_err *err) {
    struct termios modes;
    if (tcgetattr(fd, &modes) != 0)
        return cc_err_errno(err, errno, "the guest's console");
    cfmakeraw(&modes);
    return tcsetattr(fd, TCSANOW, &modes) == 0 ? 0 : cc_err_errno(err, errno, "the guest's console");
}

/* The file is reached through a descriptor: its path may be longer than a socket's address may be, and nothing is
 * opened for I/O before its kind is known. */
int vk_attach_open_console(const char *path, int *ret, struct cc_err *err) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct stat file;
    struct statfs filesystem;
    int handle cc_cleanup(cc_fd_close_p) = open(path, O_PATH | O_CLOEXEC);
    if (handle < 0 && errno == ENOENT)
        return cc_err_set(err, CC_NOT_FOUND, "the VM has no console");
    if (handle < 0 || fstat(handle, &file) != 0 || fstatfs(handle, &filesystem) != 0)
        return cc_err_errno(err, errno, "%s", path);
    bool is_pty = S_ISCHR(file.st_mode) && filesystem.f_type == DEVPTS_SUPER_MAGIC;
    if (!is_pty && !S_ISSOCK(file.st_mode))
        return cc_err_set(err, CC_INVALID, "the console %s is neither a socket nor a PTY", path);

    snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d", handle);
    int fd = is_pty ? open(address.sun_path, O_RDWR | O_NOCTTY | O_NONBLOCK | O_CLOEXEC)
                    : socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return cc_err_errno(err, errno, "open the console %s", path);
    int rc = is_pty ? make_raw(fd, err) : connect_socket(fd, &address, err);
    if (rc == 0)
        *ret = fd;
    else
        cc_fd_close(fd);
    return rc;
}
