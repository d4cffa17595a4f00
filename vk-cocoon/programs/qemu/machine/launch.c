#include "machine/launch.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "cli/backend.h"
#include "cli/vm.h"
#include "cli/vm_record.h"
#include "host/files.h"
#include "host/monitor.h"
#include "host/sockets.h"
#include "host/util.h"
#include "machine/cgroup.h"
#include "machine/disk.h"
#include "machine/jail.h"
#include "machine/layer.h"
#include "machine/network.h"
#include "machine/pause.h"
#include "machine/platform.h"
#include "machine/relay.h"
#include "serial/serial.h"
#include "store/store.h"

/* QEMU's descriptors. */
#define MEMORY_FD 3
#define DISK_FD 4
#define LAYER_FD 5
#define KERNEL_FD 6
#define INITRAMFS_FD 7
#define MONITOR_FD 8
#define SERIAL_FD 9
#define PORT_FD 10
#define TAP_FD 11

#define WORDS_MAX 80
#define HUGE_PAGE_BYTES (2 << 20)
/* QEMU 7.2's emulation of CMPXCHG16B can leave arbitrary bits in EFLAGS, and an interrupt right after it is then a
 * double fault. The kernel's allocator uses it all the time, unless cx16 is cleared. Programs keep it: x86-64-v2
 * requires it. */
#define EMULATION_PARAMETERS "clearcpuid=cx16 mitigations=off noreplace-smp"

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

static void add_machine(struct command *command, const json_t *vm, bool hides_virtualization) {
    const json_t *config = cc_json_member(vm, "config");
    long long memory = cc_json_int(config, "memory", 0);
    add(command, "-name", "guest=%s", vm_name(vm));
    add(command, "-sandbox", "on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny");
    add(command, "-display", "none");
    add(command, "-machine", QEMU_MACHINE ",memory-backend=ram,smm=off,vmport=off,i8042=off,sata=off,smbus=off");
    add(command, "-accel", "%s", platform_uses_kvm(vm) ? "kvm" : "tcg,tb-size=256");
    add(command, "-cpu", "%s", platform_cpu(platform_uses_kvm(vm), hides_virtualization));
    add(command, "-smp", "%lld", (long long)cc_json_int(config, "cpu", 0));
    add(command, "-m", "%lldB", memory);
    add(command, "-object", "memory-backend-file,id=ram,share=on,size=%lld%s,mem-path=" JAIL_PATH(MEMORY_FD), memory,
        platform_uses_kvm(vm) && memory % HUGE_PAGE_BYTES == 0 ? ",align=2M" : "");
    /* A guest that had suspended itself could not be saved. */
    add(command, "-global", "ICH9-LPC.disable_s3=1");
    add(command, "-global", "ICH9-LPC.disable_s4=1");
    add(command, "-chardev", "socket,id=monitor,fd=%d,server=on,wait=off", MONITOR_FD);
    add(command, "-mon", "chardev=monitor,mode=control");
}

/* Snapshots depend on these devices and their order: see DEVICES_VERSION. */
static void add_devices(struct command *command, const json_t *nic) {
    add(command, "-chardev", "socket,id=serial,fd=%d,server=on,wait=off", SERIAL_FD);
    add(command, "-serial", "chardev:serial");
    add(command, "-chardev", "socket,id=port,fd=%d,server=on,wait=off", PORT_FD);
    add(command, "-device", "virtio-serial-pci,max_ports=2");
    add(command, "-device", "virtserialport,chardev=port,nr=1");
    add(command, "-drive", "if=none,id=layer,format=raw,readonly=on,file.locking=off,file=" JAIL_PATH(LAYER_FD));
    add(command, "-device", "virtio-blk-pci,drive=layer,num-queues=1,serial=cocoon-layer0");
    add(command, "-drive", "if=none,id=cow,format=raw,discard=unmap,detect-zeroes=unmap,file=" JAIL_PATH(DISK_FD));
    add(command, "-device", "virtio-blk-pci,drive=cow,num-queues=1,serial=cocoon-cow");
    add(command, "-device", "virtio-rng-pci");
    /* Memory that the guest frees returns to the host, and is a hole in the next snapshot. */
    add(command, "-device", "virtio-balloon-pci,free-page-reporting=on");
    if (!nic)
        return;
    add(command, "-netdev", "tap,id=net,fd=%d", TAP_FD);
    add(command, "-device", "virtio-net-pci,netdev=net,romfile=,guest_announce=off,mac=%s", cc_json_text(nic, "mac"));
}

static void add_kernel(struct command *command, const json_t *vm, const json_t *nic) {
    char *network cc_cleanup(cc_free_p) = nic ? network_parameter(nic, vm_name(vm)) : NULL;
    add(command, "-kernel", JAIL_PATH(KERNEL_FD));
    add(command, "-initrd", JAIL_PATH(INITRAMFS_FD));
    add(command, "-append",
        "console=ttyS0 loglevel=3 panic=-1 no_timer_check cryptomgr.notests %s boot=cocoon-overlay "
        "cocoon.layers=cocoon-layer0 cocoon.cow=cocoon-cow rw " CG_SERIAL_PARAMETER
        " net.ifnames=0 cocoon.hostname=%s %s",
        platform_uses_kvm(vm) ? "clocksource=kvm-clock" : EMULATION_PARAMETERS, vm_name(vm), cc_text_or(network, ""));
}

/* A memfd gets huge pages only if the host's shmem_enabled says so, which by default it does not. This is a file on a
 * tmpfs of its own, which is mounted nowhere. -1 if the kernel refuses. */
static int create_huge_file(int64_t bytes) {
    char *size cc_cleanup(cc_free_p) = cc_xasprintf("%lld", (long long)bytes + HUGE_PAGE_BYTES);
    int context cc_cleanup(cc_fd_close_p) = fsopen("tmpfs", FSOPEN_CLOEXEC);
    if (context < 0 || fsconfig(context, FSCONFIG_SET_STRING, "huge", "advise", 0) ||
        fsconfig(context, FSCONFIG_SET_STRING, "size", size, 0) ||
        fsconfig(context, FSCONFIG_CMD_CREATE, NULL, NULL, 0))
        return -1;
    int root cc_cleanup(cc_fd_close_p) = fsmount(context, FSMOUNT_CLOEXEC, MOUNT_ATTR_NOEXEC);
    int file = root < 0 ? -1 : openat(root, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (file >= 0 && ftruncate(file, bytes))
        cc_fd_close_p(&file);
    return file;
}

static int create_sealed_file(int64_t bytes) {
    int file = memfd_create("guest", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (file < 0 || ftruncate(file, bytes) || fcntl(file, F_ADD_SEALS, F_SEAL_GROW | F_SEAL_SHRINK | F_SEAL_SEAL))
        die("launch: create the guest's memory: %m");
    return file;
}

static int create_memory(int64_t bytes, bool uses_kvm, const char *files) {
    int memory = uses_kvm ? create_huge_file(bytes) : -1;
    if (memory < 0)
        memory = create_sealed_file(bytes);
    if (files) {
        int saved cc_cleanup(cc_fd_close_p) = open_file(files, MEMORY_FILE, O_RDONLY);
        copy_data(saved, memory, true, MEMORY_FILE);
    }
    return memory;
}

static json_t *file_identity(int fd) {
    struct stat status;
    if (fd < 0 || fstat(fd, &status))
        die("open the guest's memory: %m");
    return json_pack("[I,I]", (json_int_t)status.st_dev, (json_int_t)status.st_ino);
}

int launch_open_memory(const json_t *vm) {
    char path[PATH_BYTES];
    path_of(path, "/proc/%lld/fd/%d", (long long)cc_json_int(vm, "pid", 0), MEMORY_FD);
    /* A compromised QEMU could put any file of the host behind that number. */
    int handle cc_cleanup(cc_fd_close_p) = open(path, O_PATH | O_CLOEXEC);
    json_t *identity cc_cleanup(cc_json_decref_p) = file_identity(handle);
    if (!json_equal(identity, cc_json_path(vm, store_name(), "memory", NULL)))
        die("save: %s is not the memory of vm %s", path, vm_name(vm));
    path_of(path, "/proc/self/fd/%d", handle);
    int memory = open(path, O_RDONLY | O_CLOEXEC);
    if (memory < 0)
        die("save: open the memory of vm %s: %m", vm_name(vm));
    return memory;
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
    int memory;
    bool hides_virtualization;
};

static void record_process(void *ctx, pid_t pid) {
    const struct process_facts *facts = ctx;
    vm_set_process(launching, pid);
    cc_json_set_new(cc_json_member(launching, store_name()), "memory", file_identity(facts->memory));
    cc_json_set_bool(cc_json_member(launching, store_name()), HIDES_VIRTUALIZATION, facts->hides_virtualization);
    vm_save(launching, cc_json_bool(launching, "first_booted") ? "stopped" : "creating");
    cgroup_enter(launching, pid);
}

static void start_paused(const json_t *vm, const char *directory, const char *files, int messages) {
    const json_t *config = cc_json_member(vm, "config"),
                 *nic = json_array_get(cc_json_member(vm, "network_configs"), 0);
    struct command command = {.words = {QEMU_PROGRAM, "-nodefaults", "-no-user-config", "-no-reboot", "-S"},
                              .count = 5};
    int64_t memory = cc_json_int(config, "memory", 0), storage = cc_json_int(config, "storage", 0);
    struct process_facts facts = {create_memory(memory, platform_uses_kvm(vm), files),
                                  platform_hides_virtualization(files)};
    add_machine(&command, vm, facts.hides_virtualization);
    add_devices(&command, nic);
    add_kernel(&command, vm, nic);
    if (files)
        add(&command, "-incoming", "defer");
    struct child child = {
        .words = command.words,
        .files = {-1, -1, messages, [MEMORY_FD] = facts.memory, [DISK_FD] = open_file(directory, DISK_FILE, O_RDWR),
                  [LAYER_FD] = layer_open(config, LAYER_DISK), [KERNEL_FD] = layer_open(config, LAYER_KERNEL),
                  [INITRAMFS_FD] = layer_open(config, LAYER_INITRAMFS),
                  [MONITOR_FD] = socket_listen(directory, MONITOR_SOCKET),
                  [SERIAL_FD] = socket_listen(directory, SERIAL_SOCKET),
                  [PORT_FD] = socket_listen(directory, PORT_SOCKET), [TAP_FD] = nic ? network_connect(nic) : -1},
        .file_count = TAP_FD + 1,
        .uses_kvm = platform_uses_kvm(vm),
        .file_bytes_max = MAX(memory, storage),
        .record = record_process,
        .ctx = &facts,
    };
    child_start(&child);
    for (int i = MEMORY_FD; i < child.file_count; i++)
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

void launch(json_t *vm, const char *files) {
    char directory[PATH_BYTES];
    guest_dir(directory, vm);
    relay_await_end(directory);
    int messages cc_cleanup(cc_fd_close_p) = create_messages(directory);
    int devices cc_cleanup(cc_fd_close_p) = files ? open_file(files, DEVICES_FILE, O_RDONLY) : -1;
    launching = vm;
    atexit(kill_at_exit);
    start_paused(vm, directory, files, messages);
    int monitor cc_cleanup(cc_fd_close_p) = monitor_open(directory);
    if (monitor < 0)
        die("launch vm %s: %s (%s)%s", vm_name(vm), messages_read(messages), monitor_error(),
            files ? "; the snapshot is kept" : "");
    /* A snapshot may have output that was waiting for the host. If nobody is connected to the port when QEMU loads
     * that, it stops the port for good. */
    relay_ensure(directory);
    if (files && !monitor_load_devices(monitor, devices))
        die("launch vm %s: %s (%s); the snapshot is kept", vm_name(vm), last_words(vm, directory), monitor_error());
    /* Resuming removes a snapshot that shares the disk. The process then has the only copy of the memory, so by then
     * the record must say `running`, and no failure may end the process. */
    if (disk_is_shared(directory))
        finish_launch();
    if (!resume_unless_paused(monitor, directory))
        die("launch vm %s: %s", vm_name(vm), monitor_error());
    if (launching)
        finish_launch();
}
