/* Eight empty files at the top of the writable disk hold the inodes that the overlay needs for its next mount. */
#include "setup/etc.h"

#include <arpa/inet.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "system/io.h"

#define FILE_BYTES_MAX ((size_t)16 << 20)
#define LAST_RESOLVERS "resolvers"
#define HOSTS_MARK "\t# set by cocoon-guest\n"
#define LOCAL_HOSTS "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n"

static char *stored_name(const char *name) {
    return cg_format("etc-%s", name);
}

static bool is_empty(const struct cg_guest *guest, const char *name) {
    char *stored CG_AUTO_FREE = stored_name(name);
    struct stat status;

    return fstatat(guest->disk, stored, &status, 0) < 0 || status.st_size == 0;
}

static char *get(const struct cg_guest *guest, const char *name) {
    char *stored CG_AUTO_FREE = stored_name(name);
    char *text = cg_read_file(guest->disk, stored, FILE_BYTES_MAX, NULL);

    if (!text)
        cg_fail("read /etc/%s", name);
    return text;
}

/* The file is never empty in between, since programs read it at any time. A full disk matters only if the file needs
 * another block, and then leaves it unchanged. Like the machine's record, it is written back without a wait. */
static bool store(const struct cg_guest *guest, const char *name, const void *data, size_t bytes) {
    char *stored CG_AUTO_FREE = stored_name(name);
    int fd CG_AUTO_CLOSE = openat(guest->disk, stored, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    struct stat status;

    return fd >= 0 && fstat(fd, &status) == 0 &&
           ((off_t)bytes <= status.st_blocks * S_BLKSIZE || fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, (off_t)bytes) == 0) &&
           cg_write_all(fd, data, bytes) && ftruncate(fd, (off_t)bytes) == 0 &&
           sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE) == 0;
}

static bool put(const struct cg_guest *guest, const char *name, const char *text) {
    return store(guest, name, text, strlen(text)) || cg_fail("write /etc/%s", name);
}

/* A symbolic link is covered and not followed: its target is the image's, or does not exist. */
static bool mount_file(const struct cg_guest *guest, const char *name) {
    char *path CG_AUTO_FREE = cg_format("/etc/%s", name);
    char *stored CG_AUTO_FREE = stored_name(name);
    struct stat status;

    if ((mknodat(guest->disk, stored, S_IFREG | 0644, 0) < 0 && errno != EEXIST) ||
        (lstat(path, &status) < 0 && !cg_make_path(path, S_IFREG)))
        return false;
    int file CG_AUTO_CLOSE = open_tree(guest->disk, stored, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);

    return file >= 0 && move_mount(file, "", AT_FDCWD, path, MOVE_MOUNT_F_EMPTY_PATH) == 0;
}

void cg_etc_mount(const struct cg_guest *guest) {
    static const char *const names[] = {"hostname", "hosts", "machine-id", "resolv.conf"};
    static const in_addr_t no_servers[CG_RESOLVERS_MAX];

    for (size_t i = 0; i < CG_LENGTH(names); i++) {
        if (!mount_file(guest, names[i]))
            cg_fail("mount /etc/%s", names[i]);
    }
    if (is_empty(guest, "hosts"))
        put(guest, "hosts", LOCAL_HOSTS);
    if (is_empty(guest, "resolv.conf"))
        store(guest, LAST_RESOLVERS, no_servers, sizeof no_servers);
}

bool cg_etc_set_identity(const struct cg_guest *guest, const struct cg_machine *machine, bool is_new) {
    char *name CG_AUTO_FREE = cg_format("%.*s\n", HOST_NAME_MAX, machine->name);
    char *id CG_AUTO_FREE = cg_format("%s\n", machine->id);

    return (sethostname(name, strlen(name) - 1) == 0 || cg_fail("set the host name")) &&
           (!(is_new || is_empty(guest, "hostname")) || put(guest, "hostname", name)) &&
           (!(is_new || is_empty(guest, "machine-id")) || put(guest, "machine-id", id));
}

bool cg_etc_set_hosts(const struct cg_guest *guest, const struct cg_machine *machine) {
    char *old CG_AUTO_FREE = get(guest, "hosts");
    struct in_addr ip = {cg_link_ip(machine->nics.items[0].name)};

    if (!old)
        return false;
    const char *mark = strstr(old, HOSTS_MARK), *start = mark ? mark : old + strlen(old);

    while (start > old && start[-1] != '\n')
        start--;
    char *text CG_AUTO_FREE =
        cg_format("%.*s%s\t%.*s" HOSTS_MARK "%s", (int)(start - old), old, ip.s_addr ? inet_ntoa(ip) : "127.0.1.1",
                  HOST_NAME_MAX, machine->name, mark ? mark + strlen(HOSTS_MARK) : start);

    return cg_equal(text, old) || put(guest, "hosts", text);
}

static bool names_server(const char *line, const in_addr_t servers[CG_RESOLVERS_MAX]) {
    const char *address = cg_after(line, "nameserver ");

    for (size_t i = 0; address && i < CG_RESOLVERS_MAX; i++) {
        if (servers[i] && cg_equal(address, inet_ntoa((struct in_addr){servers[i]})))
            return true;
    }
    return false;
}

static void print_servers(FILE *file, const in_addr_t servers[CG_RESOLVERS_MAX]) {
    for (size_t i = 0; i < CG_RESOLVERS_MAX; i++) {
        if (servers[i])
            fprintf(file, "nameserver %s\n", inet_ntoa((struct in_addr){servers[i]}));
    }
}

/* The new servers take the place of the last ones. If the user has removed those, none are added. */
static void print_resolv_conf(FILE *file, char *old, const in_addr_t last[CG_RESOLVERS_MAX],
                              const in_addr_t servers[CG_RESOLVERS_MAX]) {
    bool has_printed = false;

    while (old && *old) {
        const char *line = cg_field(&old, "\n");

        if (!names_server(line, last)) {
            fprintf(file, "%s\n", line);
        } else if (!has_printed) {
            print_servers(file, servers);
            has_printed = true;
        }
    }
    if (!last[0])
        print_servers(file, servers);
}

bool cg_etc_set_resolvers(const struct cg_guest *guest, const in_addr_t servers[CG_RESOLVERS_MAX]) {
    char *record CG_AUTO_FREE = stored_name(LAST_RESOLVERS);
    in_addr_t last[CG_RESOLVERS_MAX];

    cg_read_record(guest->disk, record, last, sizeof last);
    if (!servers[0] || memcmp(last, servers, sizeof last) == 0)
        return true;
    char *old CG_AUTO_FREE = get(guest, "resolv.conf");
    char *text CG_AUTO_FREE = NULL;
    size_t bytes;
    FILE *file = old ? open_memstream(&text, &bytes) : NULL;

    if (!file)
        return false;
    print_resolv_conf(file, old, last, servers);
    return fclose(file) == 0 && put(guest, "resolv.conf", text) &&
           (store(guest, LAST_RESOLVERS, servers, sizeof last) || cg_fail("record the name servers"));
}
