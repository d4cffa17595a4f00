/* The readers of a v3 index and page map alone. fuzz_oci_pages reaches them through a pull, which is far
 * slower.
 *
 * Input: the frame table of a pack with two frames, then a decompressed map. */
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/alloc.h"
#include "fuzz.h"
#include "oci/page_table.h"

#define PAGES (CC_FRAME_PAGES + 7)
#define PACK_BYTES 5000
#define FRAME_TABLE_BYTES ((size_t)8)

static int file_with(const uint8_t *bytes, size_t count) {
    int fd = memfd_create("fuzz", MFD_CLOEXEC);

    fuzz_require(fd >= 0 && write(fd, bytes, count) == (ssize_t)count);
    return fd;
}

static void read_index(struct cc_page_table *table, const uint8_t *frames) {
    uint8_t index[CC_PAGE_HEADER_BYTES + (size_t)PAGES * CC_SHA256_BYTES + FRAME_TABLE_BYTES] = {0};
    struct cc_pack *pack = cc_page_table_add(table, PAGES);
    struct cc_err err = {0};

    cc_page_header_encode(CC_BLOB_INDEX, 0, 0, index);
    memcpy(index + cc_index_hash_offset(PAGES), frames, FRAME_TABLE_BYTES);
    table->indexes = file_with(index, sizeof index);
    pack->bytes = PACK_BYTES;
    int rc = cc_page_table_read_index(table, pack, &err);
    fuzz_require_error(rc, &err);
    fuzz_require(pack->is_usable == (rc == 0));
    fuzz_require(rc != 0 || (pack->frame_ends[0] > CC_PAGE_HEADER_BYTES && pack->frame_ends[0] < PACK_BYTES &&
                             pack->frame_ends[1] == PACK_BYTES));
}

/* What a pull relies on: the file stays in its directory, and its extents ascend and lie within their packs. */
static void check_file(const struct cc_page_table *table, const struct cc_paged_file *file) {
    struct cc_extent_reader reader;
    uint64_t end = 0;

    fuzz_require(!strchr(file->name, '/') && strcmp(file->name, "..") != 0);
    fuzz_require(cc_page_table_file(table, file->name) == file);
    for (cc_extents_begin(&reader, table->map, file); reader.left > 0;) {
        struct cc_extent extent;
        fuzz_require(cc_extents_next(&reader, &extent, NULL) == 0);
        fuzz_require(extent.page >= end && extent.pack < table->pack_count);
        fuzz_require((uint64_t)extent.slot + extent.count <= table->packs[extent.pack].pages);
        end = (uint64_t)extent.page + extent.count;
    }
    fuzz_require(end == file->end_page);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size < FRAME_TABLE_BYTES)
        return 0;
    struct cc_page_table *table = CC_NEW(struct cc_page_table);
    size_t map_bytes = size - FRAME_TABLE_BYTES;
    struct cc_err err = {0};

    table->map = -1;
    read_index(table, data);
    cc_page_table_add(table, CC_PACK_PAGES_MAX); /* one whose index is not loaded */
    int rc = cc_page_table_read_map(table, file_with(data + FRAME_TABLE_BYTES, map_bytes), (int64_t)map_bytes, &err);
    fuzz_require_error(rc, &err);
    for (uint32_t i = 0; rc == 0 && i < table->file_count; i++)
        check_file(table, &table->files[i]);
    cc_page_table_free(table);
    return 0;
}
