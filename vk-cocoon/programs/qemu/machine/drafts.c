/* A save that leaves its guest running takes these steps:
 * 1. It copies the disk, and syncs the copy.
 * 2. The library in QEMU registers the RAM with a userfaultfd in the mode `WP_ASYNC`, in which the kernel notes the
 *    first write to each protected page and needs no handler.
 * 3. The save protects the guest's own pages with `PAGEMAP_SCAN`, copies the memory, and syncs the copy. Up to three
 *    more rounds copy what was written meanwhile. They end when a round reads less than 8 MiB, or more than half as
 *    much as the one before.
 * 4. It stops the guest, compares each page that is not certain to be unchanged, and writes those that differ. The
 *    sync, the record and the rebase follow as for any save.
 * 5. QEMU frees the file that held the guest's memory after the save has ended.
 *
 * Step 4 skips a page in two cases: it was copied from a base and still comes from there, or it is present and still
 * protected. One request finds and protects the written pages, and they are copied only after it, so no write is
 * missed.
 *
 * - If the save is killed before step 4, the guest keeps running, and the next save removes the pending snapshot.
 *   The userfaultfd closes with the save, which clears all protection. Linux 6.7 and 6.8 may leave that in place, so
 *   nothing is tracked there.
 * - If the kernel or an older library cannot track writes, or a request fails, all of the guest's own pages are
 *   compared.
 * - A draft that cannot be written or synced, or that would take the host's last 128 MiB, is removed. The save then
 *   decides again during the stop what to write.
 * - A page of the memory file that is freed and then read is zero, but stays protected. So the library notes each
 *   range that QEMU frees, and step 4 compares those.
 * - The kernel does not note a device's write to a pinned page, so QEMU uses neither direct I/O nor vhost.
 * - A compromised QEMU never gets a draft's descriptor, and the save leaves the userfaultfd unread in its socket.
 *   False reports spoil only that guest's snapshot.
 * - A guest that keeps rewriting everything causes at most four rounds, each of which overwrites the same file.
 *
 * A mapped guest's old pages are freed during the stop. Moving them aside first would show QEMU wrong content for a
 * moment, and QEMU reads the queues of its devices even while the guest is stopped. */
#include "machine/drafts.h"

#include <signal.h>
#include <unistd.h>

#include "host/monitor.h"
#include "host/util.h"
#include "machine/plan.h"
#include "machine/qcow2.h"
#include "machine/saved_file.h"
#include "machine/space.h"
#include "meta/qemu_description.h"

#define DRAFT_BYTES_MIN (64 << 20) /* a smaller amount is written while the guest is stopped */
#define ROUNDS_MAX 3               /* after the first copy of the memory */
#define ROUND_BYTES_SMALL (8 << 20)

/* Describes the guest's whole memory. For a mapped guest, this compares no page with the base. */
static struct changes whole_memory(struct ram_changes *ram) {
    return ram->base < 0 ? changes_of_flat(ram->file, MEMORY_FILE) : ram_changes_scan(ram, RAM_COMPARE_NOTHING);
}

/* Predicts the changes of the guest's memory. The result has no `walk` unless the guest is mapped and may get a new
 * base. Most saves rule that out without reading a page. */
static struct changes foresee_memory(const json_t *vm, struct ram_changes *ram, const char *files) {
    if (ram->base < 0 || !plan_has_use_for_base(vm))
        return (struct changes){0};
    const struct changes written = whole_memory(ram);
    return plan_is_base_due(changes_tally(&written)) ? plan_scan_memory(vm, ram, files) : (struct changes){0};
}

static void list_extent(void *list, struct cc_layered_extent extent) {
    struct cc_err ignored;
    if (cc_layered_extents_add(list, extent, &ignored)) /* a later walk finds what a full list lacks */
        return;
}

/* Predicts the changes of the overlay. QEMU changes its tables meanwhile, so the result is a guess, and has no `walk`
 * if they were inconsistent. */
static struct changes foresee_overlay(struct disk disk, struct cc_layered_file *ret_listed) {
    struct cc_err ignored;
    int64_t bytes = file_size(disk.base);
    *ret_listed = (struct cc_layered_file){disk.base, disk.top, {.file_bytes = bytes, .base_bytes = bytes}};
    if (qcow2_walk(disk.top, bytes, (struct visitor){list_extent, &ret_listed->extents}, &ignored))
        return (struct changes){0};
    return saved_changes(ret_listed, DISK_FILE);
}

void drafts_close(struct drafts *drafts) {
    tracker_end(&drafts->tracker);
    draft_close(&drafts->memory);
    draft_close(&drafts->disk);
}

static void draft_disk(struct draft *draft, struct changes changes, int top, const char *files) {
    *draft = draft_create(files, DISK_FILE, changes.file_bytes);
    if (draft_update(draft, &changes) && draft_sync(draft))
        fdatasync(top); /* shortens QEMU's own sync during the stop, which reports any error */
}

/* Each round copies the pages that the guest wrote during the previous one. The rounds end when little is left, or when
 * a round no longer halves that amount. */
static void draft_memory(struct drafts *drafts, struct ram_changes *ram, const char *files) {
    struct draft *draft = &drafts->memory;
    *draft = draft_create(files, MEMORY_FILE, ram->ram.bytes);
    for (int round = 0; round <= ROUNDS_MAX; round++) {
        int64_t before = round == 0 ? INT64_MAX : draft->read_bytes;
        tracker_protect(&drafts->tracker, draft);
        const struct changes changes = whole_memory(ram);
        if (!draft_update(draft, &changes) || !draft_sync(draft) || !drafts->tracker.is_on ||
            (round > 0 && (draft->read_bytes < ROUND_BYTES_SMALL || draft->read_bytes > before / 2)))
            return;
    }
}

static volatile sig_atomic_t is_cancelled;

static void note_cancel(int signal_number CC_UNUSED) {
    is_cancelled = 1;
}

/* The memory is drafted after the disk, because it changes faster. */
struct drafts drafts_write(const json_t *vm, struct ram_changes *ram, struct disk own_disk, const char *directory,
                           const char *files) {
    sigaction(CC_QEMU_CANCEL_SIGNAL, &(struct sigaction){.sa_handler = note_cancel, .sa_flags = SA_RESTART}, NULL);
    draft_cancel_by(&is_cancelled);
    struct drafts drafts = {0};
    struct cc_layered_file listed = {0};
    struct part memory = {.own = ram->base < 0 ? ram->file : -1, .changes = foresee_memory(vm, ram, files)};
    struct part disk = {.own = own_disk.top};
    if (own_disk.base >= 0)
        disk.changes = foresee_overlay(own_disk, &listed);
    plan_forms(vm, &memory, &disk, files);
    bool drafts_memory = !memory.is_layered && (ram->base < 0 || memory.changes.walk);
    bool drafts_disk = !disk.is_layered && (own_disk.base < 0 || disk.changes.walk);
    bool is_worth_it = (drafts_memory ? memory.bytes : 0) + (drafts_disk ? disk.bytes : 0) > DRAFT_BYTES_MIN &&
                       space_missing(files, memory.bytes + disk.bytes, SPACE_FLOOR_BYTES) == 0;
    if (is_worth_it && drafts_disk)
        draft_disk(&drafts.disk, own_disk.base < 0 ? changes_of_flat(own_disk.top, DISK_FILE) : disk.changes,
                   own_disk.top, files);
    cc_layered_extents_done(&listed.extents);
    if (is_worth_it && drafts_memory && !is_cancelled) {
        drafts.tracker = tracker_start(vm, directory);
        draft_memory(&drafts, ram, files);
    }
    /* From here on the save runs to its end, since the guest is about to stop. */
    signal(CC_QEMU_CANCEL_SIGNAL, SIG_DFL);
    if (is_cancelled)
        die("save: cancelled before the guest was stopped");
    return drafts;
}

bool drafts_patch_memory(struct drafts *drafts, struct ram_changes *ram) {
    if (!draft_exists(&drafts->memory))
        return false;
    tracker_finish(&drafts->tracker, &drafts->memory);
    const struct changes changes = whole_memory(ram);
    return draft_update(&drafts->memory, &changes);
}

bool drafts_patch_disk(struct drafts *drafts, struct disk *disk) {
    struct draft *draft = &drafts->disk;
    if (!draft_exists(draft))
        return false;
    const struct changes changes = disk->base < 0 ? changes_of_flat(disk->top, DISK_FILE) : disk_changes(disk);
    draft_forget(draft, 0, draft->bytes);
    return draft_update(draft, &changes);
}
