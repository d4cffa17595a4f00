/* A static program that reports on a guest from inside, for images that have no other tools.
 *   witness self [WORD...]    prints its user, directory, arguments and variables
 *   witness serve [WORD...]   the same; then tells each client of port 8080 the boot id and how many it has served
 *   witness daemon            serves in the background
 *   witness tun               creates a TUN interface, and says whether that loaded the module
 *   witness pid               prints its process id, and waits
 *   witness files             lists the root file system for test/cluster/plain_images.py */
#include <err.h>
#include <fcntl.h>
#include <fts.h>
#include <limits.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>
#include <zlib.h>

static char buffer[XATTR_SIZE_MAX];

static long must(long result, const char *what) {
    if (result < 0)
        err(1, "%s", what);
    return result;
}

static void print_self(char **words) {
    printf("user %d:%d\ndirectory %s\n", getuid(), getgid(), getcwd(buffer, sizeof buffer) ? buffer : "?");
    for (; *words; words++)
        printf("word %s\n", *words);
    for (char **variable = environ; *variable; variable++)
        printf("env %s\n", *variable);
    fflush(stdout);
}

static void serve(char **words, bool in_background) {
    char boot_id[37] = "";
    must(read(must(open("/proc/sys/kernel/random/boot_id", O_RDONLY), "boot id"), boot_id, 36), "boot id");
    int listener = must(socket(AF_INET, SOCK_STREAM, 0), "socket");
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8080)};
    must(setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), "setsockopt");
    must(bind(listener, (struct sockaddr *)&address, sizeof address), "bind");
    must(listen(listener, 8), "listen");
    signal(SIGPIPE, SIG_IGN);
    print_self(words);
    if (in_background)
        must(daemon(0, 0), "daemon");
    for (long count = 1;; count++) {
        int client = must(accept(listener, NULL, NULL), "accept");
        dprintf(client, "%s %ld\n", boot_id, count);
        close(client);
    }
}

static unsigned long checksum(const char *path, const struct stat *status) {
    if (S_ISLNK(status->st_mode))
        return crc32(0, (Bytef *)buffer, must(readlink(path, buffer, sizeof buffer), path));
    if (!S_ISREG(status->st_mode))
        return 0;
    /* busybox has hundreds of hard links in a row. */
    static struct stat last;
    static unsigned long sum;
    if (status->st_dev == last.st_dev && status->st_ino == last.st_ino)
        return sum;
    last = *status;
    sum = 0;
    int fd = must(open(path, O_RDONLY), path);
    for (long count; (count = must(read(fd, buffer, sizeof buffer), path)) > 0;)
        sum = crc32(sum, (Bytef *)buffer, count);
    close(fd);
    return sum;
}

static void print_hex(const char *bytes, size_t count) {
    for (size_t i = 0; i < count; i++)
        printf("%02x", (unsigned char)bytes[i]);
}

static void print_file(const char *path, const struct stat *status) {
    print_hex(path, strlen(path));
    printf(" %u %u %u %lu %lu %ld%09ld %lu", status->st_mode, status->st_uid, status->st_gid,
           S_ISDIR(status->st_mode) ? 0 : status->st_nlink, status->st_rdev, status->st_mtim.tv_sec,
           status->st_mtim.tv_nsec, checksum(path, status));
    static char names[XATTR_LIST_MAX];
    ssize_t length = llistxattr(path, names, sizeof names); /* fails on a file system that has none */
    for (ssize_t at = 0; at < length; at += (ssize_t)strlen(names + at) + 1) {
        printf(" %s=", names + at);
        print_hex(buffer, must(lgetxattr(path, names + at, buffer, sizeof buffer), path));
    }
    putchar('\n');
}

static void print_files(void) {
    FTS *walk = fts_open((char *[]){"/", NULL}, FTS_PHYSICAL | FTS_XDEV | FTS_NOCHDIR, NULL);
    if (!walk)
        err(1, "/");
    for (FTSENT *file; (file = fts_read(walk));) {
        if (file->fts_info == FTS_DNR || file->fts_info == FTS_NS || file->fts_info == FTS_ERR)
            errx(1, "%s: %s", file->fts_path, strerror(file->fts_errno));
        if (file->fts_info != FTS_DP)
            print_file(file->fts_path, file->fts_statp);
    }
    fts_close(walk);
}

static void create_tun(void) {
    bool was_loaded = access("/sys/module/tun", F_OK) == 0;
    struct ifreq request = {.ifr_flags = IFF_TUN};
    must(ioctl(must(open("/dev/net/tun", O_RDWR), "/dev/net/tun"), TUNSETIFF, &request), "TUNSETIFF");
    printf("%s, module %s\n", request.ifr_name, was_loaded ? "already loaded" : "loaded on demand");
}

static void print_pid(void) {
    dprintf(STDOUT_FILENO, "pid %d\n", getpid());
    pause();
}

int main(int argc, char **argv) {
    const char *verb = argc > 1 ? argv[1] : "";
    if (strcmp(verb, "self") == 0)
        print_self(argv + 2);
    else if (strcmp(verb, "serve") == 0 || strcmp(verb, "daemon") == 0)
        serve(argv + 2, strcmp(verb, "daemon") == 0);
    else if (strcmp(verb, "files") == 0)
        print_files();
    else if (strcmp(verb, "tun") == 0)
        create_tun();
    else if (strcmp(verb, "pid") == 0)
        print_pid();
    else
        errx(2, "usage: witness self|serve|daemon|tun|pid|files");
    return 0;
}
