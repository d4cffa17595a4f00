#include <inttypes.h>
#include <stdio.h>

#include "base/alloc.h"
#include "snapshots/snapshots_internal.h"

static void on_fetch(struct cc_pull_counts *counts, size_t bytes) {
    vk_meter_add(cc_container_of(counts, struct vk_meter, counts), bytes);
}

struct vk_meter vk_meter_begin(struct vk_snapshots *snapshots, const char *vm_name, const char *activity,
                               bool is_push) {
    return (struct vk_meter){.counts = {.on_fetch = is_push ? on_fetch : NULL},
                             .snapshots = snapshots,
                             .vm_name = vm_name,
                             .activity = activity,
                             .is_push = is_push,
                             .next_report = cc_mono_add_ms(cc_now_mono(), VK_TRANSFER_REPORT_MS)};
}

void vk_meter_add(struct vk_meter *meter, size_t bytes) {
    struct vk_snapshots *snapshots = meter->snapshots;
    char text[96];

    meter->bytes += (int64_t)bytes;
    if (meter->is_push)
        snapshots->progress.bytes += bytes;
    if (!snapshots->report || !meter->vm_name || meter->bytes >> 20 == 0 ||
        cc_mono_is_before(cc_now_mono(), meter->next_report))
        return;
    meter->next_report = cc_mono_add_ms(cc_now_mono(), VK_TRANSFER_REPORT_MS);
    snprintf(text, sizeof text, "%s, %" PRId64 " MiB so far", meter->activity, meter->bytes >> 20);
    snapshots->report(snapshots->report_ctx, meter->vm_name, text);
}

void vk_snapshots_on_transfer(struct vk_snapshots *snapshots, vk_transfer_report_fn fn, void *ctx) {
    snapshots->report = fn;
    snapshots->report_ctx = ctx;
}

void vk_meter_declare_metrics(struct vk_snapshots *snapshots, struct cc_metrics *metrics) {
    static const char *const by_kind[] = {"kind", NULL}, *const by_result[] = {"result", NULL}, *const none[] = {NULL};

    snapshots->moved_bytes =
        cc_metrics_counter(metrics, "cocoon_vk_incremental_bytes_total",
                           "Bytes of snapshots: uploaded or reused by pushes, downloaded or cached at pulls, checked "
                           "by a read-back, or prefetched for a move or drain.",
                           by_kind);
    snapshots->base_uses = cc_metrics_counter(metrics, "cocoon_vk_incremental_base_total",
                                              "Bases checked before a push: intact, or partial or unusable if the "
                                              "registry has lost, damaged or not served their blobs.",
                                              by_result);
    snapshots->draft_uses = cc_metrics_counter(
        metrics, "cocoon_vk_incremental_draft_total",
        "Resumes that found a pre-copy: ok, or failed if the whole snapshot was pulled instead.", by_result);
    snapshots->repacks = cc_metrics_counter(metrics, "cocoon_vk_incremental_repacked_total",
                                            "Packs whose live pages were uploaded again to free dead ones.", none);
}

void vk_meter_count(struct cc_metric *metric, const char *label, int64_t amount) {
    if (metric && amount > 0)
        cc_metric_add(metric, (double)amount, label ? (const char *[]){label} : NULL);
}
