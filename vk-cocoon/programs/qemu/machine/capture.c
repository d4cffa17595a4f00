#include "machine/capture.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/param.h>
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
#include "machine/draft.h"
#include "machine/drive.h"
#include "machine/launch.h"
#include "machine/pause.h"
#include "machine/platform.h"
#include "machine/qcow2.h"
#include "machine/ram.h"
#include "machine/ram_changes.h"
#include "machine/relay.h"
#include "machine/saved_file.h"
#include "machine/sharing.h"
#include "machine/space.h"
#include "machine/tracker.h"
#include "store/store.h"

#define PORT_READ_BYTES 4096 /* what QEMU reads in one round of its main loop */
#define EXTENT_BYTES 24
#define DRAFT_BYTES_MIN (64 << 20) /* less is written during the stop */
#define ROUNDS_MAX 3               /* after the first copy of the memory */
#define ROUND_BYTES_SMALL (8 << 20)

/* Held from before the devices are saved until the guest's memory may change again. */
static int relay_lock = -1;

void capture_release_relay(void) {
    cc_fd_close_p(&relay_lock);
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

/* Afterwards, the files of the guest's disk and the base of its memory stay the same until the rebase. */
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

/* The end of the migration has also flushed the disk, so only then is an overlay complete. */
static void stop(const json_t *vm, const char *directory, const char *files) {
    int monitor cc_cleanup(cc_fd_close_p) = monitor_open(directory);
    if (monitor >= 0)
        relay_lock = relay_hold(directory);
    if (monitor < 0 || !pause_and_save_devices(monitor, files))
        die("save vm %s: %s", vm_name(vm), monitor_error());
}

/* The memory or the disk, and how it is saved. */
struct part {
    const char *name, *hashes;
    int own;                /* the file that the guest writes: a flat one, or its overlay. -1 for mapped memory */
    bool links_own;         /* the guest ends, so the snapshot can have that very file */
    struct changes changes; /* without a walk if the guest has no base */
    struct tally tally;
    bool is_layered;
    bool is_written; /* a draft has become its flat file */
    int64_t bytes;   /* that saving it takes */
};

static int64_t delta_limit(int64_t base_bytes) {
    return MAX(base_bytes / 8, DELTA_BYTES_SMALL);
}

static bool is_base_due(struct tally tally) {
    return tally.changed + tally.freed > delta_limit(tally.base) || test_asks_for("new-base");
}

/* A new base serves only guests that will run on the snapshot's files. */
static bool has_use_for_base(const json_t *vm) {
    return sharing_for(vm) == SHARE_ALL || test_asks_for("new-base");
}

/* It is optional, so it must leave the reserve, and the space for its own push. */
static bool may_write_base(const json_t *vm, const char *files, int64_t base_bytes, int64_t other_bytes) {
    return has_use_for_base(vm) && space_can_spare(files, 2 * base_bytes + other_bytes);
}

/* Concurrent saves would count on the same free space. The turn lasts until this process ends. */
static bool take_turn_for_base(void) {
    static int lock = -1;
    char path[PATH_BYTES];
    store_dir(path, ".");
    if (lock < 0)
        lock = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return lock >= 0 && lock_file(lock, LOCK_EX | LOCK_NB);
}

static void plan_smallest(struct part *part, const char *files) {
    if (part->is_written)
        return;
    part->links_own = part->links_own && can_link(part->own, files);
    part->bytes = part->own < 0 || part->links_own ? 0 : allocated_bytes(part->own);
    if (!part->changes.walk)
        return;
    part->tally = changes_tally(&part->changes);
    part->is_layered = part->tally.extents <= (int64_t)CC_LAYERED_EXTENTS_MAX && can_link(part->changes.base, files);
    if (part->is_layered)
        part->bytes += part->tally.extents * EXTENT_BYTES + (part->own < 0 ? part->tally.changed : 0);
    else
        part->bytes = part->tally.flat;
}

static void plan_new_base(const json_t *vm, struct part *part, const struct part *other, const char *files) {
    const struct tally *tally = &part->tally;
    if (part->is_layered && is_base_due(*tally) && may_write_base(vm, files, tally->flat, other->bytes) &&
        take_turn_for_base()) {
        part->is_layered = false;
        part->bytes = tally->flat;
    }
}

static void choose_forms(const json_t *vm, struct part *memory, struct part *disk, const char *files) {
    plan_smallest(memory, files);
    plan_smallest(disk, files);
    plan_new_base(vm, memory, disk, files);
    plan_new_base(vm, disk, memory, files);
}

/* A hibernate may be the last chance to keep the memory, so it can use all free space. */
static void plan(const json_t *vm, struct part *memory, struct part *disk, const char *files, bool hibernates) {
    int64_t floor_bytes = hibernates ? 0 : SPACE_FLOOR_BYTES;
    choose_forms(vm, memory, disk, files);
    /* Zeros are not written, but counting them takes a pass over the memory. */
    if (memory->own >= 0 && !memory->is_written && space_missing(files, memory->bytes + disk->bytes, floor_bytes) > 0)
        memory->bytes = nonzero_bytes(memory->own);
    space_require(files, memory->bytes + disk->bytes, floor_bytes, "save a snapshot");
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

static struct changes scan_memory(const json_t *vm, struct ram_changes *ram, const char *files) {
    int64_t base_bytes = allocated_bytes(ram->base);
    /* Once a new base is certain, it does not matter which pages have changed. */
    return ram_changes_scan(ram, may_write_base(vm, files, ram->ram.bytes, 0) ? delta_limit(base_bytes) : INT64_MAX);
}

/* --- while the guest runs ----------------------------------------------------------------------------------------- */

/* Reads no page of a mapped guest. */
static struct changes whole_memory(struct ram_changes *ram) {
    return ram->base < 0 ? changes_of_flat(ram->file, MEMORY_FILE) : ram_changes_scan(ram, RAM_COMPARE_NOTHING);
}

/* Without a walk unless the guest is mapped and may get a new base. Most saves learn that without reading a page. */
static struct changes foresee_memory(const json_t *vm, struct ram_changes *ram, const char *files) {
    if (ram->base < 0 || !has_use_for_base(vm))
        return (struct changes){0};
    const struct changes written = whole_memory(ram);
    return is_base_due(changes_tally(&written)) ? scan_memory(vm, ram, files) : (struct changes){0};
}

static void list_extent(void *list, struct cc_layered_extent extent) {
    struct cc_err ignored;
    if (cc_layered_extents_add(list, extent, &ignored)) /* a later walk finds what a full list lacks */
        return;
}

/* QEMU changes the tables meanwhile, so this is a guess. It has no walk if they were not consistent. */
static struct changes foresee_overlay(struct disk disk, struct cc_layered_file *ret_listed) {
    struct cc_err ignored;
    int64_t bytes = file_size(disk.base);
    *ret_listed = (struct cc_layered_file){disk.base, disk.top, {.file_bytes = bytes, .base_bytes = bytes}};
    if (qcow2_walk(disk.top, bytes, (struct visitor){list_extent, &ret_listed->extents}, &ignored))
        return (struct changes){0};
    return saved_changes(ret_listed, DISK_FILE);
}

struct drafts {
    struct draft memory, disk;
    struct tracker tracker;
};

static void close_drafts(struct drafts *drafts) {
    tracker_end(&drafts->tracker);
    draft_close(&drafts->memory);
    draft_close(&drafts->disk);
}

static void draft_disk(struct draft *draft, struct changes changes, int top, const char *files) {
    *draft = draft_create(files, DISK_FILE, changes.file_bytes);
    if (draft_update(draft, &changes) && draft_sync(draft))
        fdatasync(top); /* QEMU does that during the stop, and gets any error itself */
}

/* Each round copies what was written during the one before. That ends once it no longer halves what is left. */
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

/* Drafts each part that a save at this moment would write as a flat file. The memory is last, as it changes faster. */
static struct drafts write_drafts(const json_t *vm, struct ram_changes *ram, struct disk own_disk,
                                  const char *directory, const char *files) {
    struct drafts drafts = {0};
    struct cc_layered_file listed = {0};
    struct part memory = {.own = ram->base < 0 ? ram->file : -1, .changes = foresee_memory(vm, ram, files)};
    struct part disk = {.own = own_disk.top};
    if (own_disk.base >= 0)
        disk.changes = foresee_overlay(own_disk, &listed);
    choose_forms(vm, &memory, &disk, files);
    bool drafts_memory = !memory.is_layered && (ram->base < 0 || memory.changes.walk);
    bool drafts_disk = !disk.is_layered && (own_disk.base < 0 || disk.changes.walk);
    bool is_worth_it = (drafts_memory ? memory.bytes : 0) + (drafts_disk ? disk.bytes : 0) > DRAFT_BYTES_MIN &&
                       space_missing(files, memory.bytes + disk.bytes, SPACE_FLOOR_BYTES) == 0;
    if (is_worth_it && drafts_disk)
        draft_disk(&drafts.disk, own_disk.base < 0 ? changes_of_flat(own_disk.top, DISK_FILE) : disk.changes,
                   own_disk.top, files);
    cc_layered_extents_done(&listed.extents);
    if (is_worth_it && drafts_memory) {
        drafts.tracker = tracker_start(vm, directory);
        draft_memory(&drafts, ram, files);
    }
    return drafts;
}

/* --- while it is stopped ------------------------------------------------------------------------------------------ */

/* These two return whether there is an exact flat file. */
static bool patch_memory(struct drafts *drafts, struct ram_changes *ram) {
    if (!draft_exists(&drafts->memory))
        return false;
    tracker_finish(&drafts->tracker, &drafts->memory);
    const struct changes changes = whole_memory(ram);
    return draft_update(&drafts->memory, &changes);
}

static bool patch_disk(struct draft *draft, struct disk *disk) {
    if (!draft_exists(draft))
        return false;
    const struct changes changes = disk->base < 0 ? changes_of_flat(disk->top, DISK_FILE) : disk_changes(disk);
    draft_forget(draft, 0, draft->bytes);
    return draft_update(draft, &changes);
}

/* They would push the parts of a layered file as a snapshot, and would not download one that they believe they have. */
static void hide_from_older_releases(const json_t *snapshot) {
    store_lock();
    store_hide("snapshots", cc_json_text(snapshot, "id"));
    store_unlock();
}

bool guest_capture(const json_t *vm, json_t *snapshot, const char *files, bool stays_paused) {
    char directory[PATH_BYTES];
    guest_dir(directory, vm);
    struct ram_changes ram cc_cleanup(ram_changes_close) = ram_changes_open(vm, directory);
    prepare(vm, snapshot, directory, files);
    struct disk own_disk cc_cleanup(disk_close) = disk_open(directory, O_RDONLY);
    struct drafts drafts cc_cleanup(close_drafts) = {0};
    if (!stays_paused && !has_file(directory, CC_QEMU_PAUSED))
        drafts = write_drafts(vm, &ram, own_disk, directory, files);
    stop(vm, directory, files);
    struct part memory = {.name = MEMORY_FILE, .hashes = RAM_HASHES, .own = ram.base < 0 ? ram.file : -1};
    struct part disk = {.name = DISK_FILE, .hashes = DISK_HASHES, .own = own_disk.top, .links_own = stays_paused};
    memory.is_written = patch_memory(&drafts, &ram);
    disk.is_written = patch_disk(&drafts.disk, &own_disk);
    if (ram.base >= 0 && !memory.is_written)
        memory.changes = scan_memory(vm, &ram, files);
    if (own_disk.base >= 0 && !disk.is_written)
        disk.changes = disk_changes(&own_disk);
    plan(vm, &memory, &disk, files, stays_paused);
    if (memory.is_layered || disk.is_layered)
        hide_from_older_releases(snapshot);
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
