#include "machine/plan.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/param.h>

#include "machine/disk.h"
#include "machine/sharing.h"
#include "machine/space.h"
#include "store/store.h"

#define EXTENT_BYTES 24

static int64_t delta_limit(int64_t base_bytes) {
    return MAX(base_bytes / 8, DELTA_BYTES_SMALL);
}

bool plan_is_base_due(struct tally tally) {
    return tally.changed + tally.freed > delta_limit(tally.base) || test_asks_for("new-base");
}

bool plan_has_use_for_base(const json_t *vm) {
    return sharing_for(vm) == SHARE_ALL || test_asks_for("new-base");
}

/* A new base is optional, so it is written only if the reserve and the space for its push remain free. */
static bool may_write_base(const json_t *vm, const char *files, int64_t base_bytes, int64_t other_bytes) {
    return plan_has_use_for_base(vm) && space_can_spare(files, 2 * base_bytes + other_bytes);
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
    if (part->is_layered && plan_is_base_due(*tally) && may_write_base(vm, files, tally->flat, other->bytes) &&
        take_turn_for_base()) {
        part->is_layered = false;
        part->bytes = tally->flat;
    }
}

void plan_forms(const json_t *vm, struct part *memory, struct part *disk, const char *files) {
    plan_smallest(memory, files);
    plan_smallest(disk, files);
    plan_new_base(vm, memory, disk, files);
    plan_new_base(vm, disk, memory, files);
}

/* A hibernate may be the last chance to keep the memory, so it can use all free space. */
void plan_save(const json_t *vm, struct part *memory, struct part *disk, const char *files, bool hibernates) {
    int64_t floor_bytes = hibernates ? 0 : SPACE_FLOOR_BYTES;
    plan_forms(vm, memory, disk, files);
    /* Zeros are not written, but counting them takes a pass over the memory. */
    if (memory->own >= 0 && !memory->is_written && space_missing(files, memory->bytes + disk->bytes, floor_bytes) > 0)
        memory->bytes = nonzero_bytes(memory->own);
    space_require(files, memory->bytes + disk->bytes, floor_bytes, "save a snapshot");
}

struct changes plan_scan_memory(const json_t *vm, struct ram_changes *ram, const char *files) {
    int64_t base_bytes = allocated_bytes(ram->base);
    /* Once a new base is certain, it does not matter which pages have changed. */
    return ram_changes_scan(ram, may_write_base(vm, files, ram->ram.bytes, 0) ? delta_limit(base_bytes) : INT64_MAX);
}
