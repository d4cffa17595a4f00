/* When a host is short, `vm compact` punches holes into a base wherever its last guest has overwritten or freed it. A
 * killed call leaves a base with some of those holes, which is just as valid.
 *
 * Nothing else may read the base: it must have one link, no other VM may map it, and no process may hold it under a
 * removed name. */
#include "machine/compact.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "cli/backend.h"
#include "cli/vm_record.h"
#include "host/monitor.h"
#include "host/process.h"
#include "host/sync.h"
#include "host/util.h"
#include "machine/drive.h"
#include "machine/overlay.h"
#include "machine/ram.h"
#include "machine/ram_changes.h"
#include "store/store.h"

#define HOLE_BYTES_MIN (32 << 10)
#define GAIN_BYTES_MIN (16 << 20) /* less is not worth hashing the base again at the next push */

static bool punch(int file, struct run run) {
    return fallocate(file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, run.offset, run.length) == 0;
}

/* Tests that a private copy of a page survives a hole that is punched into its file, as Linux normally ensures. On a
 * file system where it did not, compacting would erase a guest's memory. */
static bool can_punch_under_mapping(const char *directory) {
    int file cc_cleanup(cc_fd_close_p) = open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (file < 0 || ftruncate(file, PAGE_BYTES))
        return false;
    volatile char *page = mmap(NULL, PAGE_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE, file, 0);
    if (page == MAP_FAILED)
        return false;
    page[0] = 1;
    bool is_kept = punch(file, (struct run){0, PAGE_BYTES}) && page[0] == 1;
    munmap((void *)page, PAGE_BYTES);
    return is_kept;
}

/* A guest whose rebase has failed still maps its old base, without a link to it. */
static bool is_mapped_by_other_vm(int base, const json_t *own) {
    json_t *all cc_cleanup(cc_json_decref_p) = store_list("vms"), *vm;
    size_t index;
    json_array_foreach (all, index, vm)
        if (ram_of(vm).pid != ram_of(own).pid && guest_is_alive(vm) && ram_may_map(ram_of(vm).pid, base))
            return true;
    return false;
}

/* Whether only this VM can read the base. The VM's lock keeps that true, since only a save of this VM could link the
 * base again. */
static bool is_own(int base, const json_t *vm) {
    struct stat status;
    return fstat(base, &status) == 0 && status.st_nlink == 1 && !is_mapped_by_other_vm(base, vm) &&
           !process_holds_unlinked(base, ram_of(vm).pid);
}

static bool is_worth_it(const struct changes *changes, const json_t *vm) {
    struct runs unused cc_cleanup(runs_done) = changes_unused(changes, HOLE_BYTES_MIN);
    return unused.bytes >= GAIN_BYTES_MIN && is_own(changes->base, vm);
}

/* The base's hashes are removed first, because they would vouch for the old content of the freed pages. */
static void give_back(const struct runs *unused, const char *directory, const char *base, const char *hashes) {
    int file cc_cleanup(cc_fd_close_p) = open_file(directory, base, O_WRONLY);
    remove_file(directory, hashes);
    sync_path(directory);
    for (size_t i = 0; i < unused->count; i++)
        if (!punch(file, unused->items[i]))
            die("compact: free a part of %s/%s: %m", directory, base);
    /* Some file systems count the blocks as free only after their next commit. */
    if (fsync(file))
        die("compact: sync %s/%s: %m", directory, base);
    close(open_file(directory, hashes, O_WRONLY | O_CREAT));
}

static int64_t used_bytes(const struct changes *changes) {
    struct tally tally = changes_tally(changes);
    return tally.flat - tally.changed;
}

/* The kernel can report a page of the base as written while it migrates that page. So the second scan compares each
 * written page: only one that differs from the base is certain to be the guest's private copy, which it keeps for as
 * long as it runs. */
static int64_t compact_memory(const json_t *vm, const char *directory, bool can_punch) {
    struct ram_changes ram cc_cleanup(ram_changes_close) = ram_changes_open(vm, directory);
    if (ram.base < 0)
        return 0;
    struct changes changes = ram_changes_scan(&ram, RAM_COMPARE_NOTHING);
    int64_t used = used_bytes(&changes);
    if (!can_punch || !is_worth_it(&changes, vm))
        return used;
    changes = ram_changes_scan(&ram, INT64_MAX);
    struct runs unused cc_cleanup(runs_done) = changes_unused(&changes, HOLE_BYTES_MIN);
    /* If QEMU has ended, another process may have had its pid during the scan, and the result is not valid. */
    if (guest_is_alive(vm))
        give_back(&unused, directory, RAM_BASE, RAM_HASHES);
    return used;
}

/* QEMU is asked for errors, because Linux does not report a failed write again to a descriptor that is opened later,
 * although the data may be lost. */
static bool has_sound_drive(const char *directory) {
    int monitor cc_cleanup(cc_fd_close_p) = monitor_open(directory);
    enum drive_status status;
    return monitor >= 0 && drive_query(monitor, &status) && status != DRIVE_HAS_FAILED;
}

/* Once the overlay has written or zeroed a cluster, the guest never reads that cluster from the base again. So the
 * overlay's tables can be read while QEMU changes them. They must be durable before the base's data is freed. */
static int64_t compact_disk(const json_t *vm, const char *directory, bool can_punch) {
    struct disk disk cc_cleanup(disk_close) = disk_open(directory, O_RDONLY);
    if (disk.base < 0)
        return 0;
    drive_flush(directory, disk);
    const struct changes changes = disk_changes(&disk);
    if (can_punch && is_worth_it(&changes, vm)) {
        struct runs unused cc_cleanup(runs_done) = changes_unused(&changes, HOLE_BYTES_MIN);
        if (fsync(disk.top))
            die("compact: sync the disk of vm %s: %m", vm_name(vm));
        if (has_sound_drive(directory))
            give_back(&unused, directory, OVERLAY_BASE, DISK_HASHES);
    }
    return used_bytes(&changes);
}

int vm_compact(struct arguments *arguments) {
    char directory[PATH_BYTES];
    expect_words(arguments, 1, "vm compact VM");
    json_t *seen cc_cleanup(cc_json_decref_p) = vm_resolve("compact: ", arguments->words[0]);
    if (!vm_lock(cc_json_text(seen, "id"), false))
        die("compact: another operation has vm %s; try again", vm_name(seen));
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve("compact: ", cc_json_text(seen, "id"));
    guest_dir(directory, vm);
    if (!vm_is_running(vm))
        die("compact: vm %s is not running", vm_name(vm));
    if (monitor_is_held(directory))
        die("compact: a save of vm %s was interrupted; `vm start` completes it", vm_name(vm));
    /* btrfs frees an extent only when none of it is left. */
    bool can_punch = !is_on_btrfs(directory) && can_punch_under_mapping(directory);
    int64_t used = compact_memory(vm, directory, can_punch);
    used += compact_disk(vm, directory, can_punch);
    json_t *output cc_cleanup(cc_json_decref_p) = json_pack("{s:I}", "used_base_bytes", (json_int_t)used);
    print_json(output);
    return 0;
}
