/* What a provider is made from. The pointers are borrowed and must outlive it; the strings are copied. */
#ifndef VK_PROVIDER_STATE_OPTIONS_H
#define VK_PROVIDER_STATE_OPTIONS_H

#include "kube/client.h"
#include "kube/event_recorder.h"
#include "network/credentials.h"
#include "network/isolation.h"
#include "network/network.h"
#include "network/traffic.h"
#include "obs/metrics.h"
#include "runtime/console.h"
#include "runtime/disk_space.h"
#include "runtime/guard.h"
#include "runtime/host_memory.h"
#include "runtime/macos.h"
#include "runtime/runtime.h"
#include "snapshots/journal.h"
#include "snapshots/snapshots.h"

#define VK_CACHED_SNAPSHOTS_MAX 32
#define VK_CHECK_DELAY_MS 600000 /* a guest that resumes sooner needs no check */

/* What a VM has used since it began. */
struct vk_usage {
    int64_t cpu_us, network_bytes;
};
struct vk_usage_port {
    /* False when either figure is unknown. NULL: both always are. */
    CC_NO_YIELD bool (*measure)(void *ctx, const struct vk_vm *vm, struct vk_usage *ret);
    void *ctx;
};

/* The Node's part in guarding the host's memory. */
struct vk_memory_node {
    CC_NO_YIELD int64_t (*share)(void *ctx); /* the bytes that guests can use without overfilling the host */
    CC_NO_YIELD void (*report)(void *ctx, bool has_pressure);
    void *ctx;
};

/* The administrator's lists (state/access.h). Items are joined by ',', and each is VALUE or NAMESPACE=VALUE. A
 * malformed item allows nothing. The strings are borrowed, and NULL is empty. */
struct vk_grants {
    const char *vm_names, *directories, *image_urls, *addresses; /* empty: none */
    const char *networks, *default_network;                      /* the latter is one name, and needs no item */
};

struct vk_provider_options {
    const struct cc_kube *kube; /* annotation and status patches, evictions */
    struct vk_runtime runtime;
    struct vk_network network;
    struct vk_isolation isolation;
    struct vk_credentials_port credentials;
    struct vk_macos macos;     /* ops NULL: macOS guests are refused */
    struct vk_console console; /* of Windows guests; ops NULL: their static addresses are not set */
    struct vk_usage_port usage;
    struct vk_disk_space disk_space;
    bool has_local_registry;         /* it is on loopback, so pushes are taken to stay on the VMs' disk */
    struct vk_journal pause_journal; /* zeroed: a restart forgets what pauses left (host/space_pauses.h) */
    struct vk_guard guard;
    struct vk_host_memory memory; /* needs disk_space and memory_node */
    struct vk_memory_node memory_node;
    bool *has_disk_pressure;              /* kept up to date by the provider; may be NULL */
    const struct vk_traffic_ops *traffic; /* NULL: only the amount of traffic counts */
    struct vk_snapshots *snapshots;
    struct cc_event_recorder *events;
    struct cc_metrics *metrics; /* cocoon_vk_* families are declared here */
    const char *node_name, *node_ip;
    const char *snapshot_cpu_class; /* "" = unclassified */
    const char *root_directory;     /* COCOON_ROOT_DIR */
    const char *snapshot_directory; /* borrowed; has a directory for each snapshot id. NULL: copies have no limit */
    int64_t copy_limit_bytes;       /* for each namespace; 0 = a tenth of that file system */
    struct vk_journal base_journal; /* zeroed: a restart forgets the bases that were written (host/base_writes.h) */
    struct vk_journal tag_journal;  /* likewise for the writes of tags (host/tag_writes.h) */
    int64_t late_write_ms;          /* for how long after its failure such a write may take effect */
    int64_t pre_copy_ms;            /* by which a pre-copy may delay a hibernate; 0 = there are none */
    bool copies_need_login;         /* a periodic copy first asks whether strangers could read it (oci/exposure.h) */
    int64_t copy_interval_ms;       /* between a guest's periodic copies; 0 = there are none */
    struct vk_grants grants;
    struct vk_journal check_journal;   /* zeroed: no read-back is deferred (host/pending_checks.h) */
    int64_t check_delay_ms;            /* from a push until its deferred read-back */
    size_t cached_snapshots_max;       /* 0: there is no cache (host/snapshot_cache.h) */
    struct vk_journal capture_journal; /* zeroed: no fork starts from a local capture (host/fork_captures.h) */
    struct vk_journal owner_journal;   /* zeroed: no VM is set aside (host/vm_owners.h) */
    CC_NO_YIELD int64_t (*available_memory)(void); /* of the host, in bytes; NULL = enough */
    bool allows_lossy_hibernates;                  /* VK_HIBERNATE_METHOD=save */
    bool allows_foreign_clones; /* VK_SNAPSHOT_OWNER_CHECK=false: any namespace may clone any snapshot */
};

#endif
