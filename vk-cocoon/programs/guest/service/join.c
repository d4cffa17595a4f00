#include "service/join.h"

#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "process/spawn.h"
#include "service/service.h"
#include "system/io.h"

#define HOSTED_DIRECTORY "/run/cocoon-service"

/* Relative, because no path leads to the state directory of a plain guest. */
static const struct sockaddr_un ADDRESS = {AF_UNIX, "service"};

static bool enter_directory(const struct cg_guest *guest) {
    struct stat status;

    if (!guest->is_hosted)
        return fchdir(guest->state) == 0;
    mkdir(HOSTED_DIRECTORY, 0700);
    return chdir(HOSTED_DIRECTORY) == 0 && stat(".", &status) == 0 && status.st_uid == geteuid() &&
           chmod(".", 0700) == 0;
}

static int dial(void) {
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd >= 0 && connect(fd, (const struct sockaddr *)&ADDRESS, sizeof ADDRESS) < 0)
        cg_close(&fd);
    return fd;
}

/* The service leaves the session's process group and streams, which the agent ends with the connection. */
static bool start_service(const struct cg_guest *guest, int lock) {
    int listener CG_AUTO_CLOSE = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    struct cg_child service;

    unlink(ADDRESS.sun_path);
    if (listener < 0 || bind(listener, (const struct sockaddr *)&ADDRESS, sizeof ADDRESS) < 0 ||
        listen(listener, SOMAXCONN) < 0 || !cg_child_fork((int[]){guest->null, guest->null, guest->null}, &service))
        return false;
    if (service.pid > 0)
        return close(service.fd) == 0;
    close(lock);
    prctl(PR_SET_NAME, "cocoon-service");
    cg_write_text(AT_FDCWD, "/proc/self/oom_score_adj", "-1000");
    if (chdir("/") < 0)
        _exit(1);
    cg_service_run(guest, listener);
}

static int find_service(const struct cg_guest *guest) {
    int lock CG_AUTO_CLOSE = enter_directory(guest) ? cg_lock(AT_FDCWD, "service.lock", true) : -1;

    if (lock < 0)
        return -1;
    int connection = dial();

    return connection < 0 && start_service(guest, lock) ? dial() : connection;
}

int cg_join_service(const struct cg_guest *guest, size_t count, char **words) {
    int connection CG_AUTO_CLOSE = find_service(guest);

    (void)count, (void)words;
    if (connection < 0) {
        cg_fail("start the command service");
        cg_write_all(STDOUT_FILENO, CG_VERB_UNAVAILABLE, 1);
    } else if (cg_write_all(STDOUT_FILENO, CG_VERB_READY, 1) && cg_service_hand_over(connection)) {
        cg_await_readable(connection, CG_NEVER);
    }
    return 1;
}
