#include "init/output.h"

#include <sys/mount.h>
#include <sys/stat.h>

#include "process/user.h"
#include "system/io.h"

#define DESCRIPTORS "/proc/1/fd"

static int console = -1;

/* In a container, process 1 belongs to USER. Ours is root's, and only root may open its descriptors, so a directory
 * with a named pipe covers them. The command's user becomes the owner of that pipe. */
static bool open_named_pipe(int ret[2]) {
    if (mount("tmpfs", DESCRIPTORS, "tmpfs", MS_NOSUID | MS_NODEV | MS_NOEXEC, "mode=555") < 0 ||
        mkfifo(DESCRIPTORS "/1", 0600) < 0 || symlink("1", DESCRIPTORS "/2") < 0)
        return cg_fail("open " DESCRIPTORS " to the image's USER");
    ret[0] = open(DESCRIPTORS "/1", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    ret[1] = ret[0] < 0 ? -1 : open(DESCRIPTORS "/1", O_WRONLY | O_CLOEXEC);
    return ret[1] >= 0;
}

bool cg_output_open(struct cg_guest *guest) {
    struct cg_user user;

    if (cg_user_find(guest->image.user, &user) && user.uid != 0 && open_named_pipe(guest->output))
        return true;
    return (pipe2(guest->output, O_CLOEXEC) == 0 && fcntl(guest->output[0], F_SETFL, O_NONBLOCK) == 0) ||
           cg_fail("create a pipe for the command's output");
}

void cg_output_publish(const struct cg_guest *guest) {
    console = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0);
    dup2(guest->output[1], STDOUT_FILENO);
    dup2(guest->output[1], STDERR_FILENO);
}

void cg_output_use_console(void) {
    dup2(console, STDOUT_FILENO);
    dup2(console, STDERR_FILENO);
    cg_close(&console);
}
