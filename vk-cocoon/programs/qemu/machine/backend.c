/* cli/backend.h for QEMU. */
#include "base/file.h"
#include "base/json.h"
#include "cli/arguments.h"
#include "cli/backend.h"
#include "cli/vm.h"
#include "cli/vm_record.h"
#include "host/files.h"
#include "host/monitor.h"
#include "host/util.h"
#include "machine/capture.h"
#include "machine/cgroup.h"
#include "machine/disk.h"
#include "machine/launch.h"
#include "machine/pause.h"
#include "machine/platform.h"
#include "machine/ram.h"
#include "machine/relay.h"
#include "machine/sharing.h"
#include "store/store.h"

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
    disk_prepare_boot(directory);
    pause_forget(directory);
    launch(vm, NULL);
}

void guest_check_restore(const json_t *vm, const json_t *snapshot, const char *files) {
    platform_check(cc_json_member(vm, "config"), snapshot, files);
}

void guest_restore(json_t *vm, const char *files) {
    char directory[PATH_BYTES];
    guest_dir(directory, vm);
    disk_restore(files, directory, sharing_for(vm));
    launch(vm, files);
}

bool guest_resume(const json_t *vm) {
    char directory[PATH_BYTES];
    guest_dir(directory, vm);
    capture_release_relay();
    int monitor cc_cleanup(cc_fd_close_p) = monitor_open(directory);
    return monitor >= 0 && resume_unless_paused(monitor, directory);
}

/* The tap and the relay end with QEMU. */
void guest_end(const json_t *vm) {
    char directory[PATH_BYTES];
    guest_dir(directory, vm);
    guest_kill(vm);
    ram_release(directory);
    cgroup_remove(vm);
}

int vm_logs(struct arguments *arguments) {
    int64_t tail = take_number(arguments, "--tail", 0, INT32_MAX, 200);
    expect_words(arguments, 1, "vm logs [--tail N] VM");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve("logs: ", arguments->words[0]);
    return print_console_log(vm, tail);
}
