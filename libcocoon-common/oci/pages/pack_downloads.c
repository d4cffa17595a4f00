#include "oci/pack_downloads.h"

#include "aio/loop.h"
#include "base/alloc.h"
#include "base/file.h"
#include "oci/scratch.h"

#define PACKS_AHEAD 3

struct download {
    struct cc_pack_downloads *all;
    const struct cc_pack *pack;
    struct cc_fiber *fiber;
    struct cc_scratch_sink file; /* its offset: the bytes that have arrived */
    struct cc_event changed;
    bool is_over, is_cached, was_rejected;
    int rejected_fd; /* the cache's damaged copy, which other frames may still be reading; -1 = none */
    uint32_t pages_left;
    uint32_t verified_frames; /* the number of leading frames that came from the registry and are intact */
    struct cc_err *failure;   /* NULL = none */
};

struct cc_pack_downloads {
    const struct cc_page_source *source;
    const struct cc_page_table *table;
    struct download *by_rank;
    uint32_t count, started;
    struct cc_semaphore connections;
};

struct cc_pack_downloads *cc_pack_downloads_new(const struct cc_page_source *source,
                                                const struct cc_page_table *table) {
    struct cc_pack_downloads *downloads = CC_NEW(struct cc_pack_downloads);
    downloads->source = source;
    downloads->table = table;
    downloads->by_rank = cc_xcalloc((size_t)table->pack_count + 1, sizeof *downloads->by_rank);
    cc_semaphore_init(&downloads->connections, CC_PAGE_FETCHES_AT_ONCE);
    for (uint32_t i = 0; i < table->pack_count; i++) {
        const struct cc_pack *pack = &table->packs[i];
        if (pack->rank == CC_PACK_UNUSED)
            continue;
        downloads->by_rank[pack->rank] = (struct download){.all = downloads,
                                                           .pack = pack,
                                                           .file = {-1, 0, pack->bytes},
                                                           .rejected_fd = -1,
                                                           .pages_left = pack->live_pages};
        downloads->count++;
    }
    return downloads;
}

static CC_YIELDS void release(struct download *download) {
    cc_fiber_join(cc_take(download->fiber));
    cc_fd_close_p(&download->file.fd);
    cc_fd_close_p(&download->rejected_fd);
    free(cc_take(download->failure));
}

void cc_pack_downloads_free(struct cc_pack_downloads *downloads) {
    if (!downloads)
        return;
    for (uint32_t i = 0; i < downloads->started; i++)
        cc_fiber_cancel(downloads->by_rank[i].fiber);
    for (uint32_t i = 0; i < downloads->started; i++)
        release(&downloads->by_rank[i]);
    free(downloads->by_rank);
    free(downloads);
}

static CC_YIELDS int store(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct download *download = ctx;
    int rc = cc_scratch_sink_write(&download->file, bytes, count, err);
    cc_event_set(&download->changed);
    return rc;
}

static CC_YIELDS int fetch(struct download *download, struct cc_err *err) {
    const struct cc_page_source *source = download->all->source;
    const struct cc_pack *pack = download->pack;
    if (download->rejected_fd >= 0)
        cc_pack_cache_remove(&source->cache, pack->origin, pack->digest);
    else
        download->file.fd = cc_pack_cache_open_unchecked(&source->cache, pack->origin, pack->digest);
    if (download->file.fd >= 0) {
        download->is_cached = true;
        download->file.offset = pack->bytes;
        if (source->counts)
            source->counts->cached_bytes += pack->bytes;
        return 0;
    }
    int rc = cc_scratch_open(source->spool_directory, &download->file.fd, err);
    if (rc == 0)
        rc = cc_page_fetch_pack(source, pack, &(struct cc_writer){store, download}, err);
    if (rc == 0)
        cc_pack_cache_put(&source->cache, pack->origin, pack->digest, download->file.fd);
    return rc;
}

static void end(struct download *download, int rc, const struct cc_err *err) {
    if (rc) {
        download->failure = CC_NEW(struct cc_err);
        *download->failure = *err;
    }
    download->is_over = true;
    cc_event_set(&download->changed);
}

static CC_YIELDS void run(void *arg) {
    struct download *download = arg;
    struct cc_err err = {0};
    int rc = cc_semaphore_acquire(&download->all->connections, 1, &err);
    if (rc == 0) {
        rc = fetch(download, &err);
        cc_semaphore_release(&download->all->connections, 1);
    }
    end(download, rc, &err);
}

static void start(struct download *download) {
    struct cc_err err = {0};
    download->fiber = cc_fiber_start(cc_loop_current(), "pack download", run, download);
    if (!download->fiber)
        end(download, cc_err_set(&err, CC_LIMIT, "too many fibers"), &err);
}

static void start_up_to(struct cc_pack_downloads *downloads, uint32_t rank) {
    for (; downloads->started <= rank && downloads->started < downloads->count; downloads->started++)
        start(&downloads->by_rank[downloads->started]);
}

bool cc_pack_downloads_reject(struct cc_pack_downloads *downloads, uint32_t pack, int fd) {
    struct download *download = &downloads->by_rank[downloads->table->packs[pack].rank];
    if (!download->is_cached)
        return fd >= 0 && fd == download->rejected_fd;
    cc_fiber_join(cc_take(download->fiber));
    download->rejected_fd = download->file.fd;
    download->file = (struct cc_scratch_sink){-1, 0, download->pack->bytes};
    download->is_cached = download->is_over = false;
    download->was_rejected = true;
    if (downloads->source->counts)
        downloads->source->counts->cached_bytes -= download->pack->bytes;
    start(download);
    return true;
}

int cc_pack_downloads_await(struct cc_pack_downloads *downloads, uint32_t pack, int64_t bytes, int *ret_fd,
                            struct cc_err *err) {
    uint32_t rank = downloads->table->packs[pack].rank;
    struct download *download = &downloads->by_rank[rank];
    start_up_to(downloads, rank + PACKS_AHEAD);
    while (download->file.offset < bytes && !download->is_over) {
        cc_event_clear(&download->changed);
        int rc = cc_event_wait(&download->changed, err);
        if (rc)
            return rc;
    }
    *ret_fd = download->file.fd;
    if (download->file.offset >= bytes)
        return 0;
    if (!download->failure)
        return cc_err_set(err, CC_PROTOCOL, "blob %s is shorter than its index says", download->pack->digest);
    if (err)
        *err = *download->failure;
    return download->failure->code;
}

bool cc_pack_downloads_is_verified(const struct cc_pack_downloads *downloads, uint32_t pack) {
    const struct cc_pack *listed = &downloads->table->packs[pack];
    return listed->rank != CC_PACK_UNUSED &&
           downloads->by_rank[listed->rank].verified_frames == cc_frames_of(listed->pages);
}

void cc_pack_downloads_consume(struct cc_pack_downloads *downloads, uint32_t pack, uint32_t frame, uint32_t pages) {
    struct download *download = &downloads->by_rank[downloads->table->packs[pack].rank];
    /* After a rejection, frames that were decoded ahead may still be those of the cache. */
    if (frame == download->verified_frames && !download->is_cached && !download->was_rejected)
        download->verified_frames++;
    download->pages_left -= pages;
    if (download->pages_left > 0)
        return;
    /* The rest of the pack is of use to the cache only, and must not hold up a guest. */
    if (download->file.offset < download->pack->bytes)
        cc_fiber_cancel(download->fiber);
    release(download);
}
