#include "oci/page_diff.h"

#include <stdio.h>
#include <string.h>

#include "aio/loop.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "base/file.h"
#include "oci/scratch.h"

/* In the draft of the map, where the slot counts all new pages: packs are cut later, by their compressed size. */
#define PACK_NEW UINT32_MAX

struct extent_writer {
    int fd;
    int64_t at;
    uint32_t written; /* of the present file */
    size_t count;
    uint8_t buffer[CC_EXTENTS_BUFFERED * CC_MAP_EXTENT_BYTES];
};

struct cc_page_diff {
    struct cc_page_table *table;
    uint32_t old_packs;
    bool *is_used; /* of each old pack */
    uint8_t header[CC_MAP_FILES_OFFSET];
    struct extent_writer draft, map;
    struct cc_paged_file *files;
    uint32_t file_count, file_capacity, new_pages;

    /* Of the present file. */
    struct cc_sha256 *digest; /* NULL between files */
    struct cc_extent run;     /* not written yet; count 0 = none */
    struct cc_extent_reader old_extents;
    struct cc_extent old;
    uint32_t known_page, known_count; /* the pages whose old hashes are in `known` */
    uint8_t known[CC_FRAME_PAGES][CC_SHA256_BYTES];
};

int cc_page_diff_new(struct cc_page_table *table, const char *spool_directory, struct cc_page_diff **ret,
                     struct cc_err *err) {
    struct cc_page_diff *diff cc_cleanup(cc_page_diff_free_p) = CC_NEW(struct cc_page_diff);
    uint64_t salt = cc_random();
    diff->table = table;
    diff->old_packs = table->pack_count;
    diff->is_used = cc_xcalloc((size_t)table->pack_count + 1, sizeof *diff->is_used);
    diff->draft.fd = diff->map.fd = -1;
    cc_page_header_encode(CC_BLOB_MAP, salt, cc_random(), diff->header);
    int rc = cc_scratch_open(spool_directory, &diff->draft.fd, err);
    if (rc == 0)
        rc = cc_scratch_open(spool_directory, &diff->map.fd, err);
    if (rc == 0)
        *ret = cc_take(diff);
    return rc;
}

void cc_page_diff_free(struct cc_page_diff *diff) {
    if (!diff)
        return;
    cc_fd_close(diff->draft.fd);
    cc_fd_close(diff->map.fd);
    cc_sha256_free(diff->digest);
    free(diff->is_used);
    free(diff->files);
    free(diff);
}

static int flush(struct extent_writer *writer, struct cc_err *err) {
    size_t bytes = writer->count * CC_MAP_EXTENT_BYTES;
    int rc = cc_scratch_write(writer->fd, writer->at, writer->buffer, bytes, err);
    writer->at += (int64_t)bytes;
    writer->count = 0;
    return rc;
}

static int put(struct extent_writer *writer, const struct cc_extent *extent, struct cc_err *err) {
    cc_extent_encode(extent, writer->buffer + CC_MAP_EXTENT_BYTES * writer->count++);
    writer->written++;
    return writer->count == CC_EXTENTS_BUFFERED ? flush(writer, err) : 0;
}

/* --- comparing ---------------------------------------------------------------------------------------------------- */

static void begin_file(struct cc_page_diff *diff, const char *name) {
    if (diff->file_count == diff->file_capacity) {
        diff->file_capacity = diff->file_capacity ? 2 * diff->file_capacity : 8;
        diff->files = cc_xrealloc(diff->files, diff->file_capacity * sizeof *diff->files);
    }
    struct cc_paged_file *file = &diff->files[diff->file_count++];
    *file = (struct cc_paged_file){.extents_at = diff->draft.at};
    snprintf(file->name, sizeof file->name, "%s", name);
    diff->digest = cc_sha256_new();
    diff->run = diff->old = (struct cc_extent){0};
    diff->draft.written = diff->known_count = 0;
    cc_extents_begin(&diff->old_extents, diff->table->map, cc_page_table_file(diff->table, name));
}

static int end_file(struct cc_page_diff *diff, struct cc_err *err) {
    struct cc_paged_file *file = &diff->files[diff->file_count - 1];
    int rc = diff->run.count > 0 ? put(&diff->draft, &diff->run, err) : 0;
    file->extent_count = diff->draft.written;
    cc_sha256_final(diff->digest, file->digest);
    cc_sha256_free(cc_take(diff->digest));
    return rc ? rc : flush(&diff->draft, err);
}

/* *ret: the hash of that page in diff->old; NULL when no usable pack has the page. */
static int find_old(struct cc_page_diff *diff, uint32_t page, const uint8_t **ret, struct cc_err *err) {
    struct cc_extent *old = &diff->old;
    int rc = 0;
    *ret = NULL;
    while (rc == 0 && page >= old->page + old->count && diff->old_extents.left > 0)
        rc = cc_extents_next(&diff->old_extents, old, err);
    if (rc || page < old->page || page >= old->page + old->count || !diff->table->packs[old->pack].is_usable)
        return rc;
    if (diff->known_count == 0 || page - diff->known_page >= diff->known_count) {
        uint32_t left = old->page + old->count - page;
        int64_t at = diff->table->packs[old->pack].index_at + cc_index_hash_offset(old->slot + page - old->page);
        diff->known_page = page;
        diff->known_count = left < CC_FRAME_PAGES ? left : CC_FRAME_PAGES;
        rc = cc_scratch_read(diff->table->indexes, at, diff->known, (size_t)diff->known_count * CC_SHA256_BYTES, err);
    }
    *ret = diff->known[page - diff->known_page];
    return rc;
}

static int place(struct cc_page_diff *diff, uint32_t page, uint32_t pack, uint32_t slot, struct cc_err *err) {
    struct cc_extent *run = &diff->run;
    if (run->count > 0 && run->pack == pack && run->page + run->count == page && run->slot + run->count == slot) {
        run->count++;
        return 0;
    }
    int rc = run->count > 0 ? put(&diff->draft, run, err) : 0;
    *run = (struct cc_extent){page, 1, pack, slot};
    return rc;
}

int cc_page_diff_take(struct cc_page_diff *diff, const struct cc_page_batch *batch, bool ret_is_new[CC_FRAME_PAGES],
                      struct cc_err *err) {
    if (!diff->digest)
        begin_file(diff, batch->file);
    for (uint32_t i = 0; i < batch->count; i++) {
        uint32_t page = batch->numbers[i];
        const uint8_t *old_hash;
        int rc = find_old(diff, page, &old_hash, err);
        if (rc)
            return rc;
        cc_page_digest_add(diff->digest, page, batch->hashes[i]);
        ret_is_new[i] = !old_hash || memcmp(old_hash, batch->hashes[i], CC_SHA256_BYTES) != 0;
        if (!ret_is_new[i])
            diff->is_used[diff->old.pack] = true;
        rc = ret_is_new[i] ? place(diff, page, PACK_NEW, diff->new_pages++, err)
                           : place(diff, page, diff->old.pack, diff->old.slot + page - diff->old.page, err);
        if (rc)
            return rc;
    }
    return batch->is_last ? end_file(diff, err) : 0;
}

/* --- the final map ------------------------------------------------------------------------------------------------ */

struct numbering {
    uint32_t *of_old;          /* the number of each old pack that stays */
    uint32_t pack, first_page; /* the new pack that is being filled, and its first among the new pages */
};

static void drop_unused(struct cc_page_diff *diff, struct numbering *numbering) {
    struct cc_page_table *table = diff->table;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < table->pack_count; i++) {
        if (i == diff->old_packs)
            numbering->pack = kept;
        if (i < diff->old_packs)
            numbering->of_old[i] = kept;
        if (i >= diff->old_packs || diff->is_used[i])
            table->packs[kept++] = table->packs[i];
    }
    table->pack_count = kept;
}

static int translate(struct cc_page_diff *diff, struct numbering *numbering, struct cc_extent extent,
                     struct cc_err *err) {
    int rc = 0;
    if (extent.pack != PACK_NEW) {
        extent.pack = numbering->of_old[extent.pack];
        return put(&diff->map, &extent, err);
    }
    while (rc == 0 && extent.count > 0) {
        cc_assert(numbering->pack < diff->table->pack_count);
        uint32_t pages = diff->table->packs[numbering->pack].pages, slot = extent.slot - numbering->first_page;
        uint32_t part = pages - slot < extent.count ? pages - slot : extent.count;
        rc = put(&diff->map, &(struct cc_extent){extent.page, part, numbering->pack, slot}, err);
        extent = (struct cc_extent){extent.page + part, extent.count - part, PACK_NEW, extent.slot + part};
        if (slot + part == pages) {
            numbering->first_page += pages;
            numbering->pack++;
        }
    }
    return rc;
}

static int write_file(struct cc_page_diff *diff, struct numbering *numbering, uint32_t index, struct cc_err *err) {
    struct cc_paged_file file = diff->files[index];
    uint8_t record[CC_MAP_FILE_BYTES];
    int rc = 0;
    diff->map.written = 0;
    for (cc_extents_begin(&diff->old_extents, diff->draft.fd, &file); rc == 0 && diff->old_extents.left > 0;) {
        struct cc_extent extent;
        rc = cc_extents_next(&diff->old_extents, &extent, err);
        if (rc == 0)
            rc = translate(diff, numbering, extent, err);
    }
    file.extent_count = diff->map.written;
    cc_paged_file_encode(&file, record);
    int64_t at = (int64_t)(CC_MAP_FILES_OFFSET + index * sizeof record);
    return rc ? rc : cc_scratch_write(diff->map.fd, at, record, sizeof record, err);
}

int cc_page_diff_commit(struct cc_page_diff *diff, struct cc_err *err) {
    struct numbering numbering = {.of_old = cc_xcalloc((size_t)diff->old_packs + 1, sizeof *numbering.of_old)};
    drop_unused(diff, &numbering);
    cc_le32_put(diff->header + CC_PAGE_HEADER_BYTES, diff->file_count);
    diff->map.at = (int64_t)(CC_MAP_FILES_OFFSET + diff->file_count * CC_MAP_FILE_BYTES);
    int rc = cc_scratch_write(diff->map.fd, 0, diff->header, sizeof diff->header, err);
    for (uint32_t i = 0; rc == 0 && i < diff->file_count; i++)
        rc = write_file(diff, &numbering, i, err);
    free(numbering.of_old);
    if (rc == 0)
        rc = flush(&diff->map, err);
    if (rc)
        return rc;
    int fd = diff->map.fd;
    diff->map.fd = -1;
    /* Read as a pull reads it, so that no map is pushed which a pull would refuse. */
    return cc_page_table_read_map(diff->table, fd, diff->map.at, err);
}
