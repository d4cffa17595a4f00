#include "machine/guard.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/resource.h>

#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "cli/backend.h"
#include "cli/vm_record.h"
#include "host/files.h"
#include "host/monitor.h"
#include "host/process.h"
#include "host/util.h"
#include "machine/drive.h"
#include "meta/qemu_excess.h"
#include "meta/qemu_layout.h"
#include "store/store.h"

static pid_t pid_of(const json_t *vm) {
    return (pid_t)cc_json_int(vm, "pid", 0);
}

/* Lifts QEMU's limit on the size of its files. Returns false if the limit remains. */
static bool lift_limit(const json_t *vm) {
    if (!guest_is_alive(vm) || !cc_qemu_is_limited(pid_of(vm)) ||
        prlimit(pid_of(vm), RLIMIT_FSIZE, &(struct rlimit){RLIM_INFINITY, RLIM_INFINITY}, NULL) == 0)
        return true;
    fprintf(stderr,
            "warning: vm %s keeps a limit on the length of its disk's file: %m; lifting it needs CAP_SYS_RESOURCE\n",
            vm_name(vm));
    return false;
}

void guard_lift_limit(const char *directory) {
    json_t *vm cc_cleanup(cc_json_decref_p) = store_load("vms", strrchr(directory, '/') + 1);
    lift_limit(vm);
}

static enum cc_qemu_excess excess_of(const json_t *vm, const char *directory) {
    const json_t *config = cc_json_member(vm, "config");
    return cc_qemu_excess_of((struct cc_qemu_guest){pid_of(vm), directory, cc_json_int(config, "memory", 0),
                                                    cc_json_int(config, "storage", 0)});
}

/* A hibernate holds this lock exclusively until it ends. `vm check` holds it shared while it freezes or thaws QEMU. */
static int open_lock(const char *directory) {
    int lock = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (lock < 0)
        die("open %s: %m", directory);
    return lock;
}

/* The file CC_QEMU_FROZEN only lets other calls fail at once. A full disk may prevent its creation, so neither freezing
 * nor thawing depends on it. */
static void freeze(const json_t *vm, const char *directory) {
    char path[PATH_BYTES];
    path_of(path, "%s/" CC_QEMU_FROZEN, directory);
    cc_fd_close(open(path, O_RDONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
    process_signal(pid_of(vm), cc_json_member(vm, store_name()), SIGSTOP);
}

static void thaw(const json_t *vm, const char *directory) {
    process_signal(pid_of(vm), cc_json_member(vm, store_name()), SIGCONT);
    remove_file(directory, CC_QEMU_FROZEN);
}

void guard_thaw_for_hibernate(const json_t *vm) {
    char directory[PATH_BYTES];
    if (!vm_is_running(vm))
        return;
    guest_dir(directory, vm);
    lock_file(open_lock(directory), LOCK_EX);
    if (excess_of(vm, directory) == CC_QEMU_EXCESS_EXTREME)
        die("hibernate vm %s: its QEMU holds more than three times the guest's size in files, and may be compromised; "
            "remove the VM, or free what QEMU holds",
            vm_name(vm));
    thaw(vm, directory);
}

static const char *ask_for_disk_error(const json_t *vm, const char *directory) {
    int monitor cc_cleanup(cc_fd_close_p) = monitor_open(directory);
    enum drive_status status;
    if (monitor < 0 || !drive_query(monitor, &status))
        die("check vm %s: %s", vm_name(vm), monitor_error());
    if (status == DRIVE_OK)
        return "";
    return status == DRIVE_LACKS_SPACE ? CC_QEMU_STOP_NO_SPACE : CC_QEMU_STOP_DISK_ERROR;
}

static const char *find_stop(const json_t *vm, const char *directory) {
    int lock cc_cleanup(cc_fd_close_p) = open_lock(directory);
    bool hibernates = !lock_file(lock, LOCK_SH | LOCK_NB);
    if (excess_of(vm, directory) > (hibernates ? CC_QEMU_EXCESS_LARGE : CC_QEMU_EXCESS_NONE)) {
        freeze(vm, directory);
        return CC_QEMU_STOP_FROZEN;
    }
    if (hibernates)
        return "";
    thaw(vm, directory);
    cc_fd_close_p(&lock);
    return ask_for_disk_error(vm, directory);
}

int vm_check(struct arguments *arguments) {
    char directory[PATH_BYTES];
    expect_words(arguments, 1, "vm check VM");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve("check: ", arguments->words[0]);
    guest_dir(directory, vm);
    bool is_limited = !lift_limit(vm);
    json_t *result cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s,s:b}", CC_QEMU_CHECK_STOP, vm_is_running(vm) ? find_stop(vm, directory) : "",
                  CC_QEMU_CHECK_LIMITED, is_limited);
    print_json(result);
    return 0;
}
