#include "machine/space.h"

#include <sys/param.h>
#include <sys/statvfs.h>

#include "base/free_space.h"
#include "base/json.h"
#include "host/util.h"
#include "meta/space_reserve.h"
#include "store/store.h"

#define MIB (1LL << 20)

int64_t space_missing(const char *directory, int64_t bytes, int64_t floor_bytes) {
    struct statvfs status;
    if (statvfs(directory, &status) || status.f_blocks == 0)
        return 0;
    /* Without a floor, the blocks that are reserved for root count too. */
    uint64_t free_bytes = (floor_bytes ? status.f_bavail : status.f_bfree) * status.f_frsize;
    return MAX(bytes + floor_bytes + cc_unaccounted_bytes(directory) - (int64_t)free_bytes, 0);
}

void space_require(const char *directory, int64_t bytes, int64_t floor_bytes, const char *operation) {
    int64_t missing = space_missing(directory, bytes, floor_bytes);
    if (missing > 0)
        die("%s in %s: No space left on device: it takes %lld MiB and must leave %lld MiB for the host, so %lld MiB "
            "are "
            "missing; free some and try again",
            operation, directory, howmany(bytes, MIB), floor_bytes / MIB, howmany(missing, MIB));
}

int64_t space_reserve(const char *directory) {
    json_t *all cc_cleanup(cc_json_decref_p) = store_list("vms"), *vm;
    struct statvfs status;
    int64_t memory = 0;
    size_t index;
    json_array_foreach (all, index, vm)
        memory += cc_json_int(cc_json_member(vm, "config"), "memory", 0);
    return statvfs(directory, &status) ? 0 : cc_space_reserve((int64_t)(status.f_blocks * status.f_frsize), memory);
}

bool space_can_spare(const char *directory, int64_t bytes) {
    return space_missing(directory, bytes, space_reserve(directory)) == 0;
}
