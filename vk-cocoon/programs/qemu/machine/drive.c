#include "machine/drive.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "cli/vm_record.h"
#include "host/files.h"
#include "host/monitor.h"
#include "host/util.h"
#include "machine/overlay.h"
#include "machine/saved_file.h"

#define DEVICE_PATH "/machine/peripheral/" DRIVE_DEVICE

/* A node is named after the inode that it writes, which stays the same through renames. Caller frees. */
static char *node_name(int top) {
    struct stat status;
    if (fstat(top, &status))
        die("fstat: %m");
    return cc_xasprintf("cow%llu", (unsigned long long)status.st_ino);
}

static json_t *file_node(json_int_t set, const char *locking) {
    return json_pack("{s:s,s:o,s:s}", "driver", "file", "filename", json_sprintf("/dev/fdset/%lld", set), "locking",
                     locking);
}

/* QEMU's full check for overlaps scans the whole L1 table at each write, which is large with our small clusters.
 * `discard-no-unref` would keep an overlay short, but QEMU 7.2 lacks it, and 10.0 then punches a hole per cluster. */
json_t *drive_node(struct disk disk, json_int_t top_set, json_int_t base_set) {
    char *name cc_cleanup(cc_free_p) = node_name(disk.top);
    json_t *backing = disk.base < 0 ? NULL
                                    : json_pack("{s:s,s:b,s:o}", "driver", "raw", "read-only", true, "file",
                                                file_node(base_set, "off"));
    return json_pack("{s:s,s:s,s:s,s:s,s:o,s:s*,s:o*}", "driver", backing ? "qcow2" : "raw", "node-name", name,
                     "discard", "unmap", "detect-zeroes", "unmap", "file", file_node(top_set, "auto"), "overlap-check",
                     backing ? "constant" : NULL, "backing", backing);
}

/* The number of a new set, or -1. */
static json_int_t pass(int monitor, int fd) {
    json_t *added cc_cleanup(cc_json_decref_p) = monitor_call(monitor, "add-fd", NULL, fd);
    return cc_json_int(added, "fdset-id", -1);
}

static bool switch_to(int monitor, struct disk disk) {
    char *name cc_cleanup(cc_free_p) = node_name(disk.top);
    json_int_t top_set = pass(monitor, disk.top), base_set = top_set < 0 ? -1 : pass(monitor, disk.base);
    return base_set >= 0 && monitor_do(monitor, "blockdev-add", drive_node(disk, top_set, base_set)) &&
           monitor_do(monitor, "qom-set",
                      json_pack("{s:s,s:s,s:s}", "path", DEVICE_PATH, "property", "drive", "value", name));
}

static void warn(const json_t *vm, const char *cause) {
    fprintf(stderr, "warning: vm %s keeps its own copy of its disk: %s\n", vm_name(vm), cause);
}

void drive_rebase(const json_t *vm, const char *directory, const char *files) {
    struct disk disk cc_cleanup(disk_close) = {-1, open_file(files, DISK_FILE, O_RDONLY)};
    disk.top = overlay_new(directory, file_size(disk.base));
    if (!overlay_propose(directory, disk)) {
        warn(vm, strerror(errno));
        return;
    }
    saved_protect_base(disk.base);
    int monitor cc_cleanup(cc_fd_close_p) = monitor_open(directory);
    bool is_switched = monitor >= 0 && switch_to(monitor, disk);
    if (!is_switched)
        warn(vm, monitor_error());
    if (monitor < 0 || !drive_settle(monitor, directory))
        die("save vm %s: %s", vm_name(vm), monitor_error());
    if (is_switched)
        saved_take_hashes(files, DISK_FILE, directory, DISK_HASHES);
}

/* QMP has no command that flushes a node without stopping the guest. */
void drive_flush(const char *directory, struct disk disk) {
    char *name cc_cleanup(cc_free_p) = node_name(disk.top);
    int monitor cc_cleanup(cc_fd_close_p) = monitor_open(directory);
    if (monitor >= 0)
        monitor_do(monitor, "human-monitor-command",
                   json_pack("{s:o}", "command-line", json_sprintf("qemu-io %s flush", name)));
}

/* Whether QEMU uses that file. If not, it closes the file, unless it has never had it. */
static bool is_used_or_close(int monitor, const char *used, const char *directory, const char *file) {
    if (!has_file(directory, file))
        return false;
    int top cc_cleanup(cc_fd_close_p) = open_file(directory, file, O_RDONLY);
    char *name cc_cleanup(cc_free_p) = node_name(top);
    if (cc_text_equal(name, used))
        return true;
    monitor_do(monitor, "blockdev-del", json_pack("{s:s}", "node-name", name));
    return false;
}

/* A node has its own copies of its descriptors. Those in the sets would keep deleted files on the disk. */
static void close_sets(int monitor) {
    json_t *sets cc_cleanup(cc_json_decref_p) = monitor_call(monitor, "query-fdsets", NULL, -1), *set;
    size_t index;
    json_array_foreach (sets, index, set)
        monitor_do(monitor, "remove-fd", json_pack("{s:I}", "fdset-id", (json_int_t)cc_json_int(set, "fdset-id", 0)));
}

bool drive_settle(int monitor, const char *directory) {
    json_t *node cc_cleanup(cc_json_decref_p) =
        monitor_call(monitor, "qom-get", json_pack("{s:s,s:s}", "path", DEVICE_PATH, "property", "drive"), -1);
    if (!node)
        return false;
    const char *used = cc_text_or(json_string_value(node), "");
    bool uses_proposed = is_used_or_close(monitor, used, directory, OVERLAY_PROPOSED);
    bool uses_overlay = is_used_or_close(monitor, used, directory, OVERLAY_FILE);
    is_used_or_close(monitor, used, directory, DISK_FILE);
    close_sets(monitor);
    if (uses_proposed)
        overlay_accept(directory);
    overlay_settle(directory, uses_proposed || uses_overlay);
    return true;
}

/* `cont` resets the io-status only of a named drive. Ours has no name, so it keeps the status of its first error. */
bool drive_query(int monitor, enum drive_status *ret) {
    json_t *machine cc_cleanup(cc_json_decref_p) = monitor_call(monitor, "query-status", NULL, -1);
    *ret = DRIVE_OK;
    if (!cc_text_equal(cc_json_text(machine, "status"), "io-error"))
        return machine != NULL;
    json_t *devices cc_cleanup(cc_json_decref_p) = monitor_call(monitor, "query-block", NULL, -1), *device;
    size_t index;
    json_array_foreach (devices, index, device) {
        const char *status = cc_text_or(cc_json_text(device, "io-status"), "ok");
        if (!cc_text_equal(status, "ok"))
            *ret = cc_text_equal(status, "nospace") ? DRIVE_LACKS_SPACE : DRIVE_HAS_FAILED;
    }
    return devices != NULL;
}
