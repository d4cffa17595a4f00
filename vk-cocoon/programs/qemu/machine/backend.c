/* cli/backend.h for QEMU. */
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/file.h"
#include "base/json.h"
#include "cli/arguments.h"
#include "cli/backend.h"
#include "cli/snapshot.h"
#include "cli/vm.h"
#include "cli/vm_record.h"
#include "host/files.h"
#include "host/monitor.h"
#include "host/util.h"
#include "machine/cgroup.h"
#include "machine/disk.h"
#include "machine/launch.h"
#include "machine/pause.h"
#include "machine/platform.h"
#include "machine/relay.h"
#include "machine/removal.h"
#include "store/store.h"

#define PORT_READ_BYTES 4096 /* what QEMU reads in one round of its main loop */
/* A restore keeps its snapshot only if a second copy of the disk leaves this much free. */
#define SPARE_BYTES (INT64_C(1) << 30)

void guest_dir(char path[PATH_BYTES], const json_t *vm) {
    path_of(path, "%s/qemu/%s", run_dir(), cc_json_text(vm, "id"));
}

void guest_show(json_t *shown, const json_t *vm, enum view view) {
    char directory[PATH_BYTES], path[PATH_BYTES];
    (void)view;
    guest_dir(directory, vm);
    path_of(path, "%s/" CONSOLE_SOCKET, directory);
    cc_json_set_text(shown, "console_path", path);
}

void guest_boot(json_t *vm) {
    char directory[PATH_BYTES];
    guest_dir(directory, vm);
    if (!cc_json_bool(vm, "first_booted"))
        die("start: the creation of vm %s was interrupted; remove it with `vm rm`", vm_name(vm));
    if (!disk_unshare(directory, DISK_FLOOR_BYTES))
        die("start vm %s: copy the disk that it shares with its snapshot: " DISK_NO_SPACE, vm_name(vm));
    pause_forget(directory);
    launch(vm, NULL);
}

void guest_check_restore(const json_t *vm, const json_t *snapshot, const char *files) {
    platform_check(cc_json_member(vm, "config"), snapshot, files);
}

void guest_restore(json_t *vm, const char *files) {
    char directory[PATH_BYTES];
    guest_dir(directory, vm);
    disk_share(files, directory);
    disk_unshare(directory, SPARE_BYTES);
    launch(vm, files);
}

/* QEMU moves bytes between the port and the guest's memory even while the guest is paused. If it did so after the
 * devices were saved, their queues would not match the memory, and the snapshot could not be resumed. The relay is
 * held, and each command takes at least one round of the main loop, so after these nothing is left that can move. */
static bool drain_port(int monitor) {
    for (int i = 0; i < PORT_QUEUE_BYTES_MAX / PORT_READ_BYTES; i++)
        if (!monitor_do(monitor, "query-status", NULL))
            return false;
    return true;
}

static bool pause_and_save_devices(const char *directory, const char *files) {
    int devices cc_cleanup(cc_fd_close_p) = open_file(files, DEVICES_FILE, O_WRONLY | O_CREAT | O_EXCL);
    int monitor cc_cleanup(cc_fd_close_p) = monitor_open(directory);
    return monitor >= 0 && monitor_pause(monitor) && drain_port(monitor) && monitor_save_devices(monitor, devices);
}

/* A hibernate may be the last chance to keep the memory, so it can use all free space. A guest that runs on after the
 * copy must not wait for the disk. */
static void save_file(int from, const char *files, const char *name, bool stays_paused) {
    int to cc_cleanup(cc_fd_close_p) = open_file(files, name, O_WRONLY | O_CREAT | O_EXCL);
    if (stays_paused)
        copy_data_to_disk(from, to, name);
    else if (!copy_data_leaving(from, to, DISK_FLOOR_BYTES, name))
        die("save %s/%s: " DISK_NO_SPACE, files, name);
}

void guest_capture(const json_t *vm, json_t *snapshot, const char *files, bool stays_paused) {
    char directory[PATH_BYTES];
    guest_dir(directory, vm);
    /* The guest runs for a moment before it is saved, and a hibernate that was killed may share its disk. */
    if (disk_is_shared(directory)) {
        remove_snapshots_sharing(directory);
        snapshot_lock(snapshot, LOCK_SH);
    }
    platform_save(vm, files);
    int memory cc_cleanup(cc_fd_close_p) = launch_open_memory(vm);
    int disk cc_cleanup(cc_fd_close_p) = open_file(directory, DISK_FILE, O_RDONLY);
    int hold = relay_hold(directory);
    if (!pause_and_save_devices(directory, files))
        die("save vm %s: %s", vm_name(vm), monitor_error());
    save_file(memory, files, MEMORY_FILE, stays_paused);
    close(hold);
    if (stays_paused)
        disk_share(directory, files);
    else
        save_file(disk, files, DISK_FILE, stays_paused);
}

bool guest_resume(const json_t *vm) {
    char directory[PATH_BYTES];
    guest_dir(directory, vm);
    int monitor cc_cleanup(cc_fd_close_p) = monitor_open(directory);
    return monitor >= 0 && resume_unless_paused(monitor, directory);
}

/* The tap and the relay end with QEMU. */
void guest_end(const json_t *vm) {
    guest_kill(vm);
    cgroup_remove(vm);
}

int vm_logs(struct arguments *arguments) {
    int64_t tail = take_number(arguments, "--tail", 0, INT32_MAX, 200);
    expect_words(arguments, 1, "vm logs [--tail N] VM");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve("logs: ", arguments->words[0]);
    return print_console_log(vm, tail);
}
