/* The cocoon_vk_* families that the provider counts. No function yields. */
#ifndef VK_PROVIDER_STATE_METRICS_H
#define VK_PROVIDER_STATE_METRICS_H

#include "base/time.h"
#include "obs/metrics.h"

struct vk_provider_metrics {
    struct cc_metric *pod_lifecycle, *vm_boot_seconds, *snapshot_save, *snapshot_push, *snapshot_pull, *save_seconds,
        *push_seconds, *pull_seconds, *peer_restore, *peer_seconds, *snapshot_verify, *clone_from_dir, *lease_release,
        *wake_renew_nudge, *hibernate_evidence, *hibernate, *wake, *wake_ip_wait, *post_clone, *post_clone_attempts,
        *probe_seconds, *vm_table_size, *orphan_vm, *inspect_transient_fail, *evict_failure, *adopt_by_name,
        *stale_create, *startup_resume, *captures, *capture_pause_seconds, *snapshot_cache, *snapshot_check,
        *copies_overdue;
};

void vk_metrics_declare(struct cc_metrics *metrics, struct vk_provider_metrics *ret);
void vk_count1(struct cc_metric *metric, const char *label);
void vk_count2(struct cc_metric *metric, const char *first, const char *second);
void vk_count3(struct cc_metric *metric, const char *first, const char *second, const char *third);
/* The seconds since start. label NULL: the family has none. */
void vk_observe_since(struct cc_metric *metric, struct cc_mono start, const char *label);

#endif
