#include "oci/page_cursor.h"

#include <sys/param.h>

#include "oci/scratch.h"

static int load(struct cc_page_cursor *cursor, struct cc_err *err) {
    if (cursor->rest.count == 0 && cursor->extents.left == 0) {
        cursor->rest.page = CC_NO_PAGE;
        return 0;
    }
    int rc = cursor->rest.count == 0 ? cc_extents_next(&cursor->extents, &cursor->rest, err) : 0;
    if (rc)
        return rc;
    cursor->at = 0;
    cursor->count = MIN(cursor->rest.count, CC_FRAME_PAGES);
    return cc_scratch_read(cursor->table->indexes,
                           cursor->table->packs[cursor->rest.pack].index_at + cc_index_hash_offset(cursor->rest.slot),
                           cursor->hashes, (size_t)cursor->count * CC_SHA256_BYTES, err);
}

int cc_page_cursor_begin(struct cc_page_cursor *cursor, const struct cc_page_table *table, const char *name,
                         struct cc_err *err) {
    cursor->table = table;
    cursor->rest = (struct cc_extent){0};
    cc_extents_begin(&cursor->extents, table->map, cc_page_table_file(table, name));
    return load(cursor, err);
}

int cc_page_cursor_advance(struct cc_page_cursor *cursor, struct cc_err *err) {
    cursor->rest.page++;
    cursor->rest.slot++;
    cursor->rest.count--;
    return ++cursor->at < cursor->count ? 0 : load(cursor, err);
}
