/* Ends a copy that makes no progress. A guest can respond for ever without sending or taking any file, so only the
 * bytes of the transfer count, and a trickle of them does not. */
#ifndef KC_FILES_WATCHDOG_H
#define KC_FILES_WATCHDOG_H

#include "aio/fiber.h"
#include "aio/sync.h"

#define KC_PROGRESS_BYTES ((size_t)1 << 20)

struct kc_watchdog {
    int64_t timeout_ms;
    struct cc_fiber *copier, *watcher;
    size_t moved_bytes; /* since the timeout began again */
    struct cc_event progress;
    bool has_fired;
};

/* From now on, the running fiber is interrupted unless it notes KC_PROGRESS_BYTES within each timeout. */
void kc_watchdog_start(struct kc_watchdog *watchdog, struct cc_loop *loop, int64_t timeout_ms);
void kc_watchdog_note(struct kc_watchdog *watchdog, size_t bytes);
/* Returns the copy's `rc`, or TIMEOUT if the watchdog has made the copy fail. */
CC_YIELDS CC_MUST_USE int kc_watchdog_stop(struct kc_watchdog *watchdog, int rc, struct cc_err *err);

#endif
