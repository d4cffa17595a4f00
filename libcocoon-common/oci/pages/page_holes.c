#include "oci/page_holes.h"

#include <inttypes.h>

#include "oci/tar.h"

#define HOLES_MAX 16384 /* so that the map fits into a PAX block */
/* The CLI writes all bytes of a sparse entry, so the zeros that stay in it may add only an eighth to its data. */
#define ZERO_SHARE 8

struct search {
    struct cc_extent_reader extents;
    struct cc_buf *map;
    int64_t file_bytes, data_bytes, body_bytes;
};

static void add_segment(struct search *search, int64_t begin, int64_t end) {
    end = end < search->file_bytes ? end : search->file_bytes;
    if (begin == end)
        return;
    cc_ignore(cc_buf_printf(search->map, "%s{\"o\":%" PRId64 ",\"l\":%" PRId64 "}", search->body_bytes > 0 ? "," : "",
                            begin, end - begin),
              "a map that has overflown is not used");
    search->body_bytes += end - begin;
}

static int list_segments(void *arg, struct cc_err *err) {
    struct search *search = arg;
    int64_t gap_bytes_max = search->extents.left < HOLES_MAX ? 0 : search->file_bytes / HOLES_MAX;
    int64_t begin = 0, end = 0;
    while (search->extents.left > 0) {
        struct cc_extent extent;
        int rc = cc_extents_next(&search->extents, &extent, err);
        if (rc)
            return rc;
        int64_t offset = (int64_t)(extent.page * CC_PAGE_BYTES), bytes = (int64_t)(extent.count * CC_PAGE_BYTES);
        if (offset - end > gap_bytes_max) {
            add_segment(search, begin, end);
            begin = offset;
        }
        end = offset + bytes;
        search->data_bytes += bytes;
    }
    add_segment(search, begin, end);
    return 0;
}

int cc_page_holes_find(const struct cc_page_table *table, struct cc_pull_file *file, struct cc_arena *arena,
                       struct cc_err *err) {
    if (file->sparse_map)
        return 0;
    struct cc_buf map cc_cleanup(cc_buf_done);
    struct search search = {.map = &map, .file_bytes = file->size};
    cc_buf_init(&map, CC_TAR_PAX_BYTES_MAX / 4 * 3);
    cc_extents_begin(&search.extents, table->map, cc_page_table_file(table, file->name));
    int rc = cc_work(list_segments, &search, err);
    if (rc || map.overflown || search.body_bytes == 0 || search.body_bytes == file->size ||
        search.body_bytes - search.data_bytes > search.data_bytes / ZERO_SHARE)
        return rc;
    file->sparse_map = cc_arena_printf(arena, "[%s]", map.data);
    file->sparse_size = file->size;
    file->size = search.body_bytes;
    return 0;
}
