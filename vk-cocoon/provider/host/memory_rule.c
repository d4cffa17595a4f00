#include "provider/host/memory_rule.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/json.h"
#include "base/text.h"
#include "meta/memory_pressure.h"

#define MIB (INT64_C(1) << 20)
#define RESERVE_MIN_BYTES (1024 * MIB) /* or a quarter of a small host */
#define RESERVE_SHARE 16

/* --- the host ----------------------------------------------------------------------------------------------------- */

bool vk_memory_counts(const struct vk_entry *entry) {
    return entry->vm && cc_pod_is_managed(entry->pod) && vk_vm_is_running(entry->vm);
}

static int64_t bounded(int64_t bytes) {
    return MAX(0, MIN(bytes, VK_FILE_BYTES_MAX));
}

bool vk_memory_weigh(const struct vk_provider *provider, struct vk_memory_balance *ret) {
    const struct vk_host_memory *port = &provider->options.memory;
    const struct vk_memory_node *node = &provider->options.memory_node;

    *ret = (struct vk_memory_balance){0};
    if (!port->ops || !port->ops->measure(port->ctx, &ret->total, &ret->available))
        return false;
    ret->reserve = MAX(MIN(RESERVE_MIN_BYTES, ret->total / 4), ret->total / RESERVE_SHARE);
    ret->margin = ret->reserve / 2;
    ret->excess = -node->share(node->ctx);
    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        ret->excess += vk_memory_counts(entry) ? bounded(entry->vm->memory_bytes) : 0;
        ret->guests += vk_memory_counts(entry);
    }
    return true;
}

void vk_memory_note_evicted(const struct vk_entry *entry) {
    json_t *evicted = entry->provider->memory.evicted;

    if (entry->memory.bytes <= cc_json_int(evicted, entry->vm->name, 0))
        return;
    cc_json_set_int(evicted, entry->vm->name, entry->memory.bytes);
    if (json_object_size(evicted) > VK_MEMORY_EVICTED_MAX)
        json_object_del(evicted, json_object_iter_key(json_object_iter(evicted)));
}

/* --- new guests --------------------------------------------------------------------------------------------------- */

static void count_promises(const struct vk_provider *provider, struct vk_memory_balance *balance) {
    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        const struct vk_memory_promise *promise = &entry->memory_promise;

        if (!cc_mono_is_before(cc_now_mono(), promise->until))
            continue;
        balance->available -= MAX(0, promise->bytes - entry->memory.bytes);
        balance->excess += vk_memory_counts(entry) ? 0 : promise->size;
    }
}

/* `needed` is the memory that the guest has used before. It must fit above the reserve and the margin, or the guest
 * would cause the next shortage. */
static int admit(struct vk_entry *entry, int64_t size, int64_t needed, struct cc_err *err) {
    struct vk_provider *provider = entry->provider;
    struct vk_memory_balance balance;

    entry->memory_promise = (struct vk_memory_promise){0};
    if (!vk_memory_weigh(provider, &balance))
        return 0;
    count_promises(provider, &balance);
    int64_t kept = balance.reserve + (needed > 0 || provider->memory.is_short ? balance.margin : 0);
    int64_t missing = needed + kept - balance.available;

    if (balance.excess + size > 0 && missing > 0) {
        cc_err_set(err, CC_LIMIT,
                   "the host is short of memory: the guest needs %" PRId64 " MiB, and %" PRId64
                   " must stay available; %" PRId64 " MiB are missing; suspend or delete other guests, or wait",
                   howmany(needed, MIB), howmany(kept, MIB), howmany(missing, MIB));
        snprintf(err->reason, sizeof err->reason, "%s", CC_REASON_MEMORY_PRESSURE);
        return CC_LIMIT;
    }
    entry->memory_promise =
        (struct vk_memory_promise){needed, size, cc_mono_add_ms(cc_now_mono(), VK_MEMORY_PROMISE_MS)};
    return 0;
}

int vk_memory_admit_boot(struct vk_entry *entry, int64_t size, struct cc_err *err) {
    return admit(entry, bounded(size), 0, err);
}

/* A snapshot lacks the pages that were zero or cached, so an evicted guest may need more than its snapshot has. */
int vk_memory_admit_clone(struct vk_entry *entry, const struct vk_snapshot_record *source, const char *directory,
                          bool is_fork, struct cc_err *err) {
    const struct vk_disk_space *disk = &entry->provider->options.disk_space;
    json_t *evicted = entry->provider->memory.evicted;
    const char *name = vk_entry_annotation(entry, CC_KEY_VM_NAME);
    struct vk_clone_cost cost = {0};

    if (disk->ops && source)
        cost = disk->ops->clone_cost(disk->ctx, source, directory);
    int64_t size = source ? bounded(source->memory_bytes) : 0;
    int64_t saved = cost.prefers_copy ? cost.memory_bytes : is_fork ? 0 : cost.own_memory_bytes;
    int rc = admit(entry, size, MIN(MAX(saved, cc_json_int(evicted, name, 0)), size), err);

    if (rc == 0)
        json_object_del(evicted, name);
    return rc;
}

bool vk_memory_is_refusal(const struct cc_err *err) {
    return err->code == CC_LIMIT && cc_text_equal(err->reason, CC_REASON_MEMORY_PRESSURE);
}
