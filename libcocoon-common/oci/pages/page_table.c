#include "oci/page_table.h"

#include <inttypes.h>
#include <string.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "oci/encryption.h"
#include "oci/media_types.h"
#include "oci/scratch.h"
#include "oci/snapshot_config.h"

int cc_page_table_new(const char *spool_directory, struct cc_page_table **ret, struct cc_err *err) {
    int fd = -1;
    int rc = cc_scratch_open(spool_directory, &fd, err);
    if (rc)
        return rc;
    *ret = CC_NEW(struct cc_page_table);
    (*ret)->indexes = fd;
    (*ret)->map = -1;
    return 0;
}

void cc_page_table_free(struct cc_page_table *table) {
    if (!table)
        return;
    cc_fd_close(table->indexes);
    cc_fd_close(table->map);
    cc_arena_done(&table->arena);
    free(table->packs);
    free(table->files);
    free(table);
}

struct cc_pack *cc_page_table_add(struct cc_page_table *table, uint32_t pages) {
    if (table->pack_count == table->pack_capacity) {
        table->pack_capacity = table->pack_capacity ? 2 * table->pack_capacity : 8;
        table->packs = cc_xrealloc(table->packs, table->pack_capacity * sizeof *table->packs);
    }
    struct cc_pack *pack = &table->packs[table->pack_count++];
    *pack = (struct cc_pack){.pages = pages,
                             .index_at = table->index_bytes,
                             .frame_ends = CC_ARENA_ARRAY(&table->arena, uint32_t, cc_frames_of(pages))};
    table->index_bytes += cc_index_bytes(pages);
    return pack;
}

const struct cc_paged_file *cc_page_table_file(const struct cc_page_table *table, const char *name) {
    for (uint32_t i = 0; i < table->file_count; i++)
        if (strcmp(table->files[i].name, name) == 0)
            return &table->files[i];
    return NULL;
}

/* --- layers and indexes ------------------------------------------------------------------------------------------- */

static bool is_encrypted(const struct cc_descriptor *layer) {
    return cc_text_ends_with(layer->media_type, CC_TYPE_ENCRYPTED_SUFFIX);
}

static int check_layer(const struct cc_manifest *manifest, size_t i, struct cc_err *err) {
    const struct cc_descriptor *layer = &manifest->layers[i];
    const char *wanted = i == 0 ? CC_TYPE_PAGE_MAP : i % 2 == 1 ? CC_TYPE_PACK_INDEX : CC_TYPE_PACK;
    /* An index is encrypted if its pack is. */
    bool has_suffix = cc_manifest_key(manifest) && (i == 0 || is_encrypted(&manifest->layers[i + i % 2]));
    const char *suffix = has_suffix ? CC_TYPE_ENCRYPTED_SUFFIX : "";
    if (!cc_text_starts_with(layer->media_type, wanted) || strcmp(layer->media_type + strlen(wanted), suffix) != 0)
        return cc_err_set(err, CC_PROTOCOL, "layer %zu has mediaType \"%.100s\", not %s%s", i, layer->media_type,
                          wanted, suffix);
    if (!cc_digest_is_valid(layer->digest) || layer->size <= 0)
        return cc_err_set(err, CC_PROTOCOL, "layer %zu has a malformed digest or size", i);
    return 0;
}

static int take_pack(struct cc_page_table *table, const struct cc_descriptor *index, const struct cc_descriptor *layer,
                     struct cc_err *err) {
    uint32_t pages = cc_index_pages(index->size - (is_encrypted(index) ? (int64_t)CC_CIPHER_TAG_BYTES : 0));
    int32_t generation = 0;
    if (pages == 0)
        return cc_err_set(err, CC_PROTOCOL, "blob %s has a size that no index has", index->digest);
    if (layer->size > (int64_t)(CC_PAGE_HEADER_BYTES + cc_frames_of(pages) * CC_FRAME_STORED_BYTES_MAX))
        return cc_err_set(err, CC_PROTOCOL, "blob %s is too large for its index", layer->digest);
    if (!cc_parse_int32(cc_strmap_text(&layer->annotations, CC_ANNOTATION_PACK_GENERATION), 0, INT32_MAX, &generation))
        return cc_err_set(err, CC_PROTOCOL, "blob %s lacks " CC_ANNOTATION_PACK_GENERATION, layer->digest);
    struct cc_pack *pack = cc_page_table_add(table, pages);
    memcpy(pack->digest, layer->digest, CC_DIGEST_BYTES);
    memcpy(pack->index_digest, index->digest, CC_DIGEST_BYTES);
    pack->origin = cc_arena_strdup(&table->arena, cc_strmap_text(&layer->annotations, CC_ANNOTATION_PACK_ORIGIN));
    pack->generation = (uint32_t)generation;
    pack->bytes = layer->size;
    pack->is_encrypted = is_encrypted(layer);
    return 0;
}

int cc_page_table_take_layers(struct cc_page_table *table, const struct cc_manifest *manifest, struct cc_err *err) {
    int rc = 0;
    table->is_encrypted = cc_manifest_key(manifest) != NULL;
    if (manifest->layer_count % 2 == 0)
        return cc_err_set(err, CC_PROTOCOL, "the layers are not a page map followed by pairs of index and pack");
    if (manifest->layer_count / 2 > CC_PACKS_MAX)
        return cc_err_set(err, CC_LIMIT, "more than %u packs", CC_PACKS_MAX);
    for (size_t i = 0; rc == 0 && i < manifest->layer_count; i++)
        rc = check_layer(manifest, i, err);
    for (size_t i = 1; rc == 0 && i < manifest->layer_count; i += 2)
        rc = take_pack(table, &manifest->layers[i], &manifest->layers[i + 1], err);
    return rc;
}

void cc_page_table_take_keys(struct cc_page_table *table, const struct cc_cipher_key *keys) {
    if (!keys)
        return;
    table->map_key = keys[0];
    for (uint32_t i = 0; i < table->pack_count; i++)
        table->packs[i].key = keys[i + 1];
}

int cc_page_table_read_index(const struct cc_page_table *table, struct cc_pack *pack, struct cc_err *err) {
    uint8_t header[CC_PAGE_HEADER_BYTES], ends[4 * CC_PACK_FRAMES_MAX];
    uint32_t frames = cc_frames_of(pack->pages);
    int rc = cc_scratch_read(table->indexes, pack->index_at, header, sizeof header, err);
    if (rc == 0 && !cc_page_header_is(CC_BLOB_INDEX, header))
        rc = cc_err_set(err, CC_PROTOCOL, "it is not an index");
    if (rc == 0)
        rc = cc_scratch_read(table->indexes, pack->index_at + cc_index_hash_offset(pack->pages), ends,
                             4 * (size_t)frames, err);
    if (rc == 0)
        rc = cc_index_parse_frames(ends, frames, pack->bytes, pack->frame_ends, err);
    pack->is_usable = rc == 0;
    return rc;
}

/* --- the map ------------------------------------------------------------------------------------------------------ */

void cc_extents_begin(struct cc_extent_reader *reader, int fd, const struct cc_paged_file *file) {
    reader->fd = fd;
    reader->at = file ? file->extents_at : 0;
    reader->left = file ? file->extent_count : 0;
    reader->next = reader->count = 0;
}

int cc_extents_next(struct cc_extent_reader *reader, struct cc_extent *ret, struct cc_err *err) {
    if (reader->next == reader->count) {
        size_t count = reader->left < CC_EXTENTS_BUFFERED ? reader->left : CC_EXTENTS_BUFFERED;
        int rc = cc_scratch_read(reader->fd, reader->at, reader->buffer, count * CC_MAP_EXTENT_BYTES, err);
        if (rc)
            return rc;
        reader->at += (int64_t)(count * CC_MAP_EXTENT_BYTES);
        reader->count = count;
        reader->next = 0;
    }
    *ret = cc_extent_parse(reader->buffer + CC_MAP_EXTENT_BYTES * reader->next++);
    reader->left--;
    return 0;
}

static int read_files(struct cc_page_table *table, struct cc_err *err) {
    uint8_t header[CC_MAP_FILES_OFFSET], record[CC_MAP_FILE_BYTES];
    if (table->map_bytes < (int64_t)sizeof header)
        return cc_err_set(err, CC_PROTOCOL, "it is not a page map");
    int rc = cc_scratch_read(table->map, 0, header, sizeof header, err);
    if (rc)
        return rc;
    uint32_t count = cc_le32(header + CC_PAGE_HEADER_BYTES);
    int64_t at = (int64_t)(CC_MAP_FILES_OFFSET + count * CC_MAP_FILE_BYTES);
    if (!cc_page_header_is(CC_BLOB_MAP, header) || at > table->map_bytes)
        return cc_err_set(err, CC_PROTOCOL, "it is not a page map");
    if (count > CC_SNAPSHOT_FILES_MAX)
        return cc_err_set(err, CC_LIMIT, "more than %d files", CC_SNAPSHOT_FILES_MAX);
    table->files = cc_xcalloc((size_t)count + 1, sizeof *table->files);
    for (uint32_t i = 0; i < count; i++) {
        struct cc_paged_file *file = &table->files[i];
        rc =
            cc_scratch_read(table->map, (int64_t)(CC_MAP_FILES_OFFSET + i * sizeof record), record, sizeof record, err);
        if (rc == 0)
            rc = cc_paged_file_parse(record, file, err);
        if (rc == 0 && cc_page_table_file(table, file->name))
            rc = cc_err_set(err, CC_PROTOCOL, "it has file %.100s twice", file->name);
        if (rc)
            return rc;
        file->extents_at = at;
        at += (int64_t)file->extent_count * (int64_t)CC_MAP_EXTENT_BYTES;
        table->file_count++;
    }
    return at == table->map_bytes ? 0 : cc_err_set(err, CC_PROTOCOL, "its size does not match its extents");
}

/* Pages compress differently, so each is weighed by its frame. */
static void count_live(struct cc_pack *pack, uint32_t slot, uint32_t count) {
    pack->live_pages += count;
    while (pack->is_usable && count > 0) {
        uint32_t frame = slot / CC_FRAME_PAGES, first = frame * CC_FRAME_PAGES;
        uint32_t pages = pack->pages - first < CC_FRAME_PAGES ? pack->pages - first : CC_FRAME_PAGES;
        uint32_t part = first + pages - slot < count ? first + pages - slot : count;
        int64_t bytes =
            pack->frame_ends[frame] - (frame > 0 ? pack->frame_ends[frame - 1] : (uint32_t)CC_PAGE_HEADER_BYTES);
        pack->live_bytes += ((bytes + 4) * part + pages - 1) / pages + (int64_t)part * CC_SHA256_BYTES;
        slot += part;
        count -= part;
    }
}

static int take_extent(struct cc_page_table *table, struct cc_paged_file *file, const struct cc_extent *extent,
                       uint32_t *ranks, struct cc_err *err) {
    if (extent->count == 0 || extent->page < file->end_page || extent->count > UINT32_MAX - extent->page)
        return cc_err_set(err, CC_PROTOCOL, "the extents of file %.100s do not ascend", file->name);
    struct cc_pack *pack = extent->pack < table->pack_count ? &table->packs[extent->pack] : NULL;
    if (!pack || extent->slot > pack->pages || extent->count > pack->pages - extent->slot ||
        extent->count > pack->pages - pack->live_pages)
        return cc_err_set(err, CC_PROTOCOL, "page %" PRIu32 " of file %.100s is in no pack", extent->page, file->name);
    if (pack->rank == CC_PACK_UNUSED) {
        pack->rank = (*ranks)++;
        pack->live_bytes = 2 * CC_PAGE_HEADER_BYTES;
    }
    file->end_page = extent->page + extent->count;
    count_live(pack, extent->slot, extent->count);
    return 0;
}

int cc_page_table_read_map(struct cc_page_table *table, int take_fd, int64_t bytes, struct cc_err *err) {
    struct cc_extent_reader reader;
    uint32_t ranks = 0;
    cc_fd_close(table->map);
    free(cc_take(table->files));
    table->file_count = 0;
    table->map = take_fd;
    table->map_bytes = bytes;
    for (uint32_t i = 0; i < table->pack_count; i++) {
        table->packs[i].live_pages = 0;
        table->packs[i].live_bytes = 0;
        table->packs[i].rank = CC_PACK_UNUSED;
    }
    int rc = read_files(table, err);
    for (uint32_t i = 0; rc == 0 && i < table->file_count; i++) {
        for (cc_extents_begin(&reader, table->map, &table->files[i]); rc == 0 && reader.left > 0;) {
            struct cc_extent extent;
            rc = cc_extents_next(&reader, &extent, err);
            if (rc == 0)
                rc = take_extent(table, &table->files[i], &extent, &ranks, err);
        }
    }
    return rc;
}
