#include "machine/launch.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "cli/backend.h"
#include "cli/vm.h"
#include "cli/vm_record.h"
#include "disks/mount_table.h"
#include "host/files.h"
#include "host/monitor.h"
#include "host/sockets.h"
#include "host/util.h"
#include "machine/cgroup.h"
#include "machine/child.h"
#include "machine/disk.h"
#include "machine/drive.h"
#include "machine/layer.h"
#include "machine/mounts.h"
#include "machine/network.h"
#include "machine/pause.h"
#include "machine/platform.h"
#include "machine/program.h"
#include "machine/ram.h"
#include "machine/relay.h"
#include "machine/remap.h"
#include "machine/sharing.h"
#include "meta/qemu_layout.h"
#include "serial/serial.h"
#include "store/store.h"

/* QEMU's descriptors. */
#define MEMORY_FD CC_QEMU_MEMORY_FD
#define DISK_FD 4
#define LAYER_FD 5
#define KERNEL_FD 6
#define INITRAMFS_FD 7
#define MONITOR_FD 8
#define SERIAL_FD 9
#define PORT_FD 10
#define TAP_FD 11
#define BASE_FD 13
#define LIBRARY_FD 14
#define FIRST_MOUNT_FD 15
static_assert(FIRST_MOUNT_FD + MOUNT_DISKS_MAX <= CHILD_FILES_MAX);
static_assert(MEMORY_FD == DISK_FD - 1 && REMAP_LISTENER_FD == TAP_FD + 1, "other programs use these");

/* A bzImage has the size of its setup code, counted in sectors after the first, and its signature at these offsets. */
#define SETUP_SECTORS_OFFSET 0x1F1
#define SIGNATURE_OFFSET 0x202
#define SECTOR_BYTES 512
#define KERNEL_START_BYTES 65536

#define WORDS_MAX (96 + 4 * MOUNT_DISKS_MAX)
#define HUGE_PAGE_BYTES (2 << 20)
/* QEMU 7.2's emulation of CMPXCHG16B can leave arbitrary bits in EFLAGS, and an interrupt right after it is then a
 * double fault. The kernel's allocator uses it all the time, unless cx16 is cleared. Programs keep it: x86-64-v2
 * requires it. */
#define EMULATION_PARAMETERS "clearcpuid=cx16 mitigations=off noreplace-smp"
#define CPU_REMEDY "; if QEMU refuses the CPU, set COCOON_QEMU_CPU_MODEL (the chart's node.cpuModel) to a named model"

struct command {
    struct cc_arena arena;
    const char *words[WORDS_MAX];
    size_t count;
};

CC_PRINTF(3, 4) static void add(struct command *command, const char *option, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    char *value cc_cleanup(cc_free_p) = cc_xvasprintf(format, arguments);
    va_end(arguments);
    command->words[command->count++] = option;
    command->words[command->count++] = cc_arena_strdup(&command->arena, value);
}

static void add_machine(struct command *command, const json_t *vm, const struct hardware *hardware) {
    const json_t *config = cc_json_member(vm, "config");
    long long memory = cc_json_int(config, "memory", 0);
    char *cpu cc_cleanup(cc_free_p) = platform_cpu(platform_uses_kvm(vm), hardware);
    add(command, "-name", "guest=%s", vm_name(vm));
    add(command, "-sandbox", "on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny");
    add(command, "-display", "none");
    add(command, "-machine", "%s,memory-backend=ram,smm=off,vmport=off,i8042=off,sata=off,smbus=off",
        hardware->machine);
    add(command, "-cpu", "%s", cpu);
    add(command, "-smp", "%lld%s", (long long)cc_json_int(config, "cpu", 0), hardware_topology(hardware));
    add(command, "-m", "%lldB", memory);
    add(command, "-object", "memory-backend-file,id=ram,share=on,size=%lld%s,mem-path=" JAIL_PATH(MEMORY_FD), memory,
        memory % HUGE_PAGE_BYTES == 0 ? ",align=2M" : "");
    /* A guest that had suspended itself could not be saved. */
    add(command, "-global", "ICH9-LPC.disable_s3=1");
    add(command, "-global", "ICH9-LPC.disable_s4=1");
    add(command, "-chardev", "socket,id=monitor,fd=%d,server=on,wait=off", MONITOR_FD);
    add(command, "-mon", "chardev=monitor,mode=control");
}

/* QEMU puts each descriptor into the fd set with the same number. It opens no file by its path, so the base can stay
 * owned by root. An I/O error stops the guest and keeps the request, which QEMU repeats when the guest continues. That
 * includes reads, since reading an overlay may have to write a table first. */
static void add_disk(struct command *command, struct disk disk) {
    json_t *node cc_cleanup(cc_json_decref_p) = drive_node(disk, DISK_FD, BASE_FD);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(node);
    add(command, "-add-fd", "fd=%d,set=%d", DISK_FD, DISK_FD);
    if (disk.base >= 0)
        add(command, "-add-fd", "fd=%d,set=%d", BASE_FD, BASE_FD);
    add(command, "-blockdev", "%s", text);
    add(command, "-device",
        "virtio-blk-pci,id=" DRIVE_DEVICE ",drive=%s,num-queues=1,serial=cocoon-cow,werror=stop,rerror=stop",
        cc_json_text(node, "node-name"));
}

/* Snapshots depend on these devices and their order: see DEVICES_VERSION. */
static void add_devices(struct command *command, struct disk disk, const json_t *nic, const struct hardware *hardware) {
    add(command, "-chardev", "socket,id=serial,fd=%d,server=on,wait=off", SERIAL_FD);
    add(command, "-serial", "chardev:serial");
    add(command, "-chardev", "socket,id=" PORT_DEVICE ",fd=%d,server=on,wait=off", PORT_FD);
    add(command, "-device", "virtio-serial-pci,max_ports=2");
    add(command, "-device", "virtserialport,chardev=" PORT_DEVICE ",nr=1");
    add(command, "-drive", "if=none,id=layer,format=raw,readonly=on,file.locking=off,file=" JAIL_PATH(LAYER_FD));
    add(command, "-device", "virtio-blk-pci,drive=layer,num-queues=1,serial=cocoon-layer0");
    add_disk(command, disk);
    add(command, "-device", "virtio-rng-pci");
    /* Memory that the guest frees returns to the host, and is a hole in the next snapshot. */
    add(command, "-device", "virtio-balloon-pci,free-page-reporting=on");
    if (!nic)
        return;
    add(command, "-netdev", "tap,id=net,fd=%d", TAP_FD);
    add(command, "-device", "virtio-net-pci,netdev=net,romfile=,guest_announce=off,mac=%s%s", cc_json_text(nic, "mac"),
        hardware_nic_options(hardware));
}

/* They follow all other devices, which so keep their addresses. The first disk is the table. */
static void add_mounts(struct command *command, size_t disks) {
    for (size_t i = 0; i < disks; i++) {
        add(command, "-drive", "if=none,id=mount%zu,format=raw,readonly=on,file.locking=off,file=/proc/self/fd/%zu", i,
            FIRST_MOUNT_FD + i);
        add(command, "-device", "virtio-blk-pci,drive=mount%zu,num-queues=1,serial=%s", i,
            i == 0 ? CG_MOUNT_TABLE_SERIAL : cc_arena_printf(&command->arena, CG_MOUNT_SERIAL "%zu", i - 1));
    }
}

/* The VM's id is for a guest that boots the disk of another VM with its name and address. With an equal command line,
 * it would restore the MAC that the disk has recorded. */
static void add_kernel(struct command *command, const json_t *vm, const json_t *nic) {
    char *network cc_cleanup(cc_free_p) = nic ? network_parameter(nic, vm_name(vm)) : NULL;
    const json_t *mounts = cc_json_member(cc_json_member(vm, "config"), MOUNTS_FIELD);
    add(command, "-kernel", JAIL_PATH(KERNEL_FD));
    add(command, "-initrd", JAIL_PATH(INITRAMFS_FD));
    add(command, "-append",
        "console=ttyS0 loglevel=3 panic=-1 no_timer_check cryptomgr.notests %s boot=cocoon-overlay "
        "cocoon.layers=cocoon-layer0 cocoon.cow=cocoon-cow rw " CG_SERIAL_PARAMETER
        " net.ifnames=0 cocoon.vm=%s cocoon.hostname=%s %s%s",
        platform_uses_kvm(vm) ? "clocksource=kvm-clock" : EMULATION_PARAMETERS, cc_json_text(vm, "id"), vm_name(vm),
        cc_text_or(network, ""),
        mounts ? cc_arena_printf(&command->arena, " " CG_MOUNTS_PARAMETER "%zu", json_array_size(mounts)) : "");
}

/* QEMU never waits for a reader: what does not fit is dropped. */
static int create_messages(const char *directory) {
    char path[PATH_BYTES];
    path_of(path, "%s/" MESSAGES_FIFO, directory);
    int fd = mkfifo(path, 0600) && errno != EEXIST ? -1 : open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        die("launch: create %s: %m", path);
    return fd;
}

static json_t *launching;

static void kill_at_exit(void) {
    if (launching)
        guest_end(launching);
}

struct process_facts {
    int memory, library; /* -1: QEMU gets no library */
    struct hardware hardware;
};

static void record_process(void *ctx, pid_t pid) {
    const struct process_facts *facts = ctx;
    vm_set_process(launching, pid);
    ram_record(launching, facts->memory);
    platform_record(launching, &facts->hardware);
    vm_save(launching, cc_json_bool(launching, "first_booted") ? "stopped" : "creating");
    cgroup_enter(launching, pid);
}

/* QEMU keeps a copy of the kernel in its own memory. A guest that has booted never reads that copy, since a reset ends
 * QEMU. So the QEMU of such a guest gets only the start of the file, which is the part that it parses. */
static int open_kernel(const json_t *config, const struct hardware *hardware) {
    static uint8_t start[KERNEL_START_BYTES];
    int kernel = layer_open(config, LAYER_KERNEL);
    if (!hardware->has_booted || !read_all_at(kernel, start, sizeof start, 0) ||
        memcmp(start + SIGNATURE_OFFSET, "HdrS", 4) != 0 ||
        (start[SETUP_SECTORS_OFFSET] + 1) * SECTOR_BYTES >= KERNEL_START_BYTES)
        return kernel;
    int shortened = sealed_file("kernel", start, sizeof start);
    if (shortened < 0)
        return kernel;
    close(kernel);
    return shortened;
}

static void start_paused(const json_t *vm, const char *directory, bool resumes, struct process_facts *facts,
                         int messages) {
    const json_t *config = cc_json_member(vm, "config"),
                 *nic = json_array_get(cc_json_member(vm, "network_configs"), 0);
    struct command command = {.words = {QEMU_PROGRAM, "-nodefaults", "-no-user-config", "-no-reboot", "-S"},
                              .count = 5};
    struct disk disk = disk_open(directory, O_RDWR);
    add_machine(&command, vm, &facts->hardware);
    add(&command, "-accel", "%s", platform_accelerator(vm));
    add_devices(&command, disk, nic, &facts->hardware);
    add_kernel(&command, vm, nic);
    if (resumes)
        add(&command, "-incoming", "defer");
    struct child child = {
        .words = command.words,
        .files = {-1, -1, messages, [MEMORY_FD] = facts->memory, [DISK_FD] = disk.top,
                  [LAYER_FD] = layer_open(config, LAYER_DISK), [KERNEL_FD] = open_kernel(config, &facts->hardware),
                  [INITRAMFS_FD] = layer_open(config, LAYER_INITRAMFS),
                  [MONITOR_FD] = socket_listen(directory, MONITOR_SOCKET),
                  [SERIAL_FD] = socket_listen(directory, SERIAL_SOCKET),
                  [PORT_FD] = socket_listen(directory, PORT_SOCKET), [TAP_FD] = nic ? network_open(nic) : -1,
                  [REMAP_LISTENER_FD] = facts->library >= 0 ? socket_listen(directory, REMAP_SOCKET) : -1,
                  [BASE_FD] = disk.base, [LIBRARY_FD] = facts->library},
        .file_count = FIRST_MOUNT_FD,
        .preload = facts->library >= 0 ? JAIL_PATH(LIBRARY_FD) : NULL,
        .uses_kvm = platform_uses_kvm(vm),
        .record = record_process,
        .ctx = facts,
    };
    size_t mount_disks = mounts_open(config, child.files + FIRST_MOUNT_FD);
    child.file_count += (int)mount_disks;
    add_mounts(&command, mount_disks);
    child_start(&child);
    /* QEMU starts meanwhile, with its guest paused. */
    if (nic)
        network_connect(nic);
    for (int i = DISK_FD; i < child.file_count; i++)
        if (i != LIBRARY_FD)
            cc_fd_close(child.files[i]);
    cc_arena_done(&command.arena);
}

/* Ends QEMU, whose messages the relay then has in its log. */
static const char *last_words(const json_t *vm, const char *directory) {
    guest_kill(vm);
    relay_await_end(directory);
    int log cc_cleanup(cc_fd_close_p) = open_file(directory, CONSOLE_LOG, O_RDONLY);
    lseek(log, -512, SEEK_END);
    return messages_read(log);
}

static void finish_launch(void) {
    vm_mark_running(launching);
    launching = NULL;
}

/* Starts a paused QEMU, and returns a connection to it. -1, with that QEMU ended, if the memory cannot be mapped. */
static int start(json_t *vm, const char *directory, const char *files, bool maps, int messages) {
    struct hardware hardware cc_cleanup(hardware_done) = platform_hardware(vm, files);
    int memory cc_cleanup(cc_fd_close_p) = ram_create(vm, maps ? NULL : files);
    int library cc_cleanup(cc_fd_close_p) = sharing_can_map(vm) ? remap_open_library() : -1;
    ram_release(directory);
    start_paused(vm, directory, files != NULL, &(struct process_facts){memory, library, hardware}, messages);
    int monitor = monitor_open(directory);
    const char *remedy = hardware.cpuid ? CPU_REMEDY : "";
    if (monitor < 0)
        die("launch vm %s: %s (%s)%s", vm_name(vm), messages_read(messages), monitor_error(),
            files ? "; the snapshot is kept" : remedy);
    ram_record_mappings(vm, memory, library);
    if (maps && !ram_map(vm, directory, files)) {
        fprintf(stderr, "warning: the memory of vm %s is copied, since it could not be mapped: %m\n", vm_name(vm));
        cc_fd_close_p(&monitor);
        guest_kill(vm);
    }
    return monitor;
}

void launch(json_t *vm, const char *files) {
    char directory[PATH_BYTES];
    guest_dir(directory, vm);
    relay_await_end(directory);
    int messages cc_cleanup(cc_fd_close_p) = create_messages(directory);
    int devices cc_cleanup(cc_fd_close_p) = files ? open_file(files, DEVICES_FILE, O_RDONLY) : -1;
    bool maps =
        files && sharing_for(vm) == SHARE_ALL && disk_is_overlay(directory) && ram_can_keep_base(directory, files);
    launching = vm;
    atexit(kill_at_exit);
    remove_file(directory, MONITOR_HELD);
    remove_file(directory, CC_QEMU_FROZEN);
    int monitor cc_cleanup(cc_fd_close_p) = start(vm, directory, files, maps, messages);
    if (monitor < 0)
        monitor = start(vm, directory, files, false, messages);
    /* A snapshot may have output that was waiting for the host. If nobody is connected to the port when QEMU loads
     * that, it stops the port for good. */
    relay_ensure(directory);
    if (files && !monitor_load_devices(monitor, devices))
        die_with(CC_QEMU_EXIT_NOT_LOADED, "launch vm %s: %s (%s); the snapshot is kept", vm_name(vm),
                 last_words(vm, directory), monitor_error());
    /* Resuming removes a snapshot that shares the disk. The process then has the only copy of the memory, so by then
     * the record must say `running`, and no failure may end the process. */
    if (disk_is_shared(directory))
        finish_launch();
    if (!resume_unless_paused(monitor, directory))
        die("launch vm %s: %s", vm_name(vm), monitor_error());
    if (launching)
        finish_launch();
}
