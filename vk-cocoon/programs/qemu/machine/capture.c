/* A guest that 0.5.0 started is not rebased. A guest whose `cocoon-relay` process has just ended keeps its own copy of
 * its memory. After a kill during a rebase, QEMU's socket is named `monitor.held` until `vm start` has run. */
#include "machine/capture.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "cli/backend.h"
#include "cli/snapshot.h"
#include "host/files.h"
#include "host/monitor.h"
#include "host/util.h"
#include "machine/disk.h"
#include "machine/drafts.h"
#include "machine/drive.h"
#include "machine/frozen_disk.h"
#include "machine/launch.h"
#include "machine/pause.h"
#include "machine/platform.h"
#include "machine/plan.h"
#include "machine/ram.h"
#include "machine/ram_changes.h"
#include "machine/relay.h"
#include "machine/saved_file.h"
#include "machine/sharing.h"
#include "machine/space.h"
#include "meta/synced.h"
#include "store/store.h"

#define PORT_READ_BYTES 4096 /* what QEMU reads in one round of its main loop */

/* Held from before the devices are saved until the guest's memory may change again. */
static int relay_lock = -1;

void capture_release_relay(void) {
    cc_fd_close_p(&relay_lock);
}

/* QEMU moves bytes between the port and the guest's memory even while the guest is paused. If it did so after the
 * devices were saved, their queues would not match the memory, and the snapshot could not be resumed. The relay is
 * held, so after these rounds of the main loop nothing is left that can move. */
static bool drain_port(int monitor) {
    return monitor_await_rounds(monitor, PORT_QUEUE_BYTES_MAX / PORT_READ_BYTES);
}

static bool pause_and_save_devices(int monitor, const char *files) {
    int devices cc_cleanup(cc_fd_close_p) = open_file(files, DEVICES_FILE, O_WRONLY | O_CREAT | O_EXCL);
    return monitor_pause(monitor) && drain_port(monitor) && monitor_save_devices(monitor, devices);
}

/* Whether the guest's agent has its port open, which proves that the firmware has loaded the kernel. */
static bool has_agent(int monitor) {
    json_t *devices cc_cleanup(cc_json_decref_p) = monitor_call(monitor, "query-chardev", NULL, -1), *device;
    size_t index;
    json_array_foreach (devices, index, device)
        if (cc_text_equal(cc_json_text(device, "label"), PORT_DEVICE))
            return cc_json_bool(device, "frontend-open");
    return false;
}

/* After this call, the guest keeps the same disk files and the same base of its memory until the rebase. */
static void prepare(const json_t *vm, const json_t *snapshot, const char *directory, const char *files) {
    int monitor cc_cleanup(cc_fd_close_p) = monitor_open(directory);
    bool was_shared = disk_is_shared(directory);
    /* The guest runs for a moment before it is saved. */
    if (monitor < 0 || !prepare_to_run(monitor, directory))
        die("save vm %s: %s", vm_name(vm), monitor_error());
    if (was_shared) /* a removal has taken the place of this lock */
        snapshot_lock(snapshot, LOCK_SH);
    platform_save(vm, files, has_agent(monitor));
}

/* Stops the guest and saves its devices. That migration also flushes the disk, so only then is an overlay complete. */
static void stop(const json_t *vm, const char *directory, const char *files) {
    int monitor cc_cleanup(cc_fd_close_p) = monitor_open(directory);
    if (monitor >= 0)
        relay_lock = relay_hold(directory);
    if (monitor < 0 || !pause_and_save_devices(monitor, files))
        die("save vm %s: %s", vm_name(vm), monitor_error());
}

static int create_part(const char *files, const char *name, const char *suffix) {
    char *entry cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", name, suffix);
    return open_file(files, entry, O_WRONLY | O_CREAT | O_EXCL);
}

struct writing {
    const char *directory, *files;
    bool waits_for_disk; /* the guest stays paused until the snapshot is synced */
};

static void save_own(const struct part *part, const char *suffix, const struct writing *writing) {
    char *entry cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", part->name, suffix);
    /* An older release would let the guest run without first removing a snapshot that has its overlay. */
    if (part->links_own && part->is_layered)
        monitor_hold(writing->directory);
    if (part->links_own && link_file(part->own, writing->files, entry))
        return;
    int to cc_cleanup(cc_fd_close_p) = create_part(writing->files, entry, "");
    if (writing->waits_for_disk)
        copy_data_to_disk(part->own, to, entry);
    else if (!copy_data_leaving(part->own, to, SPACE_FLOOR_BYTES, entry))
        die("save %s/%s: " SPACE_NONE, writing->files, entry);
}

static void save_layered(const struct part *part, const struct writing *writing) {
    int delta cc_cleanup(cc_fd_close_p) =
        part->own < 0 ? create_part(writing->files, part->name, CC_LAYERED_DELTA) : -1;
    int list cc_cleanup(cc_fd_close_p) = create_part(writing->files, part->name, CC_LAYERED_EXTENTS);
    if (!saved_link_base(part->changes.base, writing->directory, part->hashes, writing->files, part->name))
        die("save: link the base of %s: %m", part->name);
    if (part->own >= 0)
        save_own(part, CC_LAYERED_DELTA, writing);
    changes_store(&part->changes, list, delta);
}

static void save(const struct part *part, const struct writing *writing) {
    if (part->is_layered) {
        save_layered(part, writing);
        return;
    }
    if (part->changes.walk) {
        int flat cc_cleanup(cc_fd_close_p) = create_part(writing->files, part->name, "");
        changes_flatten(&part->changes, flat, writing->waits_for_disk);
    } else if (!part->is_written) {
        save_own(part, "", writing);
    }
    saved_add_hashes(writing->files, part->name);
}

bool guest_capture(const json_t *vm, json_t *snapshot, const char *files, bool stays_paused) {
    char directory[PATH_BYTES];
    guest_dir(directory, vm);
    struct ram_changes ram cc_cleanup(ram_changes_close) = ram_changes_open(vm, directory);
    prepare(vm, snapshot, directory, files);
    struct disk own_disk cc_cleanup(disk_close) = disk_open(directory, O_RDONLY);
    struct drafts drafts cc_cleanup(drafts_close) = {0};
    if (!stays_paused && !has_file(directory, CC_QEMU_PAUSED))
        drafts = drafts_write(vm, &ram, own_disk, directory, files);
    stop(vm, directory, files);
    if (stays_paused && disk_is_frozen(&own_disk))
        cc_json_set_bool(snapshot, CC_QEMU_DISK_FROZEN, true);
    struct part memory = {.name = MEMORY_FILE, .hashes = RAM_HASHES, .own = ram.base < 0 ? ram.file : -1};
    struct part disk = {.name = DISK_FILE, .hashes = DISK_HASHES, .own = own_disk.top, .links_own = stays_paused};
    memory.is_written = drafts_patch_memory(&drafts, &ram);
    disk.is_written = drafts_patch_disk(&drafts, &own_disk);
    if (ram.base >= 0 && !memory.is_written)
        memory.changes = plan_scan_memory(vm, &ram, files);
    if (own_disk.base >= 0 && !disk.is_written)
        disk.changes = disk_changes(&own_disk);
    plan_save(vm, &memory, &disk, files, stays_paused);
    bool rebases =
        !stays_paused && (!memory.is_layered || !disk.is_layered) && sharing_for(vm) == SHARE_ALL && ram_can_rebase(vm);
    const struct writing writing = {directory, files, stays_paused || rebases};
    save(&memory, &writing);
    if (!rebases)
        capture_release_relay();
    save(&disk, &writing);
    /* Another process may have had the guest's pid while its memory was read. */
    if (ram.base >= 0 && !guest_is_alive(vm))
        die("save: vm %s has ended", vm_name(vm));
    return rebases;
}

void guest_rebase(json_t *vm, const char *files) {
    char directory[PATH_BYTES];
    guest_dir(directory, vm);
    monitor_hold(directory);
    if (has_file(files, DISK_FILE))
        drive_rebase(vm, directory, files);
    if (has_file(files, MEMORY_FILE) && disk_is_overlay(directory))
        ram_rebase(vm, directory, files, relay_lock);
}
