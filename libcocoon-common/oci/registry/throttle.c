#include "oci/throttle.h"

#include <sys/param.h>

#include "aio/fiber.h"
#include "oci/media_types.h"

#define DOUBLINGS_MAX 4
#define CHECK_EVERY_MS 10000
#define POLL_MS 1000

static bool have_waits_ended;

void cc_throttle_end_waits(void) {
    have_waits_ended = true;
}

int cc_throttle_sleep(int64_t ms, struct cc_err *err) {
    int rc = 0;
    for (; rc == 0 && ms > 0 && !have_waits_ended; ms -= POLL_MS)
        rc = cc_sleep_ms(MIN(ms, POLL_MS), err);
    return rc;
}

int64_t cc_throttle_next_ms(struct cc_throttle *throttle, int64_t asked_ms) {
    if (have_waits_ended)
        return 0;
    int64_t base_ms = throttle->base_ms, ms = MAX(asked_ms, base_ms << MIN(throttle->count, DOUBLINGS_MAX));
    /* All hosts share the registry's rate limit, and without jitter they would retry at the same moment. */
    ms += (int64_t)cc_random_below((uint64_t)MIN(ms / 2, 10 * base_ms) + 1);
    if (throttle->count++ == 0)
        throttle->until = cc_mono_add_ms(cc_now_mono(), CC_THROTTLE_MS);
    struct cc_mono end = cc_mono_add_ms(cc_now_mono(), ms);
    bool leaves_time = cc_mono_is_before(cc_mono_add_ms(end, 3 * base_ms), cc_deadline());
    return leaves_time && cc_mono_is_before(end, throttle->until) ? ms : 0;
}

int cc_throttle_put_manifest(const struct cc_registry *registry, const struct cc_manifest_write *write,
                             struct cc_err *err) {
    struct cc_throttle throttle = {.base_ms = 1000};
    struct cc_err unused;
    err = err ? err : &unused;
    for (int64_t left_ms = 0;;) {
        int rc = write->check ? write->check(write->ctx, err) : 0;
        if (rc == 0 && left_ms == 0) {
            rc = registry->ops->put_manifest(registry->ctx, write->repository, write->tag, CC_TYPE_OCI_MANIFEST,
                                             write->bytes, write->count, err);
            left_ms = rc == CC_THROTTLED ? cc_throttle_next_ms(&throttle, err->retry_after_ms) : 0;
            if (left_ms == 0)
                return rc;
        } else if (rc) {
            return rc;
        }
        int64_t ms = MIN(left_ms, CHECK_EVERY_MS);
        rc = cc_throttle_sleep(ms, err);
        left_ms = have_waits_ended ? 0 : left_ms - ms;
        if (rc)
            return rc;
    }
}
