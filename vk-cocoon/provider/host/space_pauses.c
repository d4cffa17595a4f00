/* The journal is `<COCOON_ROOT_DIR>/vk-cocoon.pauses`. If a checkpoint occupies the space that a shutdown needs to save
 * the guests, those saves are repeated after the checkpoint. */
#include "provider/host/space_pauses.h"

#include "base/json.h"
#include "meta/space_reserve.h"
#include "obs/log.h"
#include "provider/host/space_rule.h"

#define DRIFT_BYTES (INT64_C(64) << 20) /* what logs and the host's servers may write before the resume */
#define BALLAST_BYTES_MAX cc_space_ballast(INT64_MAX)

void vk_pauses_load(struct vk_provider *provider) {
    const struct vk_journal *journal = &provider->options.pause_journal;
    json_t *stored cc_cleanup(cc_json_decref_p) = journal->load ? journal->load(journal->ctx) : NULL;

    provider->pauses = json_is_object(stored) ? json_incref(stored) : json_object();
}

CC_YIELDS static void store(struct vk_provider *provider) {
    const struct vk_journal *journal = &provider->options.pause_journal;
    struct cc_err err = {0};

    if (!journal->store || cc_mutex_lock(&provider->pause_journal_lock, NULL) != 0)
        return;
    if (journal->store(journal->ctx, provider->pauses, &err) != 0)
        cc_log_warn("space that a pause left not recorded", CC_KV("error", err.msg));
    cc_mutex_unlock(&provider->pause_journal_lock);
}

void vk_pause_forget(struct vk_provider *provider, const char *vm_name) {
    if (json_object_del(provider->pauses, vm_name) == 0)
        store(provider);
}

void vk_pause_note(struct vk_provider *provider, const char *vm_name, int64_t memory_bytes) {
    int64_t spare = vk_space_spare(provider) - DRIFT_BYTES;

    /* The watcher of free space may now create its ballast, out of what this pause has left. */
    if (spare + DRIFT_BYTES > 2 * BALLAST_BYTES_MAX)
        spare -= BALLAST_BYTES_MAX;
    if (spare >= memory_bytes) {
        vk_pause_forget(provider, vm_name);
        return;
    }
    if (json_object_size(provider->pauses) >= VK_PAUSES_MAX)
        json_object_del(provider->pauses, json_object_iter_key(json_object_iter(provider->pauses)));
    cc_json_set_int(provider->pauses, vm_name, spare);
    store(provider);
}

bool vk_pause_find(const struct vk_provider *provider, const char *vm_name, int64_t *ret_spare) {
    *ret_spare = cc_json_int(provider->pauses, vm_name, INT64_MAX);
    return *ret_spare < VK_FILE_BYTES_MAX;
}
