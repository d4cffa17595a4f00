/* Moving snapshots between the local store and the registry: gates, single flights, read-back. Decision 42. */
#ifndef VK_SNAPSHOTS_SNAPSHOTS_H
#define VK_SNAPSHOTS_SNAPSHOTS_H

#include "aio/loop.h"
#include "aio/sync.h"
#include "obs/metrics.h"
#include "oci/pages.h"
#include "oci/registry.h"
#include "oci/snapshot.h"
#include "runtime/runtime.h"
#include "snapshots/keys.h"
#include "snapshots/peers.h"

struct vk_snapshots;
struct vk_snapshots_options {
    struct vk_runtime runtime;
    const struct cc_registry *registry; /* NULL = registry-less (OCI_REGISTRY=none) */
    const char *node_name;              /* from-node annotation */
    const char *spool_directory;        /* created 0700 and swept here */
    /* Of this node at once, the others wait; 0 = the defaults below. */
    size_t pushes_at_once, pulls_at_once, peer_restores_at_once;
    int64_t spare_push_bytes;        /* one more push may begin while the spool has so much space; 0 = never */
    int64_t chunk_mib;               /* the largest blob that a push uploads; 0 = no limit */
    int64_t pull_concurrency;        /* chunks of a v2 snapshot that a pull fetches at once; <= 0 = 8 */
    int64_t pull_budget_mib;         /* <= 0 = 2048 */
    const char *staging_directory;   /* of peer restores, which are swept here; "" or NULL = none */
    const char *store_directory;     /* the runtime's snapshots, for pushes; NULL = they read the export */
    const char *addresses_directory; /* of snapshots/open_addresses.h; NULL = none are kept */
    struct vk_peer_port peers;       /* zeroed = none */
    enum cc_base_check base_check;
    int64_t pack_trust_ms;       /* between two read-backs of a reused pack; 0 = CC_PACK_TRUST_MS */
    const char *cache_directory; /* of packs, on the spool's file system; NULL = none */
    int64_t cache_mib, cache_free_percent;
    struct cc_metrics *metrics; /* NULL = none */
    struct vk_keys keys;        /* zeroed = no encryption */
};
#define VK_PUSHES_AT_ONCE 1
#define VK_PULLS_AT_ONCE 2 /* of v2 and v3 artifacts; those of plain v1 do not wait */
#define VK_PEER_RESTORES_AT_ONCE 2
#define VK_PACK_CACHE_MIB 4096
CC_YIELDS CC_MUST_USE int vk_snapshots_new(struct cc_loop *loop, const struct vk_snapshots_options *options,
                                           struct vk_snapshots **ret, struct cc_err *err);
CC_YIELDS void vk_snapshots_free(struct vk_snapshots *snapshots);
const struct cc_registry *vk_snapshots_registry(const struct vk_snapshots *snapshots); /* NULL when registry-less */
const struct vk_keys *vk_snapshots_keys(const struct vk_snapshots *snapshots);

/* LIMIT, naming directory and bytes, when the spool's file system has less than `bytes` free. The cache of packs is
 * emptied first if that is so. */
CC_YIELDS CC_MUST_USE int vk_snapshots_check_space(const struct vk_snapshots *snapshots, int64_t bytes,
                                                   struct cc_err *err);

struct vk_push_target {
    const char *snapshot; /* the local one */
    const char *vm_name, *tag, *base_image;
    const struct cc_push_fence *fence;   /* NULL = none */
    const struct cc_strmap *annotations; /* further ones of the manifest; NULL = none */
    char *ret_digest;                    /* of the manifest, once it is durable; CC_DIGEST_BYTES, or NULL */
    const char *namespace;               /* whose key encrypts it */
    /* Called before a push is repeated, which gives another manifest. It may change the annotations, and its error
     * ends the push. NULL = none. */
    const struct cc_push_fence *before_repeat;
    bool defers_repack; /* as in cc_pages_push_options */
};

/* A push that saves a guest holds one of the node's push slots from before the save. Namespaces take turns
 * (snapshots/gate.h); acquire fails with CANCELED or TIMEOUT only. */
bool vk_snapshots_slot_try(struct vk_snapshots *snapshots, const char *namespace);
CC_YIELDS CC_MUST_USE int vk_snapshots_slot_acquire(struct vk_snapshots *snapshots, const char *namespace,
                                                    struct cc_err *err);
void vk_snapshots_slot_release(struct vk_snapshots *snapshots, const char *namespace);
/* Uploads all pages of a local snapshot to repository <vm_name>, and reads the tag back. If the tag is not there, it
 * uploads them once more (decision 42). Returns 0 only when the registry has named the pushed manifest. */
CC_YIELDS CC_MUST_USE int vk_snapshots_push(struct vk_snapshots *snapshots, const struct vk_push_target *target,
                                            struct cc_err *err);
/* Some push slot is held. */
bool vk_snapshots_is_pushing(const struct vk_snapshots *snapshots);
/* Totals of this process: pushes of :hibernate and :latest that succeeded, and bytes that all pushes have read from
 * their exports and bases. */
struct vk_push_progress {
    uint64_t pushes, bytes;
};
struct vk_push_progress vk_snapshots_progress(const struct vk_snapshots *snapshots);
/* fn hears every VK_TRANSFER_REPORT_MS how far the transfer of a VM's :hibernate tag has come, in words such as
 * "uploading, 120 MiB so far". NULL = nobody. */
#define VK_TRANSFER_REPORT_MS 2000
typedef CC_NO_YIELD void (*vk_transfer_report_fn)(void *ctx, const char *vm_name, const char *text);
void vk_snapshots_on_transfer(struct vk_snapshots *snapshots, vk_transfer_report_fn fn, void *ctx);

/* Decides whether a pull or a restore from a peer may begin, once its config has been read. */
struct vk_download {
    const char *repository, *reference;
    const struct cc_manifest *manifest; /* NULL for a restore from a peer */
    const struct cc_snapshot_config *config;
    bool is_image; /* pulled with skip_if_local */
    bool is_draft; /* snapshots/drafts.h */
};
struct vk_download_guard {
    /* Its error ends the download. If it has set *ret_ticket, `end` gets that afterwards, also after an error. */
    CC_YIELDS int (*begin)(void *ctx, const struct vk_download *download, void **ret_ticket, struct cc_err *err);
    CC_NO_YIELD void (*end)(void *ticket);
    void *ctx;
};
void vk_snapshots_set_guard(struct vk_snapshots *snapshots, struct vk_download_guard guard);
/* Also cancels the pulls, which outlive their callers, and waits for them. */
CC_YIELDS void vk_snapshots_remove_guard(struct vk_snapshots *snapshots);

/* Pulls repository:tag into the local snapshot `local`. One flight per local name; it is shared by callers for whom the
 * tag names the same. A failed stream leaves no local snapshot behind. skip_if_local: inspect first inside the flight,
 * and share any. */
CC_YIELDS CC_MUST_USE int vk_snapshots_pull(struct vk_snapshots *snapshots, const char *namespace,
                                            const char *repository, const char *tag, const char *local,
                                            bool skip_if_local, struct cc_err *err);

/* The hibernated snapshot of the VM from the node that pushed it, checked against the manifest: a directory to clone
 * from, with what the registry records of it. *ret_tried: a transfer was begun (it is counted). An error means: pull it
 * instead. UNSUPPORTED: there is no peer to ask, or it was skipped. DENIED: it is encrypted for another namespace. */
struct vk_peer_source {
    /* Set by the caller: */
    const char *reference; /* the manifest to restore; NULL = :hibernate */
    bool has_pull_failed;  /* so the peer is not skipped */
    /* Results: */
    bool is_skipped;                   /* a peer sends whole files, and this node has a draft or most of the packs */
    const char *directory, *node;      /* in the arena; the directory ends with vk_snapshots_drop_staged */
    struct vk_snapshot_record *record; /* the caller's */
    const char *open_addresses;        /* in the arena; as in snapshots/open_addresses.h */
};
CC_YIELDS CC_MUST_USE int vk_snapshots_peer_restore(struct vk_snapshots *snapshots, const char *namespace,
                                                    const char *vm_name, struct cc_arena *arena,
                                                    struct vk_peer_source *ret, bool *ret_tried, struct cc_err *err);
CC_YIELDS void vk_snapshots_drop_staged(struct vk_snapshots *snapshots, const char *directory);

/* Makes the image of a `mode: run` pod available and gives the name to boot from: one flight per
 * (image, flags of image_pull). Cloud-image artifacts are imported under repo:tag; snapshot artifacts are INVALID,
 * advising mode=clone. An anonymous pull does not read the snapshot registry. Text in arena. */
CC_YIELDS CC_MUST_USE int vk_snapshots_ensure_run_image(struct vk_snapshots *snapshots, const char *image,
                                                        unsigned flags, struct cc_arena *arena, const char **ret,
                                                        struct cc_err *err);
/* Base image of a snapshot before a clone. */
CC_YIELDS CC_MUST_USE int vk_snapshots_ensure_base_image(struct vk_snapshots *snapshots,
                                                         const struct vk_snapshot_record *record, struct cc_err *err);

#endif
