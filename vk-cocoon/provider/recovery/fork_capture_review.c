/* The node reads the CocoonSnapshot every second, and every 5 seconds after the first 30. That object decides what
 * becomes of the capture:
 * - If it cannot be read, or names this capture, the node keeps the capture.
 * - If it also has `uploadRequested`, the node uploads the capture against the source's `:base`, which it does not
 *   replace. It uploads one capture at a time, reads the object again before it writes the manifest, and lists the
 *   capture as `uploaded`.
 * - If it is `Ready`, the node removes the capture after 60 seconds, and refuses a pod that comes later.
 * - If it is gone, has failed, names another capture, or has recorded none after 10 minutes, the node removes the
 *   capture.
 *
 * The node waits 60 seconds after a write of the manifest that has timed out, and after a restart if it may have sent
 * one. */
#include "provider/recovery/fork_capture_review.h"

#include "obs/log.h"
#include "provider/host/fork_request.h"
#include "provider/host/space.h"
#include "provider/recovery/fork_capture_upload.h"
#include "provider/state/backoff.h"
#include "provider/state/tasks.h"

#define PASS_MS 1000
#define YOUNG_MS 30000 /* most forks have started or been refused by then, so the review slows down */
#define OLD_PASS_MS 5000
#define AUDIT_MS 20000            /* of the local snapshots, their keys and the Node */
#define UPLOADED_RECHECK_MS 60000 /* a request that is still there then may mean that the registry has lost the tag */
#define RETRY_FIRST_MS 2000
#define RETRY_LONGEST_MS 60000

static int64_t age_ms(struct cc_mono since) {
    return cc_mono_diff_ms(cc_now_mono(), since);
}

/* One at a time, outside the push slots. */
CC_YIELDS static void run_upload(void *argument) {
    struct vk_fork_capture *capture = argument;
    struct vk_provider *provider = capture->provider;
    struct cc_err err = {0};
    bool may_arrive = false;
    int rc = cc_mutex_lock(&provider->fork_captures.upload_lock, &err);

    if (rc == 0) {
        rc = vk_fork_capture_upload(capture, &may_arrive, &err);
        cc_mutex_unlock(&provider->fork_captures.upload_lock);
    }
    bool has_failed = rc != 0 && rc != CC_CANCELED && rc != CC_CONFLICT;

    if (has_failed)
        cc_log_warn("local capture not uploaded", CC_KV("tag", capture->of.tag), CC_KV("error", err.msg));
    capture->is_uploaded = rc == 0;
    capture->lacks_space = has_failed && vk_space_is_refusal(&err);
    if (!capture->is_lost)
        vk_fork_capture_set_error(capture, has_failed ? err.msg : NULL);
    capture->retry_delay_ms = rc == 0 ? 0 : vk_backoff_ms(capture->retry_delay_ms, RETRY_FIRST_MS, RETRY_LONGEST_MS);
    capture->next_upload = cc_mono_add_ms(cc_now_mono(), may_arrive ? provider->options.late_write_ms
                                                         : rc == 0  ? UPLOADED_RECHECK_MS
                                                                    : capture->retry_delay_ms);
    capture->upload = NULL;
}

static bool is_over(const struct vk_fork_capture *capture, enum vk_fork_request request) {
    return request == VK_FORK_UNWANTED ||
           (request == VK_FORK_UNRECORDED && age_ms(capture->known_since) >= VK_FORK_CAPTURE_UNRECORDED_MS) ||
           (request == VK_FORK_DURABLE && age_ms(capture->durable_since) >= VK_FORK_CAPTURE_DURABLE_MS);
}

/* May free the capture. */
CC_YIELDS static void review(struct vk_fork_capture *capture, bool audits) {
    struct vk_provider *provider = capture->provider;
    struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;
    enum vk_fork_request request = VK_FORK_KEEP;
    struct cc_err err = {0};

    if (capture->known_since.ns == 0) {
        capture->known_since = cc_now_mono();
        /* A manifest of the last process may still arrive. */
        capture->next_upload =
            cc_mono_add_ms(cc_now_mono(), capture->may_have_written ? provider->options.late_write_ms : 0);
    }
    int rc = vk_fork_request_read(provider, &capture->of, &request, &err);

    capture->next_review =
        cc_mono_add_ms(cc_now_mono(), rc == 0 && age_ms(capture->known_since) < YOUNG_MS ? PASS_MS / 2 : OLD_PASS_MS);
    if (rc != 0 && rc != CC_CANCELED)
        cc_log_warn("local capture kept, its CocoonSnapshot is unknown", CC_KV("tag", capture->of.tag),
                    CC_KV("error", err.msg));
    if (rc != 0)
        return;
    if (request == VK_FORK_DURABLE && capture->durable_since.ns == 0)
        capture->durable_since = cc_now_mono();
    if (capture->upload && (request == VK_FORK_UNWANTED || request == VK_FORK_KEEP))
        cc_fiber_cancel(capture->upload);
    if (capture->upload)
        return;
    if (is_over(capture, request))
        vk_fork_capture_remove(capture);
    else if (request == VK_FORK_UPLOAD && !capture->is_lost && !cc_mono_is_before(cc_now_mono(), capture->next_upload))
        capture->upload = vk_task_start(provider, "capture upload", run_upload, capture, NULL);
    else if (audits)
        cc_ignore(vk_fork_capture_verify(provider, capture->of.namespace, capture->of.tag, &record, &err),
                  "a loss is noted in the capture");
}

/* The list changes during each review. */
static struct vk_fork_capture *first_due(const struct vk_provider *provider, struct cc_mono now) {
    struct vk_fork_capture *capture = provider->fork_captures.first;

    while (capture && (!*capture->of.id || cc_mono_is_before(now, capture->next_review)))
        capture = capture->next;
    return capture;
}

CC_YIELDS static void await_next_pass(struct vk_fork_captures *all) {
    CC_DEADLINE_MS(PASS_MS);

    cc_ignore(cc_event_wait(&all->review_is_due, NULL), "a timeout brings the next pass");
}

void vk_fork_capture_review_loop(void *argument) {
    struct vk_provider *provider = argument;
    struct vk_fork_captures *all = &provider->fork_captures;
    struct cc_mono next_audit = {0};

    while (!cc_fiber_is_canceled()) {
        struct cc_mono now = cc_now_mono();
        bool audits = all->first && !cc_mono_is_before(now, next_audit);

        cc_event_clear(&all->review_is_due);
        if (audits)
            next_audit = cc_mono_add_ms(now, AUDIT_MS);
        for (struct vk_fork_capture *capture = all->first; capture && audits; capture = capture->next)
            capture->next_review = now;
        for (struct vk_fork_capture *capture; !cc_fiber_is_canceled() && (capture = first_due(provider, now));)
            review(capture, audits);
        if (audits || all->is_unlisted)
            vk_fork_captures_list(provider);
        if (all->first || all->is_unlisted)
            await_next_pass(all);
        else
            cc_ignore(cc_event_wait(&all->review_is_due, NULL), "the loop sees a cancellation");
    }
}
