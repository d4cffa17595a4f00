/* A VM whose start hangs, or a registry that does, must not keep the node from registering: the pods of a node that
 * stays away are deleted. Each limit is for all pods together. */
#include "provider/recovery/startup.h"

#include "base/alloc.h"
#include "base/text.h"
#include "obs/log.h"
#include "provider/guest/guest.h"
#include "provider/host/orphans.h"
#include "provider/host/set_aside.h"
#include "provider/host/stale_creates.h"
#include "provider/host/strays.h"
#include "provider/monitor/probe.h"
#include "provider/ops/disk_boot.h"
#include "provider/publish/lifecycle.h"
#include "provider/publish/refresh.h"
#include "provider/state/inbox.h"
#include "provider/state/pods.h"
#include "provider/worker/worker.h"
#include "provider/host/tenants.h"
#include "provider/state/binding.h"

#define START_WAIT_MS 60000
#define STRAY_CHECKS_MS 10000

struct startup {
    struct vk_provider *provider;
    const struct cc_object_list *pods;
    const struct vk_vm **vms; /* references; NULL once a pod has it, or when it is not adoptable */
    size_t vm_count;
    struct cc_mono stray_checks_end, starts_end;
};

typedef CC_YIELDS void (*item_fn)(struct startup *startup, size_t index);
struct item {
    struct startup *startup;
    item_fn run;
    size_t index;
};

static int run_item(void *argument, struct cc_err *err) {
    struct item *item = argument;

    cc_ignore(err, "what stays unknown about one pod is checked again later");
    item->run(item->startup, item->index);
    return 0;
}

static int in_parallel(struct startup *startup, size_t count, item_fn run, struct cc_err *err) {
    struct item *items cc_cleanup(cc_free_p) = cc_xcalloc(count + 1, sizeof *items);
    struct cc_group group;

    cc_group_init(&group, VK_PARALLEL);
    for (size_t i = 0; i < count; i++) {
        items[i] = (struct item){startup, run, i};
        cc_ignore(cc_group_go(&group, "startup", run_item, &items[i], NULL), "the wait gives the error");
    }
    return cc_group_wait(&group, err);
}

static void judge_stale_create(struct startup *startup, size_t index) {
    const struct vk_vm *record = startup->vms[index];

    if (!cc_text_equal(record->state, "creating"))
        return;
    /* An orphan is adopted all the same when a pod owns it. */
    if (vk_stale_create_judge(startup->provider, record, &startup->vms[index]) == VK_STALE_WATCH)
        vk_stale_create_watch(startup->provider, record);
    vk_vm_unref(record);
}

/* --- pods --------------------------------------------------------------------------------------------------------- */

static void adopt(struct startup *startup, const struct cc_pod *pod, const struct vk_vm *take_vm, int vnc_port) {
    struct vk_entry *entry = vk_entry_take(startup->provider, pod->base.meta.namespace, pod->base.meta.name);
    struct vk_request request = {.event = VK_ON_ADOPT, .pod = pod, .vm = take_vm, .vnc_port = vnc_port};

    cc_ignore(vk_inbox_call(entry, &request, NULL), "it fails only when the startup is cancelled");
    vk_entry_unpin(entry);
    vk_vm_unref(take_vm);
}

static const struct vk_vm **find_vm(struct startup *startup, const struct cc_pod *pod) {
    for (const struct vk_vm **vm = startup->vms; vm < startup->vms + startup->vm_count; vm++) {
        if (*vm && cc_text_equal((*vm)->name, cc_pod_annotation(pod, CC_KEY_VM_NAME)) &&
            (!vk_pod_has_id(pod) || cc_text_equal((*vm)->id, cc_pod_annotation(pod, CC_KEY_VM_ID))))
            return vm;
    }
    return NULL;
}

static bool has_not_run(const struct cc_pod *pod) {
    enum vk_phase phase = vk_pod_phase(pod);

    return phase == VK_PHASE_NONE || phase == VK_PHASE_CREATING || (vk_phase_is_failed(phase) && !vk_pod_has_run(pod));
}

static bool may_be_stray(struct startup *startup, const struct cc_pod *pod) {
    struct cc_err why = {0};
    int64_t left_ms = cc_mono_diff_ms(startup->stray_checks_end, cc_now_mono());
    CC_DEADLINE_MS(left_ms > 0 ? left_ms : 1);

    /* Its delete finds the VM by its name, and does not take it for this pod's guest. */
    if (cc_object_is_deleting(&pod->base.meta) && vk_pod_is_untouched(pod))
        return true;
    /* Its create decides, once the VM is in the index of names. */
    if (vk_pod_is_untouched(pod) &&
        json_object_get(startup->provider->owners->by_name, cc_pod_annotation(pod, CC_KEY_VM_NAME)))
        return true;
    if (vk_stray_check(startup->provider, pod, &why) == 0)
        return false;
    cc_log_warn("vm is not adopted by its name", CC_KV("pod", pod->base.meta.name), CC_KV("error", why.msg));
    return true;
}

/* A pod that is not adopted is delivered as a create. */
static void adopt_cocoon_pod(struct startup *startup, const struct cc_pod *pod) {
    const struct vk_vm **vm = find_vm(startup, pod);
    bool has_id = vk_pod_has_id(pod);

    /* Its create waits for that boot again. */
    if (vm && vk_disk_boot_is_pending(pod))
        return;
    if (vm && (has_id || !may_be_stray(startup, pod)))
        adopt(startup, pod, cc_take(*vm), 0);
    else if (!vm && cc_pod_is_hibernating(pod) && (has_id || !has_not_run(pod)))
        adopt(startup, pod, NULL, 0);
    else if (!vm && has_id)
        cc_log_warn("vm of a pod is gone, it will be created again", CC_KV("pod", pod->base.meta.name),
                    CC_KV("vm", cc_pod_annotation(pod, CC_KEY_VM_ID)));
}

/* A new reference, if the pod is accepted and the cocoon CLI runs its guest, or does not. Otherwise NULL. */
static const struct cc_pod *accept_pod(struct startup *startup, size_t index, bool of_cocoon) {
    const struct cc_pod *pod = vk_binding_apply(cc_pod_of(startup->pods->items[index]), NULL), *accepted = NULL;
    int64_t left_ms = cc_mono_diff_ms(startup->stray_checks_end, cc_now_mono());
    struct cc_err why = {0};
    CC_DEADLINE_MS(left_ms > 0 ? left_ms : 1);

    if (!cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_VM_NAME)) &&
        (vk_guest_type_of(pod, NULL)->find == NULL) == of_cocoon &&
        vk_tenant_accept(startup->provider, pod, &accepted, &why) != 0)
        cc_log_warn("pod is not adopted", CC_KV("pod", pod->base.meta.name), CC_KV("error", why.msg));
    cc_pod_unref(pod);
    return accepted;
}

static void adopt_other_pod(struct startup *startup, size_t index) {
    const struct cc_pod *pod = accept_pod(startup, index, false);
    int vnc_port = 0;
    const struct vk_vm *vm = pod ? vk_guest_type_of(pod, NULL)->find(startup->provider, pod, &vnc_port) : NULL;

    if (vm)
        adopt(startup, pod, vm, vnc_port);
    cc_pod_unref(pod);
}

/* --- once every pod is known -------------------------------------------------------------------------------------- */

/* Pinned; NULL when the pod was not adopted, or is terminating. */
static struct vk_entry *take_entry(struct startup *startup, size_t index) {
    const struct cc_object_meta *meta = &startup->pods->items[index]->meta;
    struct vk_entry *entry = vk_entry_find(startup->provider, meta->namespace, meta->name);

    return entry && entry->pod && !cc_object_is_deleting(meta) ? vk_entry_pin(entry) : NULL;
}

static void unpin_p(struct vk_entry **entry) {
    if (*entry)
        vk_entry_unpin(*entry);
}

static void start_if_down(struct startup *startup, size_t index) {
    struct vk_entry *entry cc_cleanup(unpin_p) = take_entry(startup, index);
    int64_t left_ms = cc_mono_diff_ms(startup->starts_end, cc_now_mono());

    if (!entry || !entry->vm || vk_vm_is_running(entry->vm) || vk_pod_is_over(entry->pod))
        return;
    CC_DEADLINE_MS(left_ms > 0 ? left_ms : 1);

    vk_inbox_post(entry, VK_ON_VM_EXIT);
    cc_ignore(vk_inbox_await_idle(entry, NULL), "the worker goes on in the background");
}

static void start_probe(struct startup *startup, size_t index) {
    struct vk_entry *entry cc_cleanup(unpin_p) = take_entry(startup, index);

    if (!entry || !entry->vm)
        return;
    vk_probe_start(entry);
    if (entry->state.phase == VK_PHASE_READY && vk_lifecycle_is_pending(entry))
        vk_lifecycle_flush(entry);
}

/* The pod is not delivered again for a generation or a request that came while no daemon ran. */
static void resume(struct startup *startup, size_t index) {
    struct vk_entry *entry cc_cleanup(unpin_p) = take_entry(startup, index);

    if (!entry || (entry->vm && vk_pod_is_over(entry->pod)))
        return;
    enum vk_action action = vk_worker_next_action(entry, VK_ON_RESTART);
    bool is_short = entry->inbox.action == VK_ACTION_NONE &&
                    (action == VK_ACTION_ECHO || action == VK_ACTION_REFUSE_HIBERNATE || action == VK_ACTION_RECOVER);

    /* Requests are refused while VK_ON_RESTART is pending, which only the two resumed operations need. */
    vk_inbox_post(entry, is_short || action == VK_ACTION_RESUME_HIBERNATE || action == VK_ACTION_RESUME_SETUP
                             ? VK_ON_RESTART
                             : VK_ON_UPDATE);
    if (is_short)
        cc_ignore(vk_inbox_await_idle(entry, NULL), "the startup is cancelled");
}

static void refresh_pod(void *provider, const struct cc_pod *pod) {
    struct vk_entry *entry = vk_entry_find(provider, pod->base.meta.namespace, pod->base.meta.name);

    if (entry)
        vk_refresh(entry);
}

static int recover_all(struct startup *startup, struct cc_err *err) {
    const struct vk_provider_options *options = &startup->provider->options;
    size_t count = startup->pods->count;

    for (size_t i = 0; i < count; i++) {
        const struct cc_pod *pod = cc_pod_of(startup->pods->items[i]);
        /* Any user can bind a pod with another class to this node. Its create fails, and nothing else must. */
        bool has_started = cc_wall_is_set(pod->start_time) || cc_text_equal(pod->phase, "Running");

        if (has_started && vk_cpu_class_check(pod, options->snapshot_cpu_class, options->node_name, err) != 0)
            return cc_err_wrap(err, "startup compatibility check");
    }
    int rc = in_parallel(startup, startup->vm_count, judge_stale_create, err);

    startup->stray_checks_end = cc_mono_add_ms(cc_now_mono(), STRAY_CHECKS_MS);
    for (size_t i = 0; rc == 0 && i < count; i++) {
        const struct cc_pod *pod = accept_pod(startup, i, true);

        if (pod)
            adopt_cocoon_pod(startup, pod);
        cc_pod_unref(pod);
    }
    if (rc == 0)
        rc = in_parallel(startup, count, adopt_other_pod, err);
    for (size_t i = 0; rc == 0 && i < startup->vm_count; i++) {
        if (startup->vms[i])
            vk_set_aside_inherit(startup->provider, startup->vms[i]);
    }
    if (rc == 0 && options->isolation.ops)
        options->isolation.ops->start(options->isolation.ctx, &(struct vk_vm_list){startup->vms, startup->vm_count},
                                      refresh_pod, startup->provider);
    startup->starts_end = cc_mono_add_ms(cc_now_mono(), START_WAIT_MS);
    if (rc == 0)
        rc = in_parallel(startup, count, start_if_down, err);
    if (rc == 0)
        rc = in_parallel(startup, count, start_probe, err);
    for (size_t i = 0; rc == 0 && i < startup->vm_count; i++) {
        if (startup->vms[i])
            vk_orphan_handle(startup->provider, startup->vms[i]);
    }
    if (rc == 0)
        rc = in_parallel(startup, count, resume, err);
    return rc == 0 && cc_fiber_is_canceled() ? cc_err_set(err, CC_CANCELED, "startup cancelled") : rc;
}

int vk_startup(struct vk_provider *provider, const struct cc_object_list *pods, struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    struct vk_vm_list list = {0};

    if (runtime->ops->list(runtime->ctx, &list, err) != 0)
        return cc_err_wrap(err, "list vms");
    struct startup startup = {.provider = provider, .pods = pods, .vms = list.items, .vm_count = list.count};
    int rc = recover_all(&startup, err);

    vk_vm_list_done(&list);
    return rc;
}
