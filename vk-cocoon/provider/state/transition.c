#include "provider/state/transition.h"

#include "base/alloc.h"
#include "base/assert.h"
#include "base/text.h"
#include "meta/last_copy.h"
#include "meta/write_fence.h"
#include "provider/state/names.h"
#include "provider/state/network_rules.h"

static const char *const own_keys[] = {CC_KEY_VM_ID,
                                       CC_KEY_IP,
                                       CC_KEY_VNC_PORT,
                                       CC_KEY_POST_CLONE_STATE,
                                       CC_KEY_STATE_LOSS,
                                       CC_KEY_SNAPSHOT,
                                       CC_KEY_ENVIRONMENT,
                                       CC_KEY_GUEST_AGENT,
                                       CC_KEY_IDENTITY,
                                       CC_KEY_CAPTURE_RESULT,
                                       CC_KEY_ACTIVITY,
                                       CC_KEY_WRITE_FENCE,
                                       CC_KEY_LIFECYCLE_STATE,
                                       CC_KEY_LIFECYCLE_GENERATION,
                                       CC_KEY_LIFECYCLE_REASON,
                                       CC_KEY_LIFECYCLE_MESSAGE};

bool vk_is_own_annotation(const char *key) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(own_keys); i++) {
        if (cc_text_equal(key, own_keys[i]))
            return true;
    }
    return cc_text_equal(key, CC_KEY_POST_CLONE_HINT) || cc_text_equal(key, CC_KEY_POST_CLONE_ERRORS) ||
           cc_text_equal(key, CC_KEY_LAST_COPY) || cc_text_equal(key, CC_KEY_COPY_OVERDUE);
}

static void transition(struct vk_entry *entry, struct vk_state next) {
    cc_assert(cc_fiber_current() == entry->inbox.worker);
    cc_assert(vk_transition_is_legal(&entry->state, &next));
    cc_assert((next.vm != VK_VM_NONE) == (entry->vm != NULL));
    entry->state = next;
}

#define CHANGE(entry, field, value)                                                                                    \
    do {                                                                                                               \
        struct vk_state next = (entry)->state;                                                                         \
        next.field = (value);                                                                                          \
        transition((entry), next);                                                                                     \
    } while (0)

/* --- the pod ------------------------------------------------------------------------------------------------------ */

static void replace_pod(struct vk_entry *entry, const struct cc_pod *take_pod) {
    cc_assert(cc_fiber_current() == entry->inbox.worker);
    cc_pod_unref(entry->pod);
    entry->pod = take_pod;
}

static void set_annotation(struct cc_pod *pod, const char *key, const char *value) {
    if (value)
        cc_strmap_set(&pod->base.meta.annotations, &pod->base.arena, key, value);
    else
        cc_strmap_remove(&pod->base.meta.annotations, key);
}

static void apply_intent(const struct vk_entry *entry, struct cc_pod *pod) {
    struct cc_lifecycle lifecycle = {vk_phase_name(entry->state.phase), entry->intent.generation,
                                     entry->intent.message};

    cc_lifecycle_apply(&lifecycle, &pod->base.meta.annotations, &pod->base.arena);
    set_annotation(pod, CC_KEY_LIFECYCLE_REASON,
                   cc_pod_reason_encode(entry->intent.reason, &lifecycle, &pod->base.arena));
}

static void drop_intent(struct vk_entry *entry) {
    free(entry->intent.uid);
    free(entry->intent.message);
    entry->intent = (struct vk_intent){.serial = entry->intent.serial + 1};
    transition(entry, (struct vk_state){0});
}

void vk_entry_track(struct vk_entry *entry, const struct cc_pod *pod) {
    struct cc_pod *copy = cc_pod_clone(pod);

    if (!vk_entry_is(entry, pod->base.meta.uid)) {
        vk_entry_untrack(entry);
        if (!cc_text_equal(entry->intent.uid, pod->base.meta.uid))
            drop_intent(entry);
    } else if (cc_pod_is_managed(pod)) {
        const struct cc_strmap *known = &entry->pod->base.meta.annotations;

        for (size_t i = 0; i < CC_ARRAY_LENGTH(own_keys); i++)
            set_annotation(copy, own_keys[i], cc_strmap_get(known, own_keys[i]));
        /* A create that found a snapshot marks the pod in memory only. */
        if (cc_flag_is_set(known, CC_KEY_RESTORE))
            set_annotation(copy, CC_KEY_RESTORE, "true");
    }
    if (entry->intent.uid)
        apply_intent(entry, copy);
    replace_pod(entry, copy);
    vk_entry_observe_unless_older(entry, pod);
}

void vk_entry_untrack(struct vk_entry *entry) {
    vk_entry_unbind(entry);
    CHANGE(entry, deletion, VK_DELETION_NONE);
    replace_pod(entry, NULL);
    cc_pod_unref(cc_take(entry->observed));
    memset(entry->inbox.due, 0, sizeof entry->inbox.due);
    entry->inbox.events = 0;
    entry->retry_delay_ms = 0;
    entry->stopped_at_save = false;
    entry->is_evicted = entry->has_left = false;
    entry->is_listed_as_saved = false;
    entry->next_eviction_warning = entry->operator_wait_ends = entry->latest_free_at = (struct cc_mono){0};
    vk_text_replace(&entry->pulled_source, NULL);
    json_decref(entry->capture.next_tries);
    json_decref(entry->capture.heritage);
    entry->capture = (struct vk_capture){0};
    vk_text_replace(&entry->activity.vm_id, NULL);
    vk_text_replace(&entry->activity.published, NULL);
    entry->activity.is_idle = entry->activity.is_wanted = false;
    entry->probe = (struct vk_probe){.serial = entry->probe.serial + 1};
    vk_text_replace(&entry->published.endpoint, NULL);
    entry->published.defers_endpoint = false;
    cc_pod_unref(cc_take(entry->published.unwatched));
    entry->published.pending_reports = 0;
    entry->environment_delay_ms = 0;
    entry->published.times = (struct vk_status_memory){0};
}

void vk_entry_forget(struct vk_entry *entry) {
    vk_entry_untrack(entry);
    drop_intent(entry);
    entry->vnc_port = 0;
}

void vk_entry_annotate(struct vk_entry *entry, const char *key, const char *value) {
    const char *present = entry->pod ? cc_strmap_get(&entry->pod->base.meta.annotations, key) : NULL;

    if (!entry->pod || (value ? present && cc_text_equal(present, value) : !present))
        return;
    struct cc_pod *copy = cc_pod_clone(entry->pod);

    set_annotation(copy, key, value);
    replace_pod(entry, copy);
}

/* --- the VM ------------------------------------------------------------------------------------------------------- */

static void count_vms(const struct vk_entry *changed) {
    struct cc_metric *gauge = changed->provider->metrics.vm_table_size;
    size_t count = 0;

    for (const struct vk_entry *entry = changed->provider->entries; entry; entry = entry->hh.next)
        count += entry->vm && cc_text_equal(entry->namespace, changed->namespace);
    if (count == 0)
        cc_metric_remove(gauge, (const char *[]){changed->namespace});
    else
        cc_metric_set(gauge, (double)count, (const char *[]){changed->namespace});
}

void vk_entry_bind(struct vk_entry *entry, const struct vk_vm *vm, enum vk_setup setup) {
    cc_assert(entry->pod && !entry->vm);
    entry->vm = vk_vm_ref(vm);
    entry->stopped_at_save = false;
    CHANGE(entry, vm, VK_VM_UP);
    CHANGE(entry, setup, setup);
    vk_named_put(entry->provider, vm);
    vk_entry_attach_rules(entry);
    count_vms(entry);
    cc_event_set(&entry->provider->has_new_vm);
}

void vk_entry_update_vm(struct vk_entry *entry, const struct vk_vm *vm) {
    const struct vk_vm *old = entry->vm;

    cc_assert(cc_fiber_current() == entry->inbox.worker);
    if (!old || !cc_text_equal(old->id, vm->id))
        return;
    entry->vm = vk_vm_ref(vm);
    vk_named_put(entry->provider, vm);
    vk_entry_attach_rules(entry);
    vk_vm_unref(old);
    cc_event_set(&entry->provider->has_new_vm);
}

void vk_entry_unbind(struct vk_entry *entry) {
    const struct vk_vm *vm = cc_take(entry->vm);
    const struct vk_isolation *isolation = vk_entry_isolation(entry);

    if (!vm)
        return;
    transition(entry, (struct vk_state){.phase = entry->state.phase, .deletion = entry->state.deletion});
    entry->check = (struct vk_vm_check){0};
    entry->held_until = entry->inbox.due[VK_ON_RECHECK] = (struct cc_mono){0};
    vk_text_replace(&entry->lease_ip, NULL);
    if (isolation)
        isolation->ops->detach(isolation->ctx, vm->name);
    vk_named_drop(entry->provider, vm->name, vm->id);
    vk_vm_unref(vm);
    count_vms(entry);
}

void vk_entry_set_vm_state(struct vk_entry *entry, enum vk_vm_state vm) {
    if (entry->vm)
        CHANGE(entry, vm, vm);
}

/* --- the rest ----------------------------------------------------------------------------------------------------- */

static void set_intent(struct vk_entry *entry, enum vk_phase phase, enum cc_pod_reason reason, int64_t generation,
                       char *take_message) {
    if (phase != VK_PHASE_CREATING && phase != VK_PHASE_FAILED_SETUP)
        CHANGE(entry, step, VK_STEP_NONE);
    CHANGE(entry, phase, phase);
    vk_text_replace(&entry->intent.uid, entry->pod->base.meta.uid);
    free(entry->intent.message);
    entry->intent.message = take_message;
    entry->intent.reason = reason;
    entry->intent.generation = generation;
    entry->intent.serial++;
}

void vk_entry_set_phase(struct vk_entry *entry, enum vk_phase phase, const char *message) {
    vk_entry_set_phase_for(entry, phase, vk_phase_is_failed(phase) ? CC_POD_REASON_ERROR : CC_POD_REASON_NONE, message);
}

void vk_entry_set_phase_for(struct vk_entry *entry, enum vk_phase phase, enum cc_pod_reason reason,
                            const char *message) {
    struct cc_pod *copy = cc_pod_clone(entry->pod);

    set_intent(entry, phase, reason, cc_generation_of(&copy->base.meta.annotations, CC_KEY_GENERATION),
               cc_utf8_publishable(message, VK_LIFECYCLE_MESSAGE_BYTES));
    apply_intent(entry, copy);
    replace_pod(entry, copy);
}

void vk_entry_inherit_phase(struct vk_entry *entry) {
    enum vk_phase phase = vk_pod_phase(entry->pod);
    struct cc_lifecycle lifecycle;

    cc_lifecycle_parse(&entry->pod->base.meta.annotations, &lifecycle);
    if (phase != VK_PHASE_NONE)
        set_intent(entry, phase, vk_phase_is_failed(phase) ? cc_pod_reason(entry->pod) : CC_POD_REASON_NONE,
                   lifecycle.observed_generation, cc_xstrdup(cc_text_or(lifecycle.message, "")));
}

void vk_entry_set_setup(struct vk_entry *entry, enum vk_setup setup) {
    CHANGE(entry, setup, setup);
}

void vk_entry_set_step(struct vk_entry *entry, enum vk_step step) {
    CHANGE(entry, step, step);
}

void vk_entry_set_deletion(struct vk_entry *entry, enum vk_deletion deletion) {
    CHANGE(entry, deletion, deletion);
}

void vk_entry_set_evicted(struct vk_entry *entry, bool is_evicted) {
    cc_assert(cc_fiber_current() == entry->inbox.worker);
    cc_assert(entry->pod || !is_evicted);
    entry->is_evicted = is_evicted;
}
