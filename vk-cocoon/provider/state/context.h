/* What all pods of a provider share. */
#ifndef VK_PROVIDER_STATE_CONTEXT_H
#define VK_PROVIDER_STATE_CONTEXT_H

#include "aio/fiber.h"
#include "aio/sync.h"
#include "provider/state/metrics.h"
#include "provider/state/options.h"
#include "snapshots/gate.h"
#include "snapshots/local_store.h"

#define VK_PARALLEL 8 /* pods that one pass over all of them handles at once */

/* Local copies without a pod (recovery/copy_limit.h). */
struct vk_copies {
    json_t *owners; /* namespaces, by VM name */
    json_t *full;   /* its keys are the namespaces that get no new guests */
    char *removing; /* host/copy_removal.c */
    struct cc_event is_due;
};

/* Deferred read-backs (host/pending_checks.h). */
struct vk_checks {
    struct vk_check *first;
    struct cc_event changed;
    struct cc_mutex lock;      /* held while the journal or the Node is written */
    bool is_unstored;          /* the journal differs from the list */
    bool may_be_announced;     /* the Node has CC_KEY_PENDING_CHECKS, or may get it by a late write */
    struct cc_mono late_until; /* of such a write */
};

/* host/snapshot_cache.h */
struct vk_cache {
    struct vk_cached *first;
    struct cc_event is_due; /* a pass of recovery/cache_expiry.c */
    bool is_short_of_space;
};

/* host/fork_captures.h */
struct vk_fork_captures {
    struct vk_fork_capture *first;
    struct cc_event review_is_due;
    struct cc_mutex journal_lock, node_lock, upload_lock;
    bool is_unlisted; /* the Node may differ from the list */
};

/* monitor/free_memory.h */
struct vk_memory_watch {
    bool knows_all_guests; /* the startup has ended */
    bool is_short;
    bool is_critical;              /* guests within their requests are held too, if they grow */
    struct cc_mono condition_ends; /* of the Node's MemoryPressure */
    json_t *evicted;               /* host/memory_rule.c: the bytes that they used, by VM name */
};

struct vk_provider {
    struct cc_loop *loop;
    struct vk_provider_options options; /* strings in the arena */
    struct cc_arena arena;
    struct vk_provider_metrics metrics;
    struct vk_entry *entries;
    struct vk_named *named;
    struct vk_owners *owners; /* host/vm_owners.h */
    struct vk_task *tasks;
    struct cc_flights *flights;
    CC_YIELDS void (*run_worker)(void *entry); /* a pointer, because the layers that post events lie below it */
    struct cc_semaphore refreshes;             /* publish/refresh.c */
    struct vk_entry *push_queue;               /* monitor/push_queue.c */
    struct vk_granter *granters;               /* likewise */
    struct vk_untagged *untagged;              /* recovery/snapshot_gc.c */
    json_t *address_owners;                    /* host/address_owner.c */
    json_t *source_owners;                     /* ops/clone_source.c */
    json_t *base_writes;                       /* host/base_writes.c */
    struct cc_event base_writes_changed;       /* likewise */
    json_t *tag_writes;                        /* host/tag_writes.c */
    struct cc_event tag_writes_changed;        /* likewise */
    struct cc_mutex tag_journal_lock;          /* likewise */
    struct cc_mutex saved_pods_lock;           /* publish/saved_pod.c */
    struct cc_mutex exec_probe_queue;          /* monitor/readiness_probe.c */
    struct cc_mono next_exec_probe;            /* likewise */
    struct vk_gate late_launches;              /* ops/image_wait.c */
    struct vk_copies copies;
    struct vk_checks checks;
    struct vk_cache cache;
    struct vk_memory_watch memory;
    struct vk_fork_captures fork_captures;
    struct vk_space_claim *space_claims; /* host/space_rule.c */
    json_t *pauses;                      /* host/space_pauses.c */
    struct cc_mutex pause_journal_lock;  /* likewise */
    struct cc_event has_new_vm; /* an entry has got a VM, or a new record of it, since monitor/pauses.c polled */
    uint64_t gc_passes;
    bool is_stopping;      /* no task starts any more */
    bool is_quiet;         /* VMs that go down are left to the next process */
    bool is_shutting_down; /* the host is: guests are saved, and none is resumed */
    bool leases_unreadable;
    CC_NO_YIELD void (*on_delete_due)(void *ctx, const char *key); /* NULL = none */
    void *delete_due_ctx;
    CC_NO_YIELD void (*on_long_wait)(void *ctx, const char *key); /* NULL = none */
    void *long_wait_ctx;
};

/* NULL when the node has no registry. */
static inline const struct cc_registry *vk_registry(const struct vk_provider *provider) {
    return vk_snapshots_registry(provider->options.snapshots);
}

/* As in snapshots/local_store.h. */
static inline bool vk_snapshot_is_needed(const struct vk_provider *provider, const char *name) {
    return vk_local_snapshot_is_needed(provider->options.snapshots, name);
}

CC_YIELDS CC_MUST_USE static inline int vk_snapshot_remove(const struct vk_provider *provider, const char *name,
                                                           struct cc_err *err) {
    return vk_local_snapshot_remove(provider->options.snapshots, name, err);
}

static inline void vk_count_lifecycle(struct vk_provider *provider, const char *op, const char *result,
                                      const char *reason) {
    vk_count3(provider->metrics.pod_lifecycle, op, result, reason);
}

#endif
