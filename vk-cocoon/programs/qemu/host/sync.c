#include "host/sync.h"

#include <fcntl.h>
#include <unistd.h>

#include "host/util.h"

void sync_path(const char *path) {
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fsync(fd))
        die("sync %s: %m", path);
    close(fd);
}
