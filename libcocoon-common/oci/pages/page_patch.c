#include "oci/page_patch.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "oci/layered_file.h"
#include "oci/page_cursor.h"
#include "oci/scratch.h"

/* --- the changes of one file -------------------------------------------------------------------------------------- */

struct changes {
    struct cc_page_cursor wanted, present;
    struct cc_sha256 *file_digest, *delta_digest;
    struct cc_layered_extents ranges; /* the ranges in which the file differs from the draft */
    struct cc_buf sources;            /* the encoded extents of the delta, except for `last` */
    struct cc_extent last;
    uint32_t pages, delta_pages;
    bool is_given_up;
};

static void changes_free(struct changes *changes) {
    cc_sha256_free(changes->file_digest);
    cc_sha256_free(changes->delta_digest);
    cc_layered_extents_done(&changes->ranges);
    cc_buf_done(&changes->sources);
    free(changes);
}
CC_DEFINE_CLEANUP(struct changes, changes_free)

static void add_range(struct changes *changes, uint32_t page, int64_t delta_offset) {
    const struct cc_layered_extent range = {(int64_t)(page * CC_PAGE_BYTES), CC_PAGE_BYTES, delta_offset};
    changes->is_given_up |=
        cc_layered_extents_add(&changes->ranges, range, NULL) != 0 || changes->ranges.count > CC_PATCH_EXTENTS_MAX;
}

static void end_source(struct changes *changes) {
    uint8_t record[CC_MAP_EXTENT_BYTES];
    cc_extent_encode(&changes->last, record);
    changes->is_given_up |= changes->last.count > 0 && cc_buf_append(&changes->sources, record, sizeof record) != 0;
}

static void add_wanted_page(struct changes *changes) {
    const struct cc_extent *from = &changes->wanted.rest;
    if (from->pack != changes->last.pack || from->slot != changes->last.slot + changes->last.count) {
        end_source(changes);
        changes->last = (struct cc_extent){changes->delta_pages, 0, from->pack, from->slot};
    }
    changes->last.count++;
    add_range(changes, from->page, (int64_t)(changes->delta_pages * CC_PAGE_BYTES));
    cc_page_digest_add(changes->delta_digest, changes->delta_pages++, changes->wanted.hashes[changes->wanted.at]);
}

static int compare_page(struct changes *changes, struct cc_err *err) {
    struct cc_page_cursor *wanted = &changes->wanted, *present = &changes->present;
    if (present->rest.page < wanted->rest.page) {
        add_range(changes, present->rest.page, CC_LAYERED_ZERO);
        return cc_page_cursor_advance(present, err);
    }
    bool is_in_draft = present->rest.page == wanted->rest.page;
    if (!is_in_draft || memcmp(wanted->hashes[wanted->at], present->hashes[present->at], CC_SHA256_BYTES) != 0)
        add_wanted_page(changes);
    cc_page_digest_add(changes->file_digest, wanted->rest.page, wanted->hashes[wanted->at]);
    changes->pages++;
    int rc = is_in_draft ? cc_page_cursor_advance(present, err) : 0;
    return rc ? rc : cc_page_cursor_advance(wanted, err);
}

/* Compares a file with the draft's. The file stays whole if more than half of its pages differ, because a delta is
 * written twice and would then be slower. */
static int compare(struct changes *changes, const struct cc_paged_file *file, struct cc_err *err) {
    uint8_t digest[CC_SHA256_BYTES];
    int rc = 0;
    while (rc == 0 && !changes->is_given_up && MIN(changes->wanted.rest.page, changes->present.rest.page) != CC_NO_PAGE)
        rc = compare_page(changes, err);
    end_source(changes);
    changes->is_given_up |= changes->delta_pages > changes->pages / 2;
    if (rc || changes->is_given_up)
        return rc;
    cc_sha256_final(changes->file_digest, digest);
    if (memcmp(digest, file->digest, sizeof digest) != 0)
        return cc_err_set(err, CC_PROTOCOL, "the pages of file %.100s are not those that its map records", file->name);
    return 0;
}

/* --- the new map and plan ----------------------------------------------------------------------------------------- */

struct job {
    struct cc_page_table *table;
    const struct cc_page_table *draft;
    struct cc_pull_plan *plan; /* has space for one more entry for each file */
    struct cc_arena *arena;
    int map, list; /* scratch files */
    int64_t map_bytes;
};

static int append(struct job *job, const void *bytes, size_t count, struct cc_err *err) {
    job->map_bytes += (int64_t)count;
    return cc_scratch_write(job->map, job->map_bytes - (int64_t)count, bytes, count, err);
}

static int keep_whole(struct job *job, const struct cc_paged_file *file, struct cc_err *err) {
    uint8_t records[CC_EXTENTS_BUFFERED * CC_MAP_EXTENT_BYTES];
    int rc = 0;
    for (size_t done = 0, total = file->extent_count * CC_MAP_EXTENT_BYTES; rc == 0 && done < total;) {
        size_t count = MIN(total - done, sizeof records);
        rc = cc_scratch_read(job->table->map, file->extents_at + (int64_t)done, records, count, err);
        if (rc == 0)
            rc = append(job, records, count, err);
        done += count;
    }
    return rc;
}

static int add_list(struct job *job, const struct cc_pull_file *entry, const struct changes *changes,
                    struct cc_err *err) {
    if (ftruncate(job->list, 0) != 0)
        return cc_err_set(err, CC_IO, "empty the list of extents");
    int rc = cc_layered_extents_write(&changes->ranges, job->list, err);
    int64_t bytes = MAX(lseek(job->list, 0, SEEK_END), 0);
    char *content = CC_ARENA_ARRAY(job->arena, char, (size_t)bytes + 1);
    job->plan->files[job->plan->file_count++] =
        (struct cc_pull_file){.name = cc_arena_printf(job->arena, "%s" CC_LAYERED_EXTENTS, entry->name),
                              .mode = entry->mode,
                              .size = bytes,
                              .content = content};
    return rc ? rc : cc_scratch_read(job->list, 0, content, (size_t)bytes, err);
}

/* Appends the file's extents to the new map. If they are those of a delta, *file and *entry become the delta's. */
static int plan_file(struct job *job, struct cc_paged_file *file, struct cc_pull_file *entry, struct cc_err *err) {
    const char *delta_name = cc_arena_printf(job->arena, "%s" CC_LAYERED_DELTA, entry->name);
    int64_t bytes = entry->sparse_map ? entry->sparse_size : entry->size;
    if (cc_layered_owner(entry->name))
        return cc_err_set(err, CC_PROTOCOL, "%s is part of a layered file", entry->name);
    if (!cc_layered_owner(delta_name) || !cc_page_table_file(job->draft, entry->name))
        return keep_whole(job, file, err);
    struct changes *changes cc_cleanup(changes_free_p) = CC_NEW(struct changes);
    changes->file_digest = cc_sha256_new();
    changes->delta_digest = cc_sha256_new();
    changes->ranges = (struct cc_layered_extents){.file_bytes = bytes, .base_bytes = bytes};
    cc_buf_init(&changes->sources, CC_PATCH_EXTENTS_MAX * CC_MAP_EXTENT_BYTES);
    int rc = cc_page_cursor_begin(&changes->wanted, job->table, entry->name, err);
    if (rc == 0)
        rc = cc_page_cursor_begin(&changes->present, job->draft, entry->name, err);
    if (rc == 0)
        rc = compare(changes, file, err);
    if (rc || changes->is_given_up)
        return rc ? rc : keep_whole(job, file, err);
    rc = add_list(job, entry, changes, err);
    snprintf(file->name, sizeof file->name, "%s", delta_name);
    cc_sha256_final(changes->delta_digest, file->digest);
    file->extent_count = (uint32_t)(changes->sources.len / CC_MAP_EXTENT_BYTES);
    *entry = (struct cc_pull_file){
        .name = delta_name, .mode = entry->mode, .size = (int64_t)(changes->delta_pages * CC_PAGE_BYTES)};
    return rc ? rc : append(job, changes->sources.data, changes->sources.len, err);
}

static int rewrite(void *arg, struct cc_err *err) {
    struct job *job = arg;
    struct cc_page_table *table = job->table;
    uint8_t header[CC_MAP_FILES_OFFSET], record[CC_MAP_FILE_BYTES];
    int rc = cc_scratch_read(table->map, 0, header, sizeof header, err);
    if (rc == 0)
        rc = append(job, header, sizeof header, err);
    job->map_bytes += (int64_t)(table->file_count * sizeof record);
    for (uint32_t i = 0; rc == 0 && i < table->file_count; i++) {
        struct cc_paged_file file = table->files[i];
        rc = plan_file(job, &file, &job->plan->files[i], err);
        cc_paged_file_encode(&file, record);
        if (rc == 0)
            rc = cc_scratch_write(job->map, (int64_t)(sizeof header + i * sizeof record), record, sizeof record, err);
    }
    if (rc)
        return rc;
    int map = job->map;
    job->map = -1;
    return cc_page_table_read_map(table, map, job->map_bytes, err);
}

int cc_page_patch_plan(struct cc_page_table *table, const struct cc_page_table *draft, const char *spool_directory,
                       struct cc_pull_plan *plan, struct cc_arena *arena, struct cc_err *err) {
    struct job job = {.table = table, .draft = draft, .plan = plan, .arena = arena, .map = -1, .list = -1};
    struct cc_pull_file *files = CC_ARENA_ARRAY(arena, struct cc_pull_file, 2 * plan->file_count + 1);
    plan->files = memcpy(files, plan->files, plan->file_count * sizeof *files);
    int rc = cc_scratch_open(spool_directory, &job.map, err);
    if (rc == 0)
        rc = cc_scratch_open(spool_directory, &job.list, err);
    if (rc == 0)
        rc = cc_work(rewrite, &job, err);
    cc_fd_close(job.map);
    cc_fd_close(job.list);
    return rc;
}
