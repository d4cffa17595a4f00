#include "credentials/sweeper.h"

#include "aio/fiber.h"
#include "credentials/sockets.h"
#include "obs/log.h"

#define BUDGET_MS 500
#define WARNING_INTERVAL_MS 600000

static void sweep(void *ctx CC_UNUSED) {
    for (int64_t ms = BUDGET_MS, quiet_until_ms = 0; cc_sleep_ms(BUDGET_MS, NULL) == 0; ms += BUDGET_MS) {
        struct cc_err err = {0};
        size_t count = 0;
        int rc = vk_sockets_enforce_budget(&count, &err);

        if ((rc == 0 && count == 0) || ms < quiet_until_ms || cc_fiber_is_canceled())
            continue;
        if (rc != 0)
            cc_log_warn("cannot check the credential proxy's memory", CC_KV("error", err.msg));
        else
            cc_log_warn("the credential proxy holds too much unread data, resetting the fullest connections");
        quiet_until_ms = ms + WARNING_INTERVAL_MS;
    }
}

struct cc_fiber *vk_sweeper_start(struct cc_loop *loop) {
    return cc_fiber_start(loop, "credential sweeper", sweep, NULL);
}
