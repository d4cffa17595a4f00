#include "provider/state/metrics.h"

#include "aio/fiber.h"

static const char *const no_labels[] = {NULL};
static const char *const op_result_reason[] = {"op", "result", "reason", NULL};
static const char *const namespace_mode_backend[] = {"namespace", "mode", "backend", NULL};
static const char *const by_result[] = {"result", NULL};
static const char *const by_namespace[] = {"namespace", NULL};
static const char *const by_verdict[] = {"verdict", NULL};
static const char *const by_outcome[] = {"outcome", NULL};
static const char *const by_op[] = {"op", NULL};
static const char *const namespace_phase_result[] = {"namespace", "phase", "result", NULL};
static const char *const namespace_result[] = {"namespace", "result", NULL};
static const char *const kind_result[] = {"kind", "result", NULL};

static const double boot_bounds[] = {0.5, 1, 2, 5, 10, 30, 60, 120, 300};
static const double save_bounds[] = {1, 2, 5, 10, 30, 60, 120};
static const double pause_bounds[] = {0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60};
static const double transfer_bounds[] = {1, 5, 10, 30, 60, 120, 300};
static const double peer_bounds[] = {1, 2.5, 5, 7.5, 10, 15, 30, 60, 120};
static const double attempt_bounds[] = {1, 2, 5, 10, 20, 40, 60};
static const double probe_bounds[] = {0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5};

#define HISTOGRAM(name, help, labels, bounds)                                                                          \
    cc_metrics_histogram(metrics, "cocoon_vk_" name, (help), (labels), (bounds), CC_ARRAY_LENGTH(bounds))
#define COUNTER(name, help, labels) cc_metrics_counter(metrics, "cocoon_vk_" name, (help), (labels))

static void declare_transfers(struct cc_metrics *metrics, struct vk_provider_metrics *ret) {
    ret->snapshot_save = COUNTER("snapshot_save_total", "Local snapshot saves.", by_result);
    ret->snapshot_push = COUNTER("snapshot_push_total", "Snapshot pushes to the registry.", by_result);
    ret->snapshot_pull = COUNTER("snapshot_pull_total", "Snapshots made available locally.", by_result);
    ret->save_seconds =
        HISTOGRAM("snapshot_save_duration_seconds", "Time to save a snapshot.", by_namespace, save_bounds);
    ret->push_seconds =
        HISTOGRAM("snapshot_push_duration_seconds", "Time to push a snapshot.", by_namespace, transfer_bounds);
    ret->pull_seconds =
        HISTOGRAM("snapshot_pull_duration_seconds", "Time to pull a snapshot.", no_labels, transfer_bounds);
    ret->captures = COUNTER("capture_total",
                            "Saves of running guests, by kind (snapshot, checkpoint, pre-copy, or copy for a periodic "
                            "one) and result (ok, failed, interrupted).",
                            kind_result);
    ret->capture_pause_seconds = HISTOGRAM(
        "capture_pause_seconds", "Time of a save. Its guest is paused for at most that long.", no_labels, pause_bounds);
    ret->peer_restore = COUNTER("snapshot_peer_restore_total", "Snapshots fetched from other nodes.", by_result);
    ret->peer_seconds = HISTOGRAM("snapshot_peer_restore_duration_seconds", "Time to fetch a snapshot from a node.",
                                  by_namespace, peer_bounds);
    ret->snapshot_verify =
        COUNTER("snapshot_verify_total", "Local copies compared with the registry before a wake: ok, stale or error.",
                by_result);
    ret->snapshot_cache =
        COUNTER("snapshot_cache_total",
                "Forks by their use of the snapshot cache: hit, miss, or failed if an entry was unusable.", by_result);
    ret->snapshot_check = COUNTER(
        "snapshot_check_total",
        "Deferred read-backs: intact or damaged, and then repaired, or unrepairable if the host's copy is gone.",
        by_result);
    ret->clone_from_dir = COUNTER("clone_from_dir_total", "Clones from a host directory.", by_result);
}

static void declare_transitions(struct cc_metrics *metrics, struct vk_provider_metrics *ret) {
    ret->hibernate_evidence = COUNTER(
        "hibernate_evidence_total",
        "What a create found in the registry: restored, image_conflict, source_conflict or unavailable.", by_verdict);
    ret->hibernate =
        COUNTER("hibernate_total", "Steps of hibernations: dhcp_release, netresize, snapshot, push and remove.",
                namespace_phase_result);
    ret->wake = COUNTER("wake_total", "Wakes that have ended.", by_result);
    ret->wake_ip_wait = COUNTER("wake_ip_wait_total", "Waits for an address: ok or timeout.", namespace_result);
    ret->wake_renew_nudge = COUNTER("wake_renew_nudge_total", "DHCP renewals asked for in windows guests.", by_result);
    ret->post_clone = COUNTER(
        "postclone_total",
        "Guests that were given their own identity, by kind: windows, linux_static, linux_fc or sac.", kind_result);
    ret->post_clone_attempts =
        HISTOGRAM("postclone_retry_attempts", "Attempts to give a guest its own identity.", by_result, attempt_bounds);
}

void vk_metrics_declare(struct cc_metrics *metrics, struct vk_provider_metrics *ret) {
    ret->pod_lifecycle =
        COUNTER("pod_lifecycle_total",
                "Operations on pods (create, update, delete), by result (ok, failed, skipped). The reason is empty, "
                "adopted, missing_vmname, snapshot_cpu_class_mismatch, noop, no_vm or seat_release.",
                op_result_reason);
    ret->vm_boot_seconds = HISTOGRAM(
        "vm_boot_duration_seconds",
        "Time to bring up a VM, by mode (run, clone). For macOS, the backend is qemu and the image's pull counts.",
        namespace_mode_backend, boot_bounds);
    declare_transfers(metrics, ret);
    declare_transitions(metrics, ret);
    ret->lease_release = COUNTER("lease_release_total", "DHCP leases released.", by_result);
    ret->probe_seconds =
        HISTOGRAM("probe_duration_seconds", "Time of one readiness probe.", by_namespace, probe_bounds);
    ret->vm_table_size = cc_metrics_gauge(metrics, "cocoon_vk_vm_table_size",
                                          "Tracked VMs of a namespace; no series at zero.", by_namespace);
    ret->copies_overdue =
        cc_metrics_gauge(metrics, "cocoon_vk_copies_overdue",
                         "Running guests whose newest state in the registry is older than 1.5 intervals.", no_labels);
    ret->orphan_vm = COUNTER("orphan_vm_total", "VMs without a pod found at start.", no_labels);
    ret->inspect_transient_fail =
        COUNTER("vm_inspect_transient_fail_total", "Inconclusive inspects after a VM event.", no_labels);
    ret->evict_failure = COUNTER("pod_evict_failure_total", "Evictions that the API server did not take.", no_labels);
    ret->adopt_by_name = COUNTER("reconcile_adopt_by_name_total", "VMs adopted by name at start.", no_labels);
    ret->stale_create = COUNTER("stale_create_reconcile_total",
                                "Partly created VMs: collected, busy, not-creating, not-found or error.", by_outcome);
    ret->startup_resume =
        COUNTER("startup_resume_total",
                "Operations resumed after a restart: hibernate, post_clone, ready_wait or classify_drop_nic.", by_op);
}

void vk_count1(struct cc_metric *metric, const char *label) {
    cc_metric_add(metric, 1, (const char *[]){label});
}

void vk_count2(struct cc_metric *metric, const char *first, const char *second) {
    cc_metric_add(metric, 1, (const char *[]){first, second});
}

void vk_count3(struct cc_metric *metric, const char *first, const char *second, const char *third) {
    cc_metric_add(metric, 1, (const char *[]){first, second, third});
}

void vk_observe_since(struct cc_metric *metric, struct cc_mono start, const char *label) {
    double seconds = (double)(cc_now_mono().ns - start.ns) / (double)CC_NS_PER_S;

    cc_metric_observe(metric, seconds, label ? (const char *[]){label} : NULL);
}
