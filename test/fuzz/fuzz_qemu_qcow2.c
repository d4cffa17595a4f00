/* An overlay is refused with an error, or gives ascending extents that lie within the disk and the file. The input is
 * a list of patches to a valid overlay, so that it reaches the tables; its first byte may also truncate the file. */
#include <endian.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fuzz/fuzz.h"
#include "host/files.h"
#include "machine/qcow2.h"

#define CLUSTER ((int64_t)QCOW2_CLUSTER_BYTES)
#define DISK_BYTES (INT64_C(1025) << 20) /* its last L2 table is half used, and its L1 table takes two clusters */
#define FILE_CLUSTERS 12
#define L1_CLUSTER 3
#define L2_CLUSTER 5
#define PATCH_BYTES 3 /* a big-endian offset, and the byte to put there */

struct seen {
    int64_t file_bytes, end, data_bytes;
    size_t extents;
};

static void check_extent(void *ctx, struct cc_layered_extent extent) {
    struct seen *seen = ctx;
    fuzz_require(extent.offset >= seen->end && extent.length > 0 && extent.length <= DISK_BYTES - extent.offset);
    fuzz_require(extent.offset % CLUSTER == 0 && extent.length % CLUSTER == 0);
    seen->end = extent.offset + extent.length;
    seen->extents++;
    if (extent.delta_offset == CC_LAYERED_ZERO)
        return;
    seen->data_bytes += extent.length;
    fuzz_require(extent.delta_offset > 0 && extent.delta_offset <= seen->file_bytes - extent.length);
    fuzz_require(seen->data_bytes <= seen->file_bytes);
}

static void put_entry(int file, int64_t cluster, int64_t index, int64_t value) {
    const uint64_t entry = htobe64((uint64_t)value);
    fuzz_require(pwrite(file, &entry, sizeof entry, cluster * CLUSTER + index * 8) == sizeof entry);
}

/* It has three extents: two clusters of data, a zero cluster, and one more of data. */
static int valid_overlay(void) {
    int file = memfd_create("overlay", 0);
    fuzz_require(qcow2_create(file, DISK_BYTES, NULL) == 0 && ftruncate(file, FILE_CLUSTERS * CLUSTER) == 0);
    put_entry(file, L1_CLUSTER, 1, L2_CLUSTER * CLUSTER);
    put_entry(file, L2_CLUSTER, 0, 7 * CLUSTER);
    put_entry(file, L2_CLUSTER, 1, 8 * CLUSTER);
    put_entry(file, L2_CLUSTER, 2, 1);
    put_entry(file, L2_CLUSTER, 9, 6 * CLUSTER);
    return file;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    int file = valid_overlay();
    struct cc_err err = {0};
    for (size_t at = 1; at + PATCH_BYTES <= size; at += PATCH_BYTES)
        fuzz_require(pwrite(file, &data[at + 2], 1, data[at] << 8 | data[at + 1]) == 1);
    if (size > 0 && data[0] >= 128)
        fuzz_require(ftruncate(file, (data[0] - 128) * (CLUSTER / 8)) == 0);
    struct seen seen = {.file_bytes = file_size(file)};
    int rc = qcow2_walk(file, DISK_BYTES, (struct visitor){check_extent, &seen}, &err);
    fuzz_require_error(rc, &err);
    if (size < 1 + PATCH_BYTES && seen.file_bytes >= FILE_CLUSTERS * CLUSTER)
        fuzz_require(rc == 0 && seen.extents == 3 && seen.data_bytes == 3 * CLUSTER);
    close(file);
    return 0;
}
