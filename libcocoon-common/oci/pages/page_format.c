#include "oci/page_format.h"

#include <inttypes.h>
#include <string.h>

#include "base/json.h"
#include "oci/snapshot_config.h"
#include "oci/tar.h"

#define MAGIC_BYTES 8

/* That of a pack opens a skippable zstd frame of 16 bytes, so that `zstd -d` turns a pack into its pages. */
static const uint8_t magics[][MAGIC_BYTES] = {
    [CC_BLOB_PACK] = {0x53, 0x2a, 0x4d, 0x18, 16, 0, 0, 0},
    [CC_BLOB_INDEX] = {'C', 'C', 'I', 'D', 'X', 'v', '3', '\n'},
    [CC_BLOB_MAP] = {'C', 'C', 'M', 'A', 'P', 'v', '3', '\n'},
};

void cc_page_header_encode(enum cc_page_blob kind, uint64_t salt_a, uint64_t salt_b,
                           uint8_t ret[CC_PAGE_HEADER_BYTES]) {
    memcpy(ret, magics[kind], MAGIC_BYTES);
    memcpy(ret + MAGIC_BYTES, &salt_a, sizeof salt_a);
    memcpy(ret + MAGIC_BYTES + sizeof salt_a, &salt_b, sizeof salt_b);
}

bool cc_page_header_is(enum cc_page_blob kind, const uint8_t header[CC_PAGE_HEADER_BYTES]) {
    return memcmp(header, magics[kind], MAGIC_BYTES) == 0;
}

uint32_t cc_index_pages(int64_t bytes) {
    const int64_t per_frame = cc_index_bytes(CC_FRAME_PAGES) - cc_index_bytes(0);
    if (bytes < cc_index_bytes(1) || bytes > cc_index_bytes(CC_PACK_PAGES_MAX))
        return 0;
    int64_t body = bytes - cc_index_bytes(0);
    int64_t frames = (body + per_frame - 1) / per_frame;
    uint32_t pages = (uint32_t)((body - 4 * frames) / CC_SHA256_BYTES);
    return cc_index_bytes(pages) == bytes ? pages : 0;
}

int cc_index_parse_frames(const uint8_t *table, uint32_t frames, int64_t pack_bytes, uint32_t *ret_ends,
                          struct cc_err *err) {
    uint32_t begin = CC_PAGE_HEADER_BYTES;
    for (uint32_t i = 0; i < frames; i++) {
        uint32_t end = cc_le32(table + 4 * (size_t)i);
        if (end <= begin || end - begin > CC_FRAME_STORED_BYTES_MAX)
            return cc_err_set(err, CC_PROTOCOL, "frame %" PRIu32 " has an impossible size", i);
        ret_ends[i] = begin = end;
    }
    if (begin != pack_bytes)
        return cc_err_set(err, CC_PROTOCOL, "its frames end at byte %" PRIu32 " of a pack of %" PRId64, begin,
                          pack_bytes);
    return 0;
}

void cc_paged_file_encode(const struct cc_paged_file *file, uint8_t ret[CC_MAP_FILE_BYTES]) {
    memset(ret, 0, CC_MAP_NAME_BYTES);
    memcpy(ret, file->name, strnlen(file->name, CC_MAP_NAME_BYTES));
    memcpy(ret + CC_MAP_NAME_BYTES, file->digest, CC_SHA256_BYTES);
    cc_le32_put(ret + CC_MAP_NAME_BYTES + CC_SHA256_BYTES, file->extent_count);
}

int cc_paged_file_parse(const uint8_t record[CC_MAP_FILE_BYTES], struct cc_paged_file *ret, struct cc_err *err) {
    *ret = (struct cc_paged_file){.extent_count = cc_le32(record + CC_MAP_NAME_BYTES + CC_SHA256_BYTES)};
    memcpy(ret->name, record, CC_MAP_NAME_BYTES - 1);
    memcpy(ret->digest, record + CC_MAP_NAME_BYTES, CC_SHA256_BYTES);
    if (record[CC_MAP_NAME_BYTES - 1] != 0 || !cc_snapshot_name_is_plain(ret->name) ||
        strcmp(ret->name, CC_SNAPSHOT_ENVELOPE) == 0)
        return cc_err_set(err, CC_PROTOCOL, "it has a file name that a snapshot may not have");
    return 0;
}

void cc_page_digest_add(struct cc_sha256 *digest, uint32_t page, const uint8_t hash[CC_SHA256_BYTES]) {
    uint8_t record[4 + CC_SHA256_BYTES];
    cc_le32_put(record, page);
    memcpy(record + 4, hash, CC_SHA256_BYTES);
    cc_sha256_update(digest, record, sizeof record);
}

void cc_extent_encode(const struct cc_extent *extent, uint8_t ret[CC_MAP_EXTENT_BYTES]) {
    cc_le32_put(ret, extent->page);
    cc_le32_put(ret + 4, extent->count);
    cc_le32_put(ret + 8, extent->pack);
    cc_le32_put(ret + 12, extent->slot);
}

struct cc_extent cc_extent_parse(const uint8_t record[CC_MAP_EXTENT_BYTES]) {
    return (struct cc_extent){cc_le32(record), cc_le32(record + 4), cc_le32(record + 8), cc_le32(record + 12)};
}

static int parse_segments(const char *sparse_map, int64_t body_bytes, struct cc_arena *arena,
                          struct cc_file_layout *layout, struct cc_err *err) {
    json_t *list cc_cleanup(cc_json_decref_p) = NULL;
    int64_t end = 0, sum = 0;
    /* Go writes a file that is one hole as null. */
    if (strcmp(sparse_map, "null") != 0 &&
        (cc_json_parse(sparse_map, strlen(sparse_map), CC_TAR_PAX_BYTES_MAX, &list, NULL) != 0 || !json_is_array(list)))
        return cc_err_set(err, CC_PROTOCOL, "its sparse map is not a JSON array");
    struct cc_segment *segments = CC_ARENA_ARRAY(arena, struct cc_segment, json_array_size(list) + 1);
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *item = json_array_get(list, i);
        struct cc_segment segment = {cc_json_int(item, "o", 0), cc_json_int(item, "l", 0)};
        if (segment.offset < end || segment.length < 0 || segment.length > layout->file_bytes - segment.offset)
            return cc_err_set(err, CC_PROTOCOL, "segment %zu of its sparse map is out of order or outside the file", i);
        end = segment.offset + segment.length;
        sum += segment.length;
        if (segment.length > 0)
            segments[layout->count++] = segment;
    }
    layout->segments = segments;
    if (sum != body_bytes)
        return cc_err_set(err, CC_PROTOCOL, "its sparse map has %" PRId64 " bytes and its body %" PRId64, sum,
                          body_bytes);
    return 0;
}

int cc_file_layout_parse(const char *sparse_map, int64_t sparse_size, int64_t body_bytes, struct cc_arena *arena,
                         struct cc_file_layout *ret, struct cc_err *err) {
    *ret = (struct cc_file_layout){.file_bytes = sparse_map ? sparse_size : body_bytes};
    if (ret->file_bytes < 0)
        return cc_err_set(err, CC_PROTOCOL, "its size is negative");
    if (ret->file_bytes > CC_PAGED_FILE_BYTES_MAX)
        return cc_err_set(err, CC_LIMIT, "it is larger than %" PRId64 " bytes", CC_PAGED_FILE_BYTES_MAX);
    if (sparse_map)
        return parse_segments(sparse_map, body_bytes, arena, ret, err);
    struct cc_segment *whole = CC_ARENA_ARRAY(arena, struct cc_segment, 1);
    *whole = (struct cc_segment){0, body_bytes};
    ret->segments = whole;
    ret->count = body_bytes > 0;
    return 0;
}
