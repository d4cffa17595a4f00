#include "host/sockets.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/file.h"
#include "host/util.h"

static int open_socket(const char *directory, const char *name, bool listens) {
    int folder cc_cleanup(cc_fd_close_p) = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/%s", folder, name);
    if (listens) {
        unlink(address.sun_path);
        if (bind(fd, (struct sockaddr *)&address, sizeof address) == 0 && listen(fd, SOMAXCONN) == 0)
            return fd;
    } else {
        socket_set_timeout(fd, RESPONSE_S);
        if (connect(fd, (struct sockaddr *)&address, sizeof address) == 0)
            return fd;
    }
    cc_fd_close(fd);
    return -1;
}

int socket_listen(const char *directory, const char *name) {
    int fd = open_socket(directory, name, true);
    if (fd < 0)
        die("listen on %s/%s: %m", directory, name);
    return fd;
}

int socket_connect(const char *directory, const char *name) {
    return open_socket(directory, name, false);
}

void socket_set_timeout(int fd, int seconds) {
    struct timeval limit = {seconds, 0};
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
}

bool socket_send(int fd, void *bytes, size_t count, const int *passed, size_t passed_count) {
    alignas(struct cmsghdr) char control[CMSG_SPACE(SOCKET_PASSED_MAX * sizeof *passed)] = {0};
    struct msghdr message = {.msg_iov = &(struct iovec){bytes, count}, .msg_iovlen = 1};
    size_t passed_bytes = passed_count * sizeof *passed;
    if (passed_count > 0) {
        message.msg_control = control;
        message.msg_controllen = CMSG_SPACE(passed_bytes);
        struct cmsghdr *header = CMSG_FIRSTHDR(&message);
        *header =
            (struct cmsghdr){.cmsg_len = CMSG_LEN(passed_bytes), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
        memcpy(CMSG_DATA(header), passed, passed_bytes);
    }
    return sendmsg(fd, &message, MSG_NOSIGNAL) == (ssize_t)count;
}

/* Reads nothing beyond the end of a line. Only a socket shows its bytes beforehand, so a file gives one at a time. */
static ssize_t read_within_line(int fd, char *into, size_t bytes) {
    ssize_t count = TEMP_FAILURE_RETRY(recv(fd, into, bytes, MSG_PEEK));
    const char *end = count > 0 ? memchr(into, '\n', (size_t)count) : nullptr;
    if (end)
        count = end + 1 - into;
    else if (count < 0 && errno == ENOTSOCK)
        count = 1;
    return count <= 0 ? count : TEMP_FAILURE_RETRY(read(fd, into, (size_t)count));
}

bool read_line(int fd, char *line, size_t bytes) {
    size_t used = 0;
    for (ssize_t got; used < bytes && (got = read_within_line(fd, line + used, bytes - used)) > 0;) {
        used += (size_t)got;
        if (line[used - 1] == '\n') {
            line[used - 1 - (used > 1 && line[used - 2] == '\r')] = '\0';
            return true;
        }
    }
    return false;
}
