#include "provider/monitor/new_leases.h"

#include "base/text.h"
#include "obs/log.h"
#include "provider/host/address.h"
#include "provider/monitor/probe.h"
#include "provider/state/inbox.h"

#define RETRY_MS 10000

static void hasten_waiting(struct vk_provider *provider) {
    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        bool awaits_lease = entry->state.step == VK_STEP_LEASE;

        if ((!awaits_lease && entry->probe.result != VK_PROBE_NO_ADDRESS) || cc_text_is_empty(vk_address_of(entry)))
            continue;
        if (awaits_lease)
            vk_inbox_post(entry, VK_ON_STEP);
        if (entry->probe.result == VK_PROBE_NO_ADDRESS)
            vk_probe_now(entry);
    }
}

void vk_new_leases_loop(void *argument) {
    struct vk_provider *provider = argument;
    const struct vk_network *network = &provider->options.network;
    bool has_failed = false;

    while (!cc_fiber_is_canceled()) {
        struct cc_err err = {0};
        int rc = network->ops->await_leases(network->ctx, &err);

        if (rc == 0)
            hasten_waiting(provider);
        else if (rc != CC_CANCELED && !has_failed)
            cc_log_info("the lease file cannot be watched, and is polled", CC_KV("error", err.msg));
        has_failed = rc != 0;
        if (has_failed)
            cc_ignore(cc_sleep_ms(RETRY_MS, NULL), "the loop checks for cancellation");
    }
}
