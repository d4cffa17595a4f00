#include "host/process.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "host/files.h"
#include "host/util.h"

#define EXIT_MS 120000
#define BOOT_ID_LENGTH 36

int64_t start_ticks(int64_t pid) {
    char path[64];
    snprintf(path, sizeof path, "/proc/%lld/stat", (long long)pid);
    struct cc_buf stat cc_cleanup(cc_buf_done);
    cc_buf_init(&stat, 4096);
    struct cc_err err;
    if (cc_file_read(path, &stat, &err)) {
        if (access(path, F_OK) == 0) /* unknown is not dead */
            die("%s", err.msg);
        return 0;
    }
    char *at = strrchr(stat.data, ')');
    if (!at || at[2] == 'Z' || at[2] == 'X')
        return 0;
    char *rest = at + 2, *word = NULL;
    for (int field = 3; field <= 22; field++)
        word = strsep(&rest, " ");
    int64_t ticks = 0;
    return word && cc_parse_int64(word, 1, INT64_MAX, &ticks) ? ticks : 0;
}

const char *host_boot_id(void) {
    static char id[BOOT_ID_LENGTH + 1];
    if (*id)
        return id;
    int fd cc_cleanup(cc_fd_close_p) = open_file("/proc/sys/kernel/random", "boot_id", O_RDONLY);
    if (read(fd, id, BOOT_ID_LENGTH) != BOOT_ID_LENGTH)
        die("read the host's boot id: %m");
    return id;
}

json_t *process_identity(pid_t pid) {
    return json_pack("{s:I,s:s}", "start_ticks", (json_int_t)start_ticks(pid), "boot_id", host_boot_id());
}

bool process_is_alive(pid_t pid, const json_t *identity) {
    int64_t started = cc_json_int(identity, "start_ticks", 0);
    const char *boot_id = cc_json_text(identity, "boot_id");
    return started && (!boot_id || cc_text_equal(boot_id, host_boot_id())) && start_ticks(pid) == started;
}

/* Returns a descriptor of the process, or -1 if it has ended. */
static int send_signal(pid_t pid, const json_t *identity, int number) {
    /* Opened before the check, so that the signal cannot reach a later owner of the pid. */
    int handle = (int)syscall(SYS_pidfd_open, pid, 0);
    if (!process_is_alive(pid, identity)) {
        cc_fd_close(handle);
        return -1;
    }
    if (syscall(SYS_pidfd_send_signal, handle, number, NULL, 0) && errno != ESRCH)
        die("%s process %d: %m", number == SIGKILL ? "kill" : "signal", pid);
    return handle;
}

void process_signal(pid_t pid, const json_t *identity, int number) {
    cc_fd_close(send_signal(pid, identity, number));
}

void process_kill(pid_t pid, const json_t *identity) {
    int handle cc_cleanup(cc_fd_close_p) = send_signal(pid, identity, SIGKILL);
    if (handle >= 0 && poll(&(struct pollfd){.fd = handle, .events = POLLIN}, 1, EXIT_MS) != 1)
        die("kill process %d: still running after %d s", pid, EXIT_MS / 1000);
}

static void close_directory(DIR **directory) {
    if (*directory)
        closedir(*directory);
}

/* Only the descriptors of deleted files are followed, since any other file may be on a file server that hangs. */
static bool holds_unlinked(const char *pid, const struct stat *file) {
    char path[PATH_BYTES];
    path_of(path, "/proc/%s/fd", pid);
    DIR *descriptors cc_cleanup(close_directory) = opendir(path);
    for (const struct dirent *entry; descriptors && (entry = readdir(descriptors));) {
        char target[PATH_BYTES] = "";
        struct stat status;
        if (readlinkat(dirfd(descriptors), entry->d_name, target, sizeof target - 1) > 0 &&
            cc_text_ends_with(target, " (deleted)") && fstatat(dirfd(descriptors), entry->d_name, &status, 0) == 0 &&
            status.st_dev == file->st_dev && status.st_ino == file->st_ino)
            return true;
    }
    return false;
}

bool process_holds_unlinked(int file, pid_t except) {
    DIR *processes cc_cleanup(close_directory) = opendir("/proc");
    struct stat status;
    if (!processes || fstat(file, &status))
        return true;
    for (const struct dirent *entry; (entry = readdir(processes));) {
        int64_t pid = 0;
        if (cc_parse_int64(entry->d_name, 1, INT32_MAX, &pid) && pid != except &&
            holds_unlinked(entry->d_name, &status))
            return true;
    }
    return false;
}
