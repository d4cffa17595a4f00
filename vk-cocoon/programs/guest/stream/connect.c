#include "stream/connect.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include "system/buffer.h"
#include "system/io.h"

#define CHUNK_BYTES ((size_t)64 << 10)

static int dial(int family, const void *address, socklen_t bytes) {
    int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd >= 0 && connect(fd, (const struct sockaddr *)address, bytes) < 0)
        cg_close(&fd);
    return fd;
}

static int dial_loopback(uint16_t port) {
    struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons(port), .sin6_addr = IN6ADDR_LOOPBACK_INIT};
    int fd = dial(AF_INET, &v4, sizeof v4);

    return fd >= 0 ? fd : dial(AF_INET6, &v6, sizeof v6);
}

static struct pollfd wait_of(const struct cg_buffer *buffer, int from, int to) {
    return cg_buffer_length(buffer) > 0 ? (struct pollfd){to, POLLOUT, 0} : (struct pollfd){from, POLLIN, 0};
}

static bool transfer(struct cg_buffer *buffer, const struct pollfd *polled) {
    if (!polled->revents)
        return true;
    return polled->events == POLLOUT ? cg_buffer_flush(buffer, polled->fd)
                                     : cg_buffer_fill(buffer, polled->fd, CHUNK_BYTES) >= 0;
}

static void relay(int server) {
    struct cg_buffer request = {0}, response = {0};
    int input = STDIN_FILENO;

    setsockopt(server, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    fcntl(server, F_SETFL, O_NONBLOCK);
    fcntl(STDOUT_FILENO, F_SETFL, O_NONBLOCK);
    for (bool is_open = true; is_open;) {
        struct pollfd fds[] = {wait_of(&request, input, server), wait_of(&response, server, STDOUT_FILENO)};

        poll(fds, CG_LENGTH(fds), -1);
        if (!transfer(&request, &fds[0])) {
            shutdown(server, SHUT_WR);
            cg_buffer_clear(&request);
            input = -1;
        }
        is_open = transfer(&response, &fds[1]);
    }
    cg_buffer_clear(&request);
    cg_buffer_clear(&response);
}

int cg_connect(const struct cg_guest *guest, size_t count, char **words) {
    uint64_t port;

    (void)guest;
    if (count != 1 || !cg_parse_number(words[0], UINT16_MAX, &port))
        return CG_EXIT_USAGE;
    int server CG_AUTO_CLOSE = dial_loopback((uint16_t)port);

    if (!cg_write_all(STDOUT_FILENO, server < 0 ? CG_VERB_UNAVAILABLE : CG_VERB_READY, 1) || server < 0)
        return 1;
    relay(server);
    return 0;
}
