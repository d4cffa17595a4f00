#include "provider/ops/reboot_images.h"

#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/reboot.h"
#include "provider/ops/mounts.h"
#include "provider/ops/reboot_report.h"
#include "provider/state/tasks.h"

#define WATCH_MS 500
#define RESULT_BYTES 1024

struct preparation {
    struct cc_timer watch;
    struct cc_fiber *fiber;
    struct vk_op op;
    const char *request; /* borrowed from op.pod */
};

/* Returns the request that has no result yet, or NULL. It is borrowed until the next yield. */
static const char *open_request(const struct vk_entry *entry) {
    if (!entry->pod || !entry->vm || entry->has_left || entry->provider->is_quiet)
        return NULL;
    const struct cc_pod *pod = vk_entry_newest(entry, entry->pod);
    const char *request = cc_pod_annotation(pod, CC_KEY_PREPARE_REQUEST);
    const char *result = cc_pod_annotation(pod, CC_KEY_PREPARE_RESULT);
    size_t token_bytes = strcspn(request, " ");
    bool has_result = strcspn(result, " ") == token_bytes && strncmp(request, result, token_bytes) == 0;

    return *request && !has_result && !cc_object_is_deleting(&pod->base.meta) ? request : NULL;
}

static void watch(struct cc_timer *timer) {
    struct preparation *it = cc_container_of(timer, struct preparation, watch);
    struct cc_loop *loop = it->op.provider->loop;

    if (vk_entry_is(it->op.entry, it->op.pod->base.meta.uid) && cc_text_equal(open_request(it->op.entry), it->request))
        cc_timer_start(loop, timer, cc_mono_add_ms(cc_loop_now_mono(loop), WATCH_MS));
    else
        cc_fiber_cancel(it->fiber);
}

CC_YIELDS static int prepare(struct vk_op *op, const char *list, struct cc_err *err) {
    const struct vk_vm *vm = op->entry->vm;
    int rc;

    vk_vm_ref(vm);
    for (int attempt = 1;; attempt++) {
        rc = vk_mounts_prepare_edit(op, vm, list, err);
        if (!cc_code_is_transient(rc) || attempt == VK_PREPARE_ATTEMPTS || cc_sleep_ms(VK_PREPARE_RETRY_MS, NULL) != 0)
            break;
    }
    vk_vm_unref(vm);
    return rc;
}

CC_YIELDS static void respond(struct vk_op *op, const char *request) {
    size_t token_bytes = strcspn(request, " ");
    const char *result = cc_arena_strndup(&op->arena, request, token_bytes);
    struct cc_err err = {};

    if (prepare(op, request + token_bytes, &err) != 0)
        result = cc_arena_printf(&op->arena, "%s %s", result, err.msg);
    char *text cc_cleanup(cc_free_p) = cc_utf8_publishable(result, RESULT_BYTES);

    while (!cc_fiber_is_canceled() &&
           vk_reboot_report(op, &(struct cc_pair){CC_KEY_PREPARE_RESULT, text}, 1, NULL, &err) != 0)
        cc_ignore(cc_sleep_ms(VK_PREPARE_RETRY_MS, NULL), "the loop ends with the request");
}

CC_YIELDS static void run(void *argument) {
    struct vk_entry *entry = argument;

    if (!open_request(entry))
        return;
    const struct cc_pod *pod = cc_pod_ref(vk_entry_newest(entry, entry->pod));
    struct preparation it = {.watch.fire = watch,
                             .fiber = cc_fiber_current(),
                             .op = {.provider = entry->provider, .entry = entry, .pod = pod},
                             .request = cc_pod_annotation(pod, CC_KEY_PREPARE_REQUEST)};

    cc_vm_spec_parse(&pod->base.meta.annotations, &it.op.spec);
    watch(&it.watch);
    respond(&it.op, it.request);
    cc_timer_stop(entry->provider->loop, &it.watch);
    cc_arena_done(&it.op.arena);
    cc_pod_unref(pod);
}

/* A request that has replaced another is noticed after the next check of the guest's command, at the latest. */
void vk_reboot_images_notice(struct vk_entry *entry) {
    if (open_request(entry) && !vk_task_is_running_for(entry->provider, run, entry))
        vk_task_start(entry->provider, "prepare mounts", run, vk_entry_pin(entry), vk_entry_unpin);
}
