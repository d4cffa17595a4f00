#include "init/devices.h"

#include <errno.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/utsname.h>

#include "modules/index.h"
#include "modules/modprobe.h"
#include "system/io.h"

/* A mount and not a link, so that a container which is given /lib/modules finds them too. */
static void offer_modules(void) {
    struct utsname kernel;

    uname(&kernel);
    char *path CG_AUTO_FREE = cg_format("/lib/modules/%s", kernel.release);

    if (!cg_write_text(AT_FDCWD, "/proc/sys/kernel/modprobe", CG_MODPROBE_PATH))
        cg_fail("set the kernel's module loader");
    if (!cg_make_path(path, S_IFDIR) || mount(CG_MODULES_PATH, path, NULL, MS_BIND, NULL) < 0)
        cg_fail("mount %s", path);
}

/* A line is "MODULE PATH cMAJOR:MINOR". */
static void create_node(char *line) {
    const char *module = cg_field(&line, " "), *name = cg_field(&line, " ");
    const char *major_text = cg_after(cg_field(&line, ":"), "c");
    uint64_t major, minor;

    if (module[0] == '#' || !major_text || !cg_parse_number(major_text, UINT32_MAX, &major) ||
        !cg_parse_number(cg_field(&line, " "), UINT32_MAX, &minor))
        return;
    char *path CG_AUTO_FREE = cg_format("/dev/%s", name);
    char *parent CG_AUTO_FREE = cg_format("%.*s", (int)(strrchr(path, '/') - path), path);

    if (!cg_make_path(parent, S_IFDIR) ||
        (mknod(path, S_IFCHR | 0600, makedev((unsigned)major, (unsigned)minor)) < 0 && errno != EEXIST))
        cg_fail("create %s", path);
}

/* Opening such a node loads its module. */
static void create_nodes(void) {
    char *list CG_AUTO_FREE =
        cg_read_file(AT_FDCWD, CG_MODULES_PATH "/modules.devname", CG_MODULE_INDEX_BYTES_MAX, NULL);

    for (char *rest = list; rest;)
        create_node(cg_field(&rest, "\n"));
}

static void link_streams(void) {
    static const char *const links[][2] = {{"/dev/fd", "/proc/self/fd"},
                                           {"/dev/stdin", "/proc/self/fd/0"},
                                           {"/dev/stdout", "/proc/self/fd/1"},
                                           {"/dev/stderr", "/proc/self/fd/2"}};

    for (size_t i = 0; i < CG_LENGTH(links); i++) {
        if (symlink(links[i][1], links[i][0]) < 0)
            cg_fail("create %s", links[i][0]);
    }
}

void cg_devices_prepare(void) {
    static const char *const for_all_users[] = {"/dev/fuse", "/dev/net/tun"};

    offer_modules();
    create_nodes();
    link_streams();
    for (size_t i = 0; i < CG_LENGTH(for_all_users); i++) {
        if (chmod(for_all_users[i], 0666) < 0)
            cg_fail("set the mode of %s", for_all_users[i]);
    }
}
