/* The pod's annotation `last-copy` and the VM's creation time are all the state that a restarted agent needs. Both come
 * from the host's own clock. Until a claimed guest has a state, the annotation holds the time of its claim. If that is
 * missing, the claim counts from the agent's start. A local fork without a state shows in the same way since when it
 * has had work at risk (monitor/heritage.h).
 *
 * A host runs one copy at a time, or up to three that are late, of which one namespace gets two. Namespaces with a due
 * guest take turns. A failed copy is retried after 2 to 15 minutes, and an interrupted one after 1 to 15; those delays
 * scale with the interval. An interrupted save gets `SIGWINCH`, at which cocoon-qemu discards its drafts unless it has
 * stopped the guest already. So other operations wait only for that stop, or for the write and check of the manifest.
 *
 * The guest continues on the copy's files, so that later copies read only its changes. If that takes more space than
 * its own bases do now, a quarter of the disk must remain beside the reserve. */
#include "provider/ops/periodic_copy.h"

#include <sys/param.h>

#include "base/text.h"
#include "obs/log.h"
#include "oci/exposure.h"
#include "oci/reference.h"
#include "provider/host/own_base.h"
#include "provider/monitor/periodic_copies.h"
#include "provider/ops/capture.h"
#include "provider/ops/inherit_base.h"
#include "provider/ops/live_pod.h"
#include "provider/ops/pre_copy.h"
#include "provider/publish/events.h"

#define PAUSE_POLL_MS 50
#define WAIT_POLL_MS 1000

/* Counts how long a late copy has kept users waiting since it last made progress. */
struct patience {
    struct cc_timer timer;
    struct vk_entry *entry;
    int64_t limit_ms, waited_ms;
};

struct copy {
    struct vk_op *op;
    struct patience *patience;
    int64_t pause_ms_left;
};

/* --- whether ------------------------------------------------------------------------------------------------------ */

/* The operator waits until the worker has confirmed a new generation. */
static bool keeps_user_waiting(const struct vk_entry *entry) {
    const char *generation = cc_pod_annotation(vk_entry_newest(entry, entry->pod), CC_KEY_GENERATION);

    return vk_capture_is_pending(entry) || !cc_text_equal(generation, vk_entry_annotation(entry, CC_KEY_GENERATION));
}

static bool is_wanted(const struct vk_entry *entry) {
    const struct vk_copy_state *state = &entry->capture.copy;

    return vk_copies_protect(entry) && !entry->provider->is_quiet && !state->must_yield &&
           !cc_pod_is_hibernating(vk_entry_newest(entry, entry->pod)) &&
           (vk_copies_is_heir(entry) || state->insists || !keeps_user_waiting(entry));
}

void vk_periodic_copy_end_if_unwanted(struct vk_entry *entry) {
    if (entry->inbox.action == VK_ACTION_COPY && !is_wanted(entry))
        vk_inbox_interrupt(entry, VK_INTERRUPT_SETUP);
}

static void poll_later(struct patience *patience) {
    struct cc_loop *loop = patience->entry->provider->loop;

    cc_timer_start(loop, &patience->timer, cc_mono_add_ms(cc_loop_now_mono(loop), WAIT_POLL_MS));
}

static void count_wait(struct cc_timer *timer) {
    struct patience *patience = cc_container_of(timer, struct patience, timer);
    struct vk_entry *entry = patience->entry;

    if (entry->pod && keeps_user_waiting(entry))
        patience->waited_ms += WAIT_POLL_MS;
    if (patience->waited_ms < patience->limit_ms) {
        poll_later(patience);
        return;
    }
    entry->capture.copy.insists = false;
    vk_periodic_copy_end_if_unwanted(entry);
}

static void limit_wait(struct patience *patience, struct vk_entry *entry) {
    int64_t delay_ms =
        cc_mono_diff_ms(cc_now_mono(), entry->capture.copy.covered) - entry->provider->options.copy_interval_ms;

    *patience = (struct patience){.timer.fire = count_wait,
                                  .entry = entry,
                                  .limit_ms = MAX(VK_COPY_WAIT_MS_MIN, MIN(delay_ms / 8, VK_COPY_WAIT_MS_MAX))};
    if (entry->capture.copy.insists)
        poll_later(patience);
}

/* Both a save and the recovery from one would end that pause. */
static int check_guest(const struct vk_entry *entry, struct cc_err *err) {
    struct vk_guest_disk disk;

    if (entry->space.stop != VK_STOP_NONE || (vk_space_inspect(entry, &disk) && disk.is_paused))
        return cc_err_set(err, CC_UNAVAILABLE, "the host has paused the guest");
    return 0;
}

static int check_host(const struct vk_entry *entry, struct cc_err *err) {
    return entry->provider->memory.is_short ? cc_err_set(err, CC_UNAVAILABLE, "the host is short of memory")
                                            : check_guest(entry, err);
}

/* Nobody has asked for this upload, so it must not expose a guest that the registry does not have yet. */
CC_YIELDS static int check_registry(const struct vk_provider *provider, struct cc_err *err) {
    struct cc_err failure = {0};
    bool is_open = false;

    if (provider->options.copies_need_login && cc_exposure_probe(vk_registry(provider), &is_open, &failure) != 0 &&
        !cc_fiber_is_canceled())
        cc_log_warn("the registry may be open, and the copy goes on", CC_KV("error", failure.msg));
    return is_open ? cc_err_set(err, CC_DENIED,
                                "copies are stopped, because " CC_EXPOSURE_CAUSE "; see `kubectl cocoon doctor`")
                   : 0;
}

/* Between two steps, or two parts of the upload. */
static int allow_interrupts(struct copy *copy, struct cc_err *err) {
    struct vk_op *op = copy->op;

    copy->patience->waited_ms = 0;
    vk_interrupts_allow(op->entry, VK_INTERRUPT_SETUP);
    vk_periodic_copy_end_if_unwanted(op->entry);
    return cc_fiber_is_canceled() ? cc_err_set(err, CC_CANCELED, "the copy was interrupted") : 0;
}

/* --- the steps ---------------------------------------------------------------------------------------------------- */

CC_YIELDS static int pace(void *ctx, struct cc_err *err) {
    struct copy *copy = ctx;
    int rc = allow_interrupts(copy, err);

    for (; rc == 0 && copy->pause_ms_left > 0 && vk_copies_should_yield(copy->op->provider) &&
           !keeps_user_waiting(copy->op->entry);
         copy->pause_ms_left -= PAUSE_POLL_MS)
        rc = cc_sleep_ms(PAUSE_POLL_MS, err);
    return rc;
}

/* An interrupted write of the manifest could still arrive, and the deletion of the set would have to wait for it. */
CC_YIELDS static int before_manifest(void *ctx, struct cc_err *err) {
    struct copy *copy = ctx;
    int rc = vk_pod_read(copy->op, NULL, err);

    if (rc == 0)
        rc = allow_interrupts(copy, err);
    if (rc == 0)
        vk_interrupts_allow(copy->op->entry, VK_INTERRUPT_NEVER);
    return rc;
}

/* A base makes later copies cheap, but its space stays in use. So a guest gets more than it already has for itself only
 * while a quarter of the disk remains for what users start. */
static bool may_write_base(const struct vk_op *op) {
    const struct vk_disk_space *port = &op->provider->options.disk_space;
    struct vk_guest_disk disk;
    int64_t size, available;

    if (!vk_space_inspect(op->entry, &disk) || !port->ops->measure(port->ctx, &size, &available))
        return true;
    return (disk.base_bytes > 0 && disk.own_base_bytes == disk.base_bytes) ||
           vk_space_spare(op->provider) - op->space.bytes >= size / 4;
}

CC_YIELDS static int copy_guest(struct vk_op *op, struct patience *patience, struct cc_err *err) {
    struct copy copy = {op, patience, MIN(VK_COPY_PAUSE_MS_MAX, op->provider->options.copy_interval_ms / 4)};
    const struct vk_background background = {.pace = {pace, &copy}, .before_manifest = {before_manifest, &copy}};
    int rc = allow_interrupts(&copy, err);

    if (rc == 0)
        rc = check_host(op->entry, err);
    if (rc == 0)
        rc = check_registry(op->provider, err);
    if (rc == 0)
        rc = vk_own_base_check(op->provider, op->pod, CC_TAG_BASE, NULL, err);
    if (rc == 0)
        rc = vk_pre_copy_prepare(op, err);
    if (rc == 0)
        rc = pace(&copy, err);
    if (rc == 0)
        rc = check_host(op->entry, err);
    if (rc != 0)
        return rc;
    op->space.allows_base = op->space.allows_base && may_write_base(op);
    rc = vk_capture_save(op, err);
    if (rc == 0)
        rc = allow_interrupts(&copy, err);
    if (rc == 0)
        rc = vk_pre_copy_upload(op, &background, err);
    vk_interrupts_allow(op->entry, VK_INTERRUPT_NEVER);
    vk_capture_remove(op);
    return rc;
}

CC_YIELDS static void attempt(struct vk_op *op) {
    struct vk_entry *entry = op->entry;
    struct cc_err failure = {0};
    struct patience patience;

    entry->capture.is_pre_copying = true;
    entry->capture.copy.must_yield = false;
    limit_wait(&patience, entry);
    failure.code = copy_guest(op, &patience, &failure);
    cc_timer_stop(op->provider->loop, &patience.timer);
    if (failure.code != 0 && (cc_fiber_is_canceled() || failure.code == CC_CANCELED || failure.code == CC_CONFLICT))
        cc_err_set(&failure, CC_CANCELED, "other operations have interrupted the copy");
    vk_interrupts_end(entry);
    entry->capture.is_pre_copying = false;
    vk_count2(op->provider->metrics.captures, "copy",
              failure.code == 0             ? "ok"
              : failure.code == CC_CANCELED ? "interrupted"
                                            : "failed");
    if (failure.code == 0) {
        vk_copies_note_state(entry, op->saved);
        return;
    }
    vk_copies_note_failure(entry, &failure);
    if (failure.code == CC_CANCELED)
        return;
    cc_log_warn("periodic copy failed", CC_KV("pod", entry->key), CC_KV("error", failure.msg));
    vk_event_warn(op->provider, op->pod, "CaptureFailed", "periodic copy: %s", failure.msg);
}

int vk_op_periodic_copy(struct vk_op *op, struct cc_err *err CC_UNUSED) {
    struct cc_err failure = {0};

    if (vk_copies_is_heir(op->entry))
        vk_inherit_base(op);
    else if (op->entry->capture.pause != VK_PAUSE_UNKNOWN)
        attempt(op);
    else if (check_guest(op->entry, &failure) != 0 || vk_capture_end_pause(op, &failure) != 0)
        vk_copies_note_failure(op->entry, &failure);
    return 0;
}
