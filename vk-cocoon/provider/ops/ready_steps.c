/* Waiting for the guest's address: contract/07 8.5, F16. */
#include "provider/ready.h"

#include "base/alloc.h"
#include "base/text.h"
#include "obs/log.h"

#define NUDGE_AFTER_MS 30000

static bool has_address(const struct vk_job *job) {
    return !cc_text_is_empty(vk_address_of(job->provider, job->entry));
}

/* A windows guest that lost its NIC may sit on its old lease: one renewal, never past the end of the wait. */
static void nudge(struct vk_job *job, struct cc_mono end) {
    struct cc_err err = {0};
    int64_t left_ms = cc_mono_diff_ms(end, cc_now_mono());
    int rc;
    CC_DEADLINE_MS(left_ms > 0 ? left_ms : 1);

    rc = vk_ipconfig(job->provider, job->vm_id, "/renew", &err);
    if (rc == CC_CANCELED)
        return;
    vk_count1(job->provider->metrics.wake_renew_nudge, rc == 0 ? "ok" : "failed");
    if (rc != 0)
        cc_log_warn("dhcp renewal in the guest failed", CC_KV("pod", job->entry->key), CC_KV("error", err.msg));
}

static void fail(struct vk_readiness *run) {
    struct vk_job *job = run->job;
    struct vk_provider *provider = job->provider;
    char *message cc_cleanup(cc_free_p) =
        cc_xasprintf("%s %s: " VK_MESSAGE_NO_LEASE " within %ds", job->is_wake ? "wake" : "clone", job->entry->vm->name,
                     VK_IP_WAIT_MS / 1000);

    vk_count2(provider->metrics.wake_ip_wait, job->entry->namespace, "timeout");
    if (job->is_wake && !run->has_failed)
        vk_count1(provider->metrics.wake, "failed");
    vk_event_warn(provider, job->entry->pod, job->is_wake ? "WakeIPWaitTimeout" : "PostCloneIPWaitTimeout", "%s",
                  message);
    vk_ready_fail(run, message);
}

bool vk_address_wait(struct vk_readiness *run) {
    struct vk_job *job = run->job;
    struct cc_mono start = cc_now_mono(), end = cc_mono_add_ms(start, VK_IP_WAIT_MS);
    struct cc_mono nudge_at = cc_mono_add_ms(start, NUDGE_AFTER_MS);
    bool may_nudge = cc_text_equal_fold(vk_entry_annotation(job->entry, CC_KEY_OS), "windows");

    if (run->failure)
        return has_address(job);
    for (;;) {
        if (!vk_ready_may_write(run))
            return false;
        if (has_address(job)) {
            vk_count2(job->provider->metrics.wake_ip_wait, job->entry->namespace, "ok");
            return true;
        }
        if (!cc_mono_is_before(cc_now_mono(), end))
            break;
        if (may_nudge && !cc_mono_is_before(cc_now_mono(), nudge_at)) {
            may_nudge = false;
            nudge(job, end);
            continue; /* a lease that came meanwhile wins over the deadline */
        }
        if (cc_sleep_ms(VK_READY_POLL_MS, NULL) != 0)
            return false; /* a stop writes nothing */
    }
    fail(run);
    return false;
}
