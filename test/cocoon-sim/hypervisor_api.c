/* Cloud Hypervisor's API socket, as far as it is needed to find a PTY: GET /api/v1/vm.info. */
#include "sim.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"

struct api {
    int listener, folder;
};

/* Like the real one, it keeps the connection open until the client closes it. */
static void serve(int client, int folder) {
    char request[1024] = "", pty[64] = "";
    int file cc_cleanup(cc_fd_close_p) = openat(folder, PTY_FILE, O_RDONLY | O_CLOEXEC);
    if (file < 0 || read(file, pty, sizeof pty - 1) < 0)
        return;
    char *body cc_cleanup(cc_free_p) =
        cc_xasprintf("{\"config\":{\"console\":{\"file\":\"%s\",\"mode\":\"Pty\"}}}", pty);
    while (read(client, request, sizeof request - 1) > 0) {
        if (cc_text_starts_with(request, "GET /api/v1/vm.info HTTP/1.1\r\n"))
            dprintf(client, "HTTP/1.1 200 \r\nContent-Length: %zu\r\n\r\n%s", strlen(body), body);
        else
            dprintf(client, "HTTP/1.1 404 \r\nContent-Length: 0\r\n\r\n");
    }
}

static void *accept_all(void *arg) {
    const struct api *api = arg;
    for (int client; (client = accept4(api->listener, NULL, NULL, SOCK_CLOEXEC)) >= 0; close(client))
        serve(client, api->folder);
    return NULL;
}

void hypervisor_api_start(int folder) {
    static struct api api;
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    pthread_t thread;
    snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/" API_SOCKET, folder);
    unlink(address.sun_path);
    api = (struct api){socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0), folder};
    if (api.listener < 0 || bind(api.listener, (struct sockaddr *)&address, sizeof address) ||
        listen(api.listener, 16) || pthread_create(&thread, NULL, accept_all, &api))
        die("API socket: %s", strerror(errno));
    pthread_detach(thread);
}
