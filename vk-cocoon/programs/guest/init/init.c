#include "init/init.h"

#include <linux/magic.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/reboot.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "init/container.h"
#include "init/mounts.h"
#include "init/output.h"
#include "init/power.h"
#include "init/root.h"
#include "init/services.h"
#include "setup/etc.h"
#include "setup/nics.h"
#include "system/io.h"

/* The kernel's PROC_PID_INIT_INO. Process 1 of a container is in another namespace. */
#define FIRST_PID_NAMESPACE 0xEFFFFFFCU
#define BOOT_ID_BYTES_MAX 64

/* Mounts /proc, but only in what already looks like our initramfs. */
static bool is_first_process(void) {
    struct statfs root;
    struct stat namespace;

    return getpid() == 1 && statfs("/", &root) == 0 && (root.f_type == TMPFS_MAGIC || root.f_type == RAMFS_MAGIC) &&
           access("/modules", F_OK) == 0 && mkdir("/proc", 0755) == 0 && mount("proc", "/proc", "proc", 0, NULL) == 0 &&
           stat("/proc/self/ns/pid", &namespace) == 0 && namespace.st_ino == FIRST_PID_NAMESPACE;
}

/* Without a console the kernel leaves the standard streams closed, and other files would take their numbers. */
static bool mount_devices(void) {
    if (mount("devtmpfs", "/dev", "devtmpfs", 0, NULL) < 0)
        return cg_fail("mount /dev");
    for (int fd = 0; fd < 3; fd++) {
        if (fcntl(fd, F_GETFD) < 0 && open(fd == STDERR_FILENO ? "/dev/kmsg" : "/dev/null", O_RDWR) != fd)
            return false;
    }
    return true;
}

static void follow_command_line(const struct cg_command_line *line, struct cg_machine *machine) {
    struct cg_links links = cg_links_list();

    if (!cg_equal(machine->name, line->hostname)) {
        *machine = (struct cg_machine){0};
        cg_copy(machine->name, sizeof machine->name, line->hostname);
        cg_machine_set_id(machine, "");
    }
    machine->command_line_hash = line->hash;
    machine->nics = (struct cg_nics){0};
    for (size_t i = 0; i < links.count && i < CG_NICS_MAX; i++)
        machine->nics.items[machine->nics.count++] =
            (struct cg_nic){.mac = links.items[i].mac, .address = line->addresses[i]};
}

/* A clone that reboots itself may get its source's command line again. Then the record is the newer of the two. */
static void set_up_machine(const struct cg_guest *guest, const struct cg_command_line *line) {
    struct cg_machine machine = cg_machine_recall(guest);
    const struct cg_machine recalled = machine;

    if (machine.command_line_hash != line->hash)
        follow_command_line(line, &machine);
    if (!cg_link_set_up("lo", true))
        cg_fail("bring lo up");
    cg_nics_apply(&(struct cg_nics){0}, &machine.nics, false);
    cg_etc_set_identity(guest, &machine, !cg_equal(recalled.id, machine.id));
    cg_etc_set_hosts(guest, &machine);
    cg_etc_set_resolvers(guest, line->resolvers);
    cg_machine_save(guest, &machine);
}

/* Linux draws the id when it is first read. Unread, it would differ in each copy of one snapshot, as after a reboot. */
static void draw_boot_id(void) {
    free(cg_read_file(AT_FDCWD, "/proc/sys/kernel/random/boot_id", BOOT_ID_BYTES_MAX, NULL));
}

void cg_init(cg_verb *built_in) {
    if (!is_first_process())
        return;
    char *text CG_AUTO_FREE = cg_read_file(AT_FDCWD, "/proc/cmdline", CG_COMMAND_LINE_BYTES_MAX, NULL);
    struct cg_command_line line;
    struct cg_guest guest;

    if (!text || !cg_command_line_parse(text, &line))
        return;
    prctl(PR_SET_NAME, "cocoon-guest");
    umask(022);
    guest.initramfs = open("/", O_PATH | O_CLOEXEC);
    if (!mount_devices() || (guest.disk = cg_root_enter(&line)) < 0 || !cg_container_prepare(&guest) ||
        !cg_mounts_attach(&guest, &line) || !cg_output_open(&guest))
        cg_shut_down(NULL, RB_POWER_OFF);
    /* Container engines and FUSE volumes expect mounts to propagate, as they do under systemd. */
    if (mount(NULL, "/", NULL, MS_REC | MS_SHARED, NULL) < 0)
        cg_fail("share the mounts");
    set_up_machine(&guest, &line);
    draw_boot_id();
    cg_services_run(&guest, built_in);
}
