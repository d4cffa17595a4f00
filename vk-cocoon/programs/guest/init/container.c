#include "init/container.h"

#include <errno.h>
#include <sys/eventfd.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "init/devices.h"
#include "init/volumes.h"
#include "process/cgroup.h"
#include "setup/etc.h"
#include "system/io.h"

#define RESTRICTED (MS_NOSUID | MS_NODEV | MS_NOEXEC)
#define STATE_PATH "/dev/.cocoon"
#define OPEN_FILES 65536
#define OPEN_FILES_MAX 1048576

static bool mount_at(const char *path, const char *type, unsigned long flags, const char *options) {
    return (cg_make_path(path, S_IFDIR) && mount(type, path, type, flags, options) == 0) || cg_fail("mount %s", path);
}

/* favordynmods saves each command an RCU grace period when it enters its cgroup. */
static bool mount_kernel_file_systems(void) {
    return mount_at("/proc", "proc", RESTRICTED, NULL) && mount_at("/sys", "sysfs", RESTRICTED, NULL) &&
           mount_at(CG_CGROUPS_PATH, "cgroup2", RESTRICTED, "favordynmods") &&
           mount_at("/dev", "devtmpfs", MS_NOSUID, NULL) &&
           mount_at("/dev/pts", "devpts", MS_NOSUID | MS_NOEXEC, "gid=5,mode=620,ptmxmode=666") &&
           mount_at("/dev/shm", "tmpfs", MS_NOSUID | MS_NODEV, "mode=1777") &&
           mount_at("/dev/mqueue", "mqueue", RESTRICTED, NULL);
}

static void set_limits(void) {
    static const char *const settings[][2] = {
        /* Our forks inherit it, and commands reset it. */
        {"/proc/self/oom_score_adj", "-1000"},
        /* A command must reach its own limit before process ids run out. */
        {"/proc/sys/kernel/pid_max", "4194304"},
        /* Neighbours may remember another MAC for a reused address. */
        {"/proc/sys/net/ipv4/conf/all/arp_notify", "1"},
        /* As under Docker and containerd, any USER may listen on port 80, and ping. */
        {"/proc/sys/net/ipv4/ip_unprivileged_port_start", "0"},
        {"/proc/sys/net/ipv4/ping_group_range", "0 2147483647"},
        /* The kernel's defaults are too low for file watchers, databases and many containers. */
        {"/proc/sys/fs/inotify/max_user_watches", "1048576"},
        {"/proc/sys/fs/inotify/max_user_instances", "8192"},
        {"/proc/sys/fs/file-max", "9223372036854775807"},
        {"/proc/sys/fs/aio-max-nr", "1048576"},
        {"/proc/sys/vm/max_map_count", "1048576"},
    };

    for (size_t i = 0; i < CG_LENGTH(settings); i++) {
        if (!cg_write_text(AT_FDCWD, settings[i][0], settings[i][1]))
            cg_fail("set %s", settings[i][0]);
    }
    setrlimit(RLIMIT_NOFILE, &(struct rlimit){OPEN_FILES, OPEN_FILES_MAX});
    setrlimit(RLIMIT_NPROC, &(struct rlimit){RLIM_INFINITY, RLIM_INFINITY});
}

static int open_memory(const char *path) {
    return mount_at(path, "tmpfs", RESTRICTED, "mode=700") ? open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
}

static bool load_image(struct cg_image *ret) {
    size_t bytes = 0;
    char *data CG_AUTO_FREE = cg_read_file(AT_FDCWD, CG_IMAGE_PATH, CG_IMAGE_BYTES_MAX, &bytes);

    if (!data && errno != ENOENT)
        return cg_fail("read " CG_IMAGE_PATH);
    *ret = cg_image_parse(data, bytes);
    return true;
}

bool cg_container_prepare(struct cg_guest *guest) {
    if (!mount_kernel_file_systems() || !load_image(&guest->image) || (guest->state = open_memory(STATE_PATH)) < 0)
        return false;
    /* First, since a volume would hide the mounts below it. */
    cg_volumes_mount(guest);
    cg_etc_mount(guest);
    umount2(STATE_PATH, MNT_DETACH);
    rmdir(STATE_PATH);
    cg_devices_prepare();
    set_limits();
    /* The rest of /run is the image's. */
    guest->variables = open_memory("/run/cocoon");
    guest->null = open("/dev/null", O_RDWR | O_CLOEXEC);
    guest->random = open("/dev/urandom", O_WRONLY | O_CLOEXEC);
    guest->wake_supervisor = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    guest->wake_dhcp = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    guest->cgroups = cg_cgroups_create(CG_CGROUPS_PATH);
    return guest->cgroups >= 0 || cg_fail("create the commands' cgroup");
}
