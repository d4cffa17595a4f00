/* Shared by the files of this folder only. */
#ifndef VK_SNAPSHOTS_SNAPSHOTS_INTERNAL_H
#define VK_SNAPSHOTS_SNAPSHOTS_INTERNAL_H

#include "snapshots/drafts.h"
#include "snapshots/images.h"
#include "snapshots/local_store.h"
#include "snapshots/snapshots.h"
#include "snapshots/staging.h"
#include "snapshots/gate.h"

/* Bound of a shared pull, detached from its callers. Of a snapshot: without a byte imported, since a guest
 * that could be pushed must be able to wake however long it takes. */
#define VK_FLIGHT_MS (INT64_C(30) * 60 * 1000)
/* Clean-up of a local name after a failed stream. */
#define VK_CLEANUP_MS 10000

struct vk_pull;

struct vk_snapshots {
    struct cc_loop *loop;
    struct vk_runtime runtime;
    struct cc_registry registry;
    bool has_registry;
    struct vk_keys keys;
    struct cc_key_source key_source;
    char *node_name, *spool_directory, *staging_directory;
    char *store_directory, *addresses_directory; /* NULL = none */
    int64_t chunk_mib, pull_concurrency, pull_budget_mib;
    struct vk_peer_port peers;
    struct vk_gate push_gate, pull_gate, peer_gate, prefetch_gate;
    struct vk_gate base_gate; /* one slot for each shared base */
    int64_t spare_push_bytes;
    struct vk_push_progress progress;
    bool needs_small_packs; /* the registry or its proxy has refused an upload as too large */
    enum cc_base_check base_check;
    struct cc_checked_packs *checked_packs;
    char *cache_directory;
    struct cc_pack_cache cache;
    struct cc_metric *moved_bytes, *base_uses, *repacks, *draft_uses; /* NULL without metrics */
    vk_transfer_report_fn report;
    void *report_ctx;
    struct cc_flights *pulls; /* key: local name */
    struct vk_pull *running;  /* at most one of a local name; snapshots.c */
    struct cc_event pull_ended;
    struct cc_flights *images;   /* key: force and image */
    struct cc_strmap boot_names; /* key of the flight -> name to boot from */
    struct cc_arena boot_arena;
    struct vk_image_preparer preparer; /* zeroed = none */
    struct vk_snapshot_lease *leases;  /* local_store.c */
    vk_snapshot_keeper_fn keeper;
    void *keeper_ctx;
    struct vk_download_guard guard; /* zeroed = none */
    struct vk_drafts drafts;
    unsigned drafts_begun;
};

/* meter.c: counts one transfer, for the node's progress and the report on its pod. */
struct vk_meter {
    struct cc_pull_counts counts; /* its on_fetch counts too */
    struct vk_snapshots *snapshots;
    const char *vm_name; /* NULL = no pod is told */
    const char *activity;
    bool is_push; /* the push queue waits for it */
    int64_t bytes;
    struct cc_mono next_report;
};
struct vk_meter vk_meter_begin(struct vk_snapshots *snapshots, const char *vm_name, const char *activity, bool is_push);
void vk_meter_add(struct vk_meter *meter, size_t bytes);
void vk_meter_declare_metrics(struct vk_snapshots *snapshots, struct cc_metrics *metrics);
/* metric may be NULL; label is NULL for a family without one. */
void vk_meter_count(struct cc_metric *metric, const char *label, int64_t amount);

/* push.c: an export of a local snapshot as a cc_archive_source, whose ctx it is. */
struct vk_export {
    const char *snapshot;
    struct vk_meter meter;
    struct vk_transfer *transfer;
    struct cc_reader archive;
};
CC_YIELDS int vk_export_open(void *ctx, struct cc_reader *ret, struct cc_err *err);
CC_YIELDS int vk_export_close(void *ctx, int rc, struct cc_err *err);
/* Runs `once` until the registry names the result: a second time, with force_blobs, when it lacks blobs or the tag.
 * before_repeat: as in struct vk_push_target. */
typedef CC_YIELDS int (*vk_push_fn)(struct vk_snapshots *snapshots, const struct cc_snapshot_push_options *options,
                                    void *ctx, struct cc_snapshot_push_result *ret, struct cc_err *err);
CC_YIELDS CC_MUST_USE int vk_push_verified(struct vk_snapshots *snapshots, struct cc_snapshot_push_options *options,
                                           vk_push_fn once, void *ctx, const struct cc_push_fence *before_repeat,
                                           struct cc_snapshot_push_result *ret, struct cc_err *err);

/* spool.c: makes the directory (0700, not a link) and empties it. */
CC_YIELDS CC_MUST_USE int vk_spool_prepare(const char *directory, struct cc_err *err);

/* Makes the directories that lead to path, 0755; path is restored. Blocks. */
CC_MUST_USE int vk_make_parents(char *path, struct cc_err *err);

/* local_store.c: no lease keeps what a failed import has left, since a clone could take it for a whole snapshot. */
CC_YIELDS CC_MUST_USE int vk_failed_import_remove(const struct vk_runtime *runtime, const char *name,
                                                  struct cc_err *err);

/* import.c: a sink that starts its importer at the first byte, so that nothing local is touched before the source has
 * proved usable. */
struct vk_import {
    const struct vk_runtime *runtime;
    const char *name;
    bool is_image, is_draft;
    const char *onto;             /* the id of the draft that it patches; NULL = none */
    struct cc_scope *patience;    /* its deadline moves on with each write; NULL = none */
    struct vk_meter *meter;       /* NULL = none */
    struct vk_transfer *transfer; /* NULL until the first byte */
    struct cc_writer writer;      /* of the importer */
};
struct cc_writer vk_import_sink(struct vk_import *import);
/* rc: how the stream ended. Takes the importer's verdict when it ended well, else kills the importer before its pipe
 * closes. A snapshot that may have been left under the name is removed after any failure. Gives the first failure. */
CC_YIELDS CC_MUST_USE int vk_import_end(struct vk_import *import, int rc, struct cc_err *err);

#endif
