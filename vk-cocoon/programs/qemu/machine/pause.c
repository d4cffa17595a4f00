#include "machine/pause.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/file.h"
#include "base/json.h"
#include "cli/backend.h"
#include "cli/vm_record.h"
#include "host/files.h"
#include "host/monitor.h"
#include "host/util.h"
#include "machine/disk.h"
#include "machine/drive.h"
#include "machine/guard.h"
#include "machine/relay.h"
#include "machine/removal.h"
#include "meta/qemu_layout.h"

#define RETRY_MS 200

bool prepare_to_run(int monitor, const char *directory) {
    bool is_held = monitor_is_held(directory);
    guard_lift_limit(directory);
    /* The library may still be remapping for a call that was killed. */
    if (is_held)
        close(relay_hold(directory));
    if (is_held && !drive_settle(monitor, directory))
        return false;
    remove_snapshots_sharing(directory);
    if (is_held)
        monitor_release(directory);
    return true;
}

static bool resume(int monitor, const char *directory) {
    return prepare_to_run(monitor, directory) && monitor_resume(monitor);
}

bool resume_unless_paused(int monitor, const char *directory) {
    char path[PATH_BYTES];
    path_of(path, "%s/" CC_QEMU_PAUSED, directory);
    if (access(path, F_OK) != 0)
        return resume(monitor, directory);
    return disk_is_shared(directory) || prepare_to_run(monitor, directory);
}

void pause_forget(const char *directory) {
    char path[PATH_BYTES];
    path_of(path, "%s/" CC_QEMU_PAUSED, directory);
    if (unlink(path) && errno != ENOENT)
        die("remove %s: %m", path);
}

/* QEMU serves one monitor connection at a time, so the connection also serializes access to the file CC_QEMU_PAUSED. */
static int connect_to(const json_t *vm, const char *verb, char ret_directory[PATH_BYTES]) {
    if (!vm_is_running(vm))
        die("%s: vm %s is not running", verb, vm_name(vm));
    guest_dir(ret_directory, vm);
    int monitor = monitor_open(ret_directory);
    if (monitor < 0)
        die("%s vm %s: %s", verb, vm_name(vm), monitor_error());
    return monitor;
}

/* It takes no lock, because a save holds the VM's lock for a while after its guest has resumed. */
int vm_pause(struct arguments *arguments) {
    char directory[PATH_BYTES];
    expect_words(arguments, 1, "vm pause VM");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve("pause: ", arguments->words[0]);
    int monitor cc_cleanup(cc_fd_close_p) = connect_to(vm, "pause", directory);
    if (!monitor_do(monitor, "stop", NULL))
        die("pause vm %s: %s", vm_name(vm), monitor_error());
    close(open_file(directory, CC_QEMU_PAUSED, O_WRONLY | O_CREAT));
    return 0;
}

int vm_unpause(struct arguments *arguments) {
    char directory[PATH_BYTES];
    expect_words(arguments, 1, "vm unpause VM");
    json_t *seen cc_cleanup(cc_json_decref_p) = vm_resolve("unpause: ", arguments->words[0]);
    if (!vm_lock(cc_json_text(seen, "id"), false))
        die("unpause: another operation has vm %s; try again", vm_name(seen));
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve("unpause: ", cc_json_text(seen, "id"));
    int monitor cc_cleanup(cc_fd_close_p) = connect_to(vm, "unpause", directory);
    enum drive_status before;
    if (!drive_query(monitor, &before) || !resume(monitor, directory))
        die("unpause vm %s: %s", vm_name(vm), monitor_error());
    pause_forget(directory);
    /* QEMU now repeats the failed requests. The connection stays open meanwhile, so that `vm check` cannot see the
     * guest running and mistake that for a recovery. */
    if (before != DRIVE_OK)
        pause_ms(RETRY_MS);
    return 0;
}
