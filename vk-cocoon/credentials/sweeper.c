#include "credentials/sweeper.h"

#include "aio/fiber.h"
#include "base/text.h"
#include "credentials/sockets.h"
#include "obs/log.h"

#define BUDGET_MS 500
#define POOLS_MS 2000
#define POOLS_MIB_MAX 240
#define POOLS_FIELD "\nPoolUsed_MB: "
#define INFO_BYTES_MAX 65536
#define WARNING_INTERVAL_MS 600000

/* A stream that is full in both directions misses that its peers have gone, and HAProxy 2.6 has no command that ends it
 * before its timeout. One namespace stays below the limit: its shares allow 2,048 sessions with two buffers of 24 KiB
 * and 768 with six, which is 204 MiB. */
static int restart_if_full(struct vk_proxy_process *process, struct cc_err *err) {
    struct cc_buf info cc_cleanup(cc_buf_done) = {0};
    int64_t used_mib = 0;

    cc_buf_init(&info, INFO_BYTES_MAX);
    if (vk_proxy_process_query(process, "show info\n", &info, err) != 0)
        return err->code;
    char *field = strstr(info.data, POOLS_FIELD), *value = field ? field + strlen(POOLS_FIELD) : NULL;

    if (!value || !cc_parse_int64(strsep(&value, "\n"), 0, INT64_MAX, &used_mib))
        return cc_err_set(err, CC_PROTOCOL, "haproxy does not report its memory");
    if (used_mib > POOLS_MIB_MAX) {
        cc_log_warn("stalled connections have filled the credential proxy's memory, restarting it");
        vk_proxy_process_kill(process);
    }
    return 0;
}

static void sweep(void *process) {
    for (int64_t ms = BUDGET_MS, quiet_until_ms = 0; cc_sleep_ms(BUDGET_MS, NULL) == 0; ms += BUDGET_MS) {
        struct cc_err err = {0};
        size_t count = 0;
        int rc = vk_sockets_enforce_budget(&count, &err);

        if (rc == 0 && ms % POOLS_MS == 0)
            rc = restart_if_full(process, &err);
        if ((rc == 0 && count == 0) || ms < quiet_until_ms || cc_fiber_is_canceled())
            continue;
        if (rc != 0)
            cc_log_warn("cannot check the credential proxy's memory", CC_KV("error", err.msg));
        else
            cc_log_warn("the credential proxy holds too much unread data, resetting the fullest connections");
        quiet_until_ms = ms + WARNING_INTERVAL_MS;
    }
}

struct cc_fiber *vk_sweeper_start(struct cc_loop *loop, struct vk_proxy_process *process) {
    return cc_fiber_start(loop, "credential sweeper", sweep, process);
}
