#include "files/watchdog.h"

#include "base/assert.h"

CC_YIELDS static int await_progress(struct kc_watchdog *watchdog) {
    CC_DEADLINE_MS(watchdog->timeout_ms);
    watchdog->moved_bytes = 0;
    cc_event_clear(&watchdog->progress);
    return cc_event_wait(&watchdog->progress, nullptr);
}

CC_YIELDS static void watch(void *arg) {
    struct kc_watchdog *watchdog = arg;
    int rc;

    while ((rc = await_progress(watchdog)) == 0)
        continue;
    watchdog->has_fired = rc == CC_TIMEOUT;
    if (watchdog->has_fired)
        cc_fiber_interrupt(watchdog->copier);
}

void kc_watchdog_start(struct kc_watchdog *watchdog, struct cc_loop *loop, int64_t timeout_ms) {
    *watchdog = (struct kc_watchdog){.timeout_ms = timeout_ms, .copier = cc_fiber_current()};
    watchdog->watcher = cc_fiber_start(loop, "watchdog", watch, watchdog);
    cc_assert(watchdog->watcher);
}

void kc_watchdog_note(struct kc_watchdog *watchdog, size_t bytes) {
    watchdog->moved_bytes += bytes;
    if (watchdog->moved_bytes >= KC_PROGRESS_BYTES)
        cc_event_set(&watchdog->progress);
}

int kc_watchdog_stop(struct kc_watchdog *watchdog, int rc, struct cc_err *err) {
    cc_fiber_join_p(&watchdog->watcher);
    if (!watchdog->has_fired)
        return rc;
    cc_fiber_clear_interrupt();
    if (rc == 0)
        return 0;
    return cc_err_set(err, CC_TIMEOUT,
                      "the copy is incomplete, because it has moved less than %zu MiB in %g s; if the guest or the "
                      "connection is that slow, pass a larger --timeout",
                      KC_PROGRESS_BYTES >> 20, (double)watchdog->timeout_ms / 1000);
}
