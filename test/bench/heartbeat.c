/* Runs in a guest: sends a datagram every 20 ms. A guest's own clock stands still while it is stopped, so the receiver
 * measures the time between two of them. */
#include <arpa/inet.h>
#include <err.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#define INTERVAL_US 20000

int main(int argc, char **argv) {
    struct sockaddr_in to = {.sin_family = AF_INET};
    if (argc != 3 || inet_pton(AF_INET, argv[1], &to.sin_addr) != 1)
        errx(2, "usage: heartbeat ADDRESS PORT");
    to.sin_port = htons((uint16_t)strtoul(argv[2], NULL, 10));
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        err(1, "open a socket");
    for (;; usleep(INTERVAL_US))
        sendto(fd, "", 1, MSG_DONTWAIT, (struct sockaddr *)&to, sizeof to); /* it fails while the address changes */
}
