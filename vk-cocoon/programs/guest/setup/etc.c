#include "setup/etc.h"

#include <arpa/inet.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "system/io.h"

#define HOSTS_BYTES_MAX ((size_t)16 << 20)
#define HOSTS_MARK "\t# set by cocoon-guest\n"
#define LOCAL_HOSTS "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n"

/* A symbolic link is covered and not followed: its target is the image's, or does not exist. */
static bool mount_file(const struct cg_guest *guest, const char *name) {
    char *path CG_AUTO_FREE = cg_format("/etc/%s", name);
    struct stat status;

    if (mknodat(guest->state, name, S_IFREG | 0644, 0) < 0 ||
        (lstat(path, &status) < 0 && !cg_make_path(path, S_IFREG)))
        return false;
    int file CG_AUTO_CLOSE = open_tree(guest->state, name, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);

    return file >= 0 && move_mount(file, "", AT_FDCWD, path, MOVE_MOUNT_F_EMPTY_PATH) == 0;
}

/* The file is never empty in between, since programs read it at any time. */
static bool put(const struct cg_guest *guest, const char *name, const char *text) {
    int fd CG_AUTO_CLOSE = openat(guest->state, name, O_WRONLY | O_CLOEXEC);

    return (fd >= 0 && cg_write_all(fd, text, strlen(text)) && ftruncate(fd, (off_t)strlen(text)) == 0) ||
           cg_fail("write /etc/%s", name);
}

void cg_etc_mount(const struct cg_guest *guest) {
    static const char *const names[] = {"hostname", "hosts", "machine-id", "resolv.conf"};

    for (size_t i = 0; i < CG_LENGTH(names); i++) {
        if (!mount_file(guest, names[i]))
            cg_fail("mount /etc/%s", names[i]);
    }
    put(guest, "hosts", LOCAL_HOSTS);
}

bool cg_etc_set_identity(const struct cg_guest *guest, const struct cg_machine *machine) {
    char *name CG_AUTO_FREE = cg_format("%.*s\n", HOST_NAME_MAX, machine->name);
    char *id CG_AUTO_FREE = cg_format("%s\n", machine->id);

    return (sethostname(name, strlen(name) - 1) == 0 || cg_fail("set the host name")) && put(guest, "hostname", name) &&
           put(guest, "machine-id", id);
}

bool cg_etc_set_hosts(const struct cg_guest *guest, const struct cg_machine *machine) {
    char *old CG_AUTO_FREE = cg_read_file(guest->state, "hosts", HOSTS_BYTES_MAX, NULL);
    struct in_addr ip = {cg_link_ip(machine->nics.items[0].name)};

    if (!old)
        return cg_fail("read /etc/hosts");
    const char *mark = strstr(old, HOSTS_MARK), *start = mark ? mark : old + strlen(old);

    while (start > old && start[-1] != '\n')
        start--;
    char *text CG_AUTO_FREE =
        cg_format("%.*s%s\t%.*s" HOSTS_MARK "%s", (int)(start - old), old, ip.s_addr ? inet_ntoa(ip) : "127.0.1.1",
                  HOST_NAME_MAX, machine->name, mark ? mark + strlen(HOSTS_MARK) : start);

    return cg_equal(text, old) || put(guest, "hosts", text);
}

bool cg_etc_set_resolvers(const struct cg_guest *guest, const in_addr_t servers[CG_RESOLVERS_MAX]) {
    char text[CG_RESOLVERS_MAX * sizeof "nameserver 255.255.255.255\n"] = "";
    in_addr_t last[CG_RESOLVERS_MAX];

    cg_read_record(guest->state, "resolvers", last, sizeof last);
    if (memcmp(last, servers, sizeof last) == 0)
        return true;
    for (size_t i = 0; i < CG_RESOLVERS_MAX; i++) {
        if (servers[i])
            snprintf(text + strlen(text), sizeof text - strlen(text), "nameserver %s\n",
                     inet_ntoa((struct in_addr){servers[i]}));
    }
    return put(guest, "resolv.conf", text) && cg_replace_file(guest->state, "resolvers", servers, sizeof last);
}
