/* Compares a file of an archive that is in memory with the bytes that it should have. */
#ifndef TEST_ARCHIVE_CHECKS_H
#define TEST_ARCHIVE_CHECKS_H

#include "oci/tar.h"
#include "pages_scene.h"

/* wanted: NULL = zeros. */
static inline void expect_file(const struct cc_buf *archive, const char *name, const void *wanted, size_t bytes) {
    struct cc_tar_reader *reader cc_cleanup(cc_tar_reader_free_p) = cc_tar_reader_new();
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    char *found cc_cleanup(cc_free_p) = cc_xcalloc(bytes + 1, 1);
    struct cc_file_layout layout;
    enum cc_tar_event event;
    const char *data = NULL;
    size_t count = 0;
    cc_tar_reader_feed(reader, archive->data, archive->len);
    do {
        CHECK_OK(cc_tar_reader_next(reader, &event, &data, &count, &err));
        ck_assert(event != CC_TAR_END && event != CC_TAR_NEED_INPUT);
    } while (event != CC_TAR_ENTRY || strcmp(cc_tar_reader_entry(reader)->name, name) != 0);
    const struct cc_tar_entry *entry = cc_tar_reader_entry(reader);
    CHECK_OK(cc_file_layout_parse(entry->sparse_map, entry->sparse_size, entry->size, &arena, &layout, &err));
    ck_assert_int_eq(layout.file_bytes, bytes);
    CHECK_OK(cc_tar_reader_next(reader, &event, &data, &count, &err));
    for (size_t i = 0; i < layout.count; data += layout.segments[i++].length)
        memcpy(found + layout.segments[i].offset, data, (size_t)layout.segments[i].length);
    ck_assert(memcmp(found, wanted ? wanted : found + 1, bytes) == 0);
}

#endif
