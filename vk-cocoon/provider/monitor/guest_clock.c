#include "provider/monitor/guest_clock.h"

#include "base/alloc.h"
#include "meta/env_report.h"
#include "obs/log.h"
#include "provider/state/guest_facts.h"
#include "provider/state/tasks.h"
#include "runtime/guest_calls.h"

#define ATTEMPTS 3
#define CALL_MS 10000
#define ERROR_MS 1000 /* a slower call has delivered a time that is too old */
#define POLL_MS 5000
#define PACE_MS 20 /* between the guests of a host */

struct correction {
    struct vk_entry *entry;
    int64_t delay_ms;
};

static bool has_settable_clock(const struct vk_entry *entry) {
    return entry && entry->pod && entry->vm && entry->state.vm == VK_VM_UP && entry->space.stop == VK_STOP_NONE &&
           cc_env_is_deliverable(entry->pod) && !vk_guest_lacks_agent(entry);
}

CC_YIELDS static int call(struct vk_entry *entry, const struct vk_guest_calls *calls, int *ret_code,
                          struct cc_err *err) {
    const struct vk_runtime *runtime = &entry->provider->options.runtime;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_exec_options options = {.vm_id = cc_arena_strdup(&arena, entry->vm->id)};
    CC_DEADLINE_MS(CALL_MS);

    calls->set_clock(cc_now_wall(), &arena, &options);
    return runtime->ops->exec(runtime->ctx, &options, NULL, ret_code, err);
}

CC_YIELDS static void correct(void *argument) {
    const struct correction *correction = argument;
    struct vk_entry *entry = correction->entry;
    struct cc_err err = {0};
    bool lacks_verb = false;
    int rc = cc_sleep_ms(correction->delay_ms, &err);

    for (int attempt = 0; attempt < ATTEMPTS && rc != CC_CANCELED && has_settable_clock(entry); attempt++) {
        struct cc_mono began = cc_now_mono();
        int code = 0;

        rc = call(entry, vk_guest_calls_of(lacks_verb ? NULL : entry->vm), &code, &err);
        lacks_verb |= rc == 0 && code == VK_GUEST_EXIT_USAGE;
        if (rc == 0 && code != 0)
            rc = cc_err_set(&err, CC_IO, "the command exited with code %d", code);
        if (rc == 0 && cc_mono_diff_ms(cc_now_mono(), began) <= ERROR_MS)
            return;
    }
    if (rc != 0 && rc != CC_CANCELED && has_settable_clock(entry))
        cc_log_warn("clock of a guest not set", CC_KV("pod", entry->key), CC_KV("error", err.msg));
}

static void correction_free(void *argument) {
    struct correction *correction = argument;

    vk_entry_unpin(correction->entry);
    free(correction);
}

static void correct_after(struct vk_entry *entry, int64_t delay_ms) {
    if (!has_settable_clock(entry))
        return;
    struct correction *correction = CC_NEW(struct correction);

    *correction = (struct correction){vk_entry_pin(entry), delay_ms};
    vk_task_start(entry->provider, "guest clock", correct, correction, correction_free);
}

void vk_guest_clock_correct(struct vk_entry *entry) {
    correct_after(entry, 0);
}

static int64_t wall_ahead_ms(void) {
    return (cc_now_wall().ns - cc_now_mono().ns) / CC_NS_PER_MS;
}

void vk_guest_clock_loop(void *provider) {
    const struct vk_provider *host = provider;

    for (int64_t before_ms = wall_ahead_ms(); cc_sleep_ms(POLL_MS, NULL) == 0; before_ms = wall_ahead_ms()) {
        int64_t delay_ms = 0;

        if (wall_ahead_ms() - before_ms <= ERROR_MS)
            continue;
        for (struct vk_entry *entry = host->entries; entry; entry = entry->hh.next, delay_ms += PACE_MS)
            correct_after(entry, delay_ms);
    }
}
