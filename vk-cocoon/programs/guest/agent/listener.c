#include "agent/listener.h"

#include <linux/vm_sockets.h>
#include <string.h>

#include "system/io.h"

#define AGENT_PORT 1024
#define SEND_BUFFER_BYTES (200 << 10) /* which the kernel doubles; a whole window of the serial transport then fits */

int cg_vsock_listen(void) {
    /* A clone may have another context id. */
    struct sockaddr_vm address = {.svm_family = AF_VSOCK, .svm_cid = VMADDR_CID_ANY, .svm_port = AGENT_PORT};
    int fd = socket(AF_VSOCK, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

    if (fd >= 0 && (bind(fd, (struct sockaddr *)&address, sizeof address) < 0 || listen(fd, SOMAXCONN) < 0))
        cg_close(&fd);
    return fd;
}

bool cg_peer_is_host(const struct sockaddr_storage *peer) {
    struct sockaddr_vm address;

    memcpy(&address, peer, sizeof address);
    return address.svm_family == AF_VSOCK && address.svm_cid == VMADDR_CID_HOST;
}

int cg_vsock_accept(int listener) {
    struct sockaddr_storage peer = {0};
    int fd = accept4(listener, (struct sockaddr *)&peer, &(socklen_t){sizeof peer}, SOCK_CLOEXEC);

    if (!cg_peer_is_host(&peer))
        cg_close(&fd);
    return fd;
}

union rights {
    char space[CMSG_SPACE(sizeof(int))];
    struct cmsghdr header;
};

int cg_pair_connect(int end) {
    union rights rights = {0};
    struct msghdr message = {.msg_control = &rights, .msg_controllen = sizeof rights};
    int connection[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, connection) < 0)
        return -1;
    for (int i = 0; i < 2; i++)
        setsockopt(connection[i], SOL_SOCKET, SO_SNDBUF, &(int){SEND_BUFFER_BYTES}, sizeof(int));
    rights.header =
        (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof(int)), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(CMSG_DATA(&rights.header), &connection[1], sizeof(int));
    if (sendmsg(end, &message, 0) < 0)
        cg_close(&connection[0]);
    close(connection[1]);
    return connection[0];
}

int cg_pair_accept(int other_end) {
    union rights rights = {0};
    struct msghdr message = {.msg_control = &rights, .msg_controllen = sizeof rights};
    int fd = -1;

    if (recvmsg(other_end, &message, MSG_DONTWAIT | MSG_CMSG_CLOEXEC) >= 0 && CMSG_FIRSTHDR(&message))
        memcpy(&fd, CMSG_DATA(&rights.header), sizeof fd);
    return fd;
}
