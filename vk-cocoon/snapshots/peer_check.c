#include "snapshots/peer_check.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>

#include "aio/loop.h"
#include "base/alloc.h"
#include "base/file.h"
#include "oci/page_scan.h"
#include "snapshots/peer_plan.h"

int vk_peer_check_open(struct vk_peer_check *check, const struct cc_manifest *manifest, struct cc_err *err) {
    int rc = cc_page_table_new(check->source.spool_directory, &check->table, err);

    if (rc == 0)
        rc = cc_page_table_take_layers(check->table, manifest, err);
    if (rc != 0)
        return rc;
    cc_page_table_take_keys(check->table, check->config->layer_keys);
    check->map = manifest->layers[0];
    return 0;
}

void vk_peer_check_done(struct vk_peer_check *check) {
    cc_page_table_free(cc_take(check->table));
}

bool vk_peer_check_is_mostly_cached(const struct vk_peer_check *check) {
    int64_t cached = 0, missing = 0;

    for (uint32_t i = 0; i < check->table->pack_count; i++) {
        const struct cc_pack *pack = &check->table->packs[i];
        int fd cc_cleanup(cc_fd_close_p) =
            cc_pack_cache_open_unchecked(&check->source.cache, pack->origin, pack->digest);

        *(fd >= 0 ? &cached : &missing) += pack->bytes;
    }
    return cached >= missing;
}

CC_YIELDS static int load_index(const void *ctx, struct cc_pack *pack, struct cc_err *err) {
    const struct vk_peer_check *check = ctx;
    int rc = cc_page_fetch_index(&check->source, check->table, pack, err);

    return rc == CC_PROTOCOL ? 0 : rc;
}

int vk_peer_check_load(struct vk_peer_check *check, struct cc_err *err) {
    int rc =
        cc_pack_cache_is_on(&check->source.cache) ? cc_page_table_for_each(check->table, load_index, check, err) : 0;

    return rc != 0 ? rc : cc_page_fetch_map(&check->source, &check->map, check->table, err);
}

/* --- the files ---------------------------------------------------------------------------------------------------- */

struct listing {
    const char *directory;
    struct cc_arena *arena;
    struct vk_peer_plan plan;
};

static int list_files(void *arg, struct cc_err *err) {
    struct listing *listing = arg;

    return vk_peer_plan_read(listing->directory, "", listing->arena, &listing->plan, err);
}

static int add_pages(void *digest, const struct cc_page_batch *batch, struct cc_err *err CC_UNUSED) {
    for (uint32_t i = 0; i < batch->count; i++)
        cc_page_digest_add(digest, batch->numbers[i], batch->hashes[i]);
    return 0;
}

/* It reads all data that the file has, so bytes where the snapshot has zeros change the digest too. */
CC_YIELDS static int find_digest(const struct listing *listing, const struct vk_peer_file *file,
                                 const struct cc_page_hasher *hasher, uint8_t ret[CC_SHA256_BYTES],
                                 struct cc_err *err) {
    const char *path = cc_arena_printf(listing->arena, "%s/%s", listing->directory, file->name);
    struct cc_segment *segments = CC_ARENA_ARRAY(listing->arena, struct cc_segment, file->slice_count + 1);
    int fd cc_cleanup(cc_fd_close_p) = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);

    if (fd < 0)
        return cc_err_errno(err, errno, "open it");
    struct cc_sha256 *digest cc_cleanup(cc_sha256_free_p) = cc_sha256_new();
    struct cc_page_scan *scan cc_cleanup(cc_page_scan_free_p) = cc_page_scan_new(hasher, add_pages, digest);

    for (size_t i = 0; i < file->slice_count; i++)
        segments[i] = (struct cc_segment){file->slices[i].offset, file->slices[i].length};
    cc_page_scan_begin_file(scan, file->name, &(struct cc_file_layout){segments, file->slice_count, file->size});
    int rc = cc_page_scan_read(scan, fd, NULL, err);

    if (rc == 0)
        rc = cc_page_scan_end_file(scan, err);
    if (rc == 0)
        rc = cc_page_scan_finish(scan, err);
    if (rc == 0)
        cc_sha256_final(digest, ret);
    return rc;
}

CC_YIELDS static int check_file(const struct vk_peer_check *check, const struct listing *listing,
                                const struct vk_peer_file *file, const struct cc_page_hasher *hasher,
                                struct cc_err *err) {
    const struct cc_paged_file *paged = cc_page_table_file(check->table, file->name);
    const struct cc_snapshot_file *recorded = cc_snapshot_config_file(check->config, file->name);
    uint8_t digest[CC_SHA256_BYTES];

    if (!paged || !recorded)
        return cc_err_set(err, CC_PROTOCOL, "the snapshot has no such file");
    int64_t size = recorded->sparse_map ? recorded->sparse_size : recorded->size;

    if (file->size != size || size > CC_PAGED_FILE_BYTES_MAX)
        return cc_err_set(err, CC_PROTOCOL, "it has %" PRId64 " bytes, and the snapshot records %" PRId64, file->size,
                          size);
    int rc = find_digest(listing, file, hasher, digest, err);

    if (rc == 0 && memcmp(digest, paged->digest, sizeof digest) != 0)
        rc = cc_err_set(err, CC_PROTOCOL, "its pages are not those that blob %s records", check->map.digest);
    return rc;
}

int vk_peer_check_files(void *ctx, const char *directory, struct cc_err *err) {
    const struct vk_peer_check *check = ctx;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_page_hasher *hasher cc_cleanup(cc_free_p) =
        cc_pack_cache_is_on(&check->source.cache) ? cc_page_hasher_new(check->table, &check->source.cache) : NULL;
    struct listing listing = {.directory = directory, .arena = &arena};
    int rc = cc_work(list_files, &listing, err);

    if (rc != 0)
        return rc;
    if (listing.plan.file_count != check->table->file_count)
        return cc_err_set(err, CC_PROTOCOL, "%zu files have arrived, and the snapshot has %" PRIu32,
                          listing.plan.file_count, check->table->file_count);
    for (size_t i = 0; i < listing.plan.file_count; i++)
        if (check_file(check, &listing, &listing.plan.files[i], hasher, err) != 0)
            return cc_err_wrap(err, "file %.100s", listing.plan.files[i].name);
    return 0;
}
