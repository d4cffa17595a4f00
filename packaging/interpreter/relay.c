/* Passes one request to the service `serve` of the same user: first its own variables, each with a final NUL, and an
 * empty one; then its input. Prints the response. The service interrupts a cell when its relay is killed.
 * It is in C because it starts for each cell. */
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/* Nothing was sent, so the caller may start the service and repeat the request. */
#define EXIT_NO_SERVICE 75

static bool write_all(int to, const char *data, size_t bytes) {
    while (bytes > 0) {
        ssize_t count = write(to, data, bytes);

        if (count < 0)
            return false;
        data += count;
        bytes -= (size_t)count;
    }
    return true;
}

static bool copy(int from, int to) {
    char data[1 << 16];
    ssize_t count;

    while ((count = read(from, data, sizeof data)) > 0) {
        if (!write_all(to, data, (size_t)count))
            return false;
    }
    return count == 0;
}

static bool send_variables(int service) {
    for (char **variable = environ; *variable; variable++) {
        if (**variable && !write_all(service, *variable, strlen(*variable) + 1))
            return false;
    }
    return write_all(service, "", 1);
}

/* Any user can create the socket's directory, and must not get another's variables that way. */
static bool is_own(int service) {
    struct ucred peer;
    socklen_t bytes = sizeof peer;

    return getsockopt(service, SOL_SOCKET, SO_PEERCRED, &peer, &bytes) == 0 && peer.uid == getuid();
}

int main(void) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int service = socket(AF_UNIX, SOCK_STREAM, 0);

    snprintf(address.sun_path, sizeof address.sun_path, "/dev/shm/cocoon-cells-%u/socket", getuid());
    if (service < 0 || connect(service, (struct sockaddr *)&address, sizeof address) < 0 || !is_own(service))
        return EXIT_NO_SERVICE;
    if (send_variables(service) && copy(STDIN_FILENO, service) && copy(service, STDOUT_FILENO))
        return 0;
    perror("relay the request");
    return 1;
}
