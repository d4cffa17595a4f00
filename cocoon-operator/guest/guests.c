#include "guest/guests.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "guest/reclaim.h"
#include "guest/state.h"
#include "meta/epoch.h"
#include "meta/state_loss.h"
#include "meta/vm_spec.h"

bool op_is_managed_slot(const struct cc_cocoonset *set, const char *pod_name) {
    size_t prefix = strlen(set->base.meta.name);
    int32_t slot;
    if (strncmp(pod_name, set->base.meta.name, prefix) != 0 || pod_name[prefix] != '-')
        return false;
    const char *suffix = pod_name + prefix + 1;
    for (size_t i = 0; i < set->toolbox_count; i++)
        if (cc_text_equal(set->toolboxes[i].name, suffix))
            return !cc_toolbox_is_static(&set->toolboxes[i]);
    return cc_parse_int32(suffix, 0, INT32_MAX, &slot) && (slot == 0 || slot <= set->agent.replicas);
}

const struct cc_loss_status *op_loss_find(const struct cc_loss_status *losses, size_t count, const char *pod_name) {
    for (size_t i = count; i-- > 0;)
        if (cc_text_equal(losses[i].pod_name, pod_name))
            return &losses[i];
    return NULL;
}

const char *op_loss_key(const struct cc_cocoonset *set, const char *pod_name, struct cc_arena *arena) {
    const struct cc_loss_status *loss = op_loss_find(set->status.losses, set->status.loss_count, pod_name);

    return loss ? cc_arena_printf(arena, "%s %lld %s", loss->cause, (long long)(loss->time.ns / CC_NS_PER_S),
                                  loss->vm_id)
                : "none";
}

void op_guest_mark_running(struct cc_guest_status *guest) {
    guest->hibernated = false;
    guest->hibernated_reason = "";
}

void op_guest_mark_saved(struct cc_guest_status *guest) {
    guest->hibernated = true;
    guest->hibernated_reason = "";
}

void op_guest_mark_resuming(struct cc_guest_status *guest) {
    if (!guest->hibernated)
        guest->hibernated_reason = OP_HIBERNATED_NOT_SAVED;
    guest->hibernated = true;
}

const char *op_guest_mark_failed_over(struct cc_guest_status *guest, const struct cc_cocoonset *set,
                                      struct cc_epoch epoch, struct cc_arena *arena) {
    struct op_reboot_history reboots = op_reboot_of(set, arena).history;
    bool is_main = cc_text_equal(guest->pod_name, cc_agent_pod_name(set->base.meta.name, 0, arena));
    bool is_before_reboot = is_main && epoch.pod > 0 && epoch.pod < reboots.booted_pod;

    guest->hibernated = true;
    guest->hibernated_reason = is_before_reboot ? OP_HIBERNATED_BEFORE_REBOOT : OP_HIBERNATED_FAILED_OVER;
    if (is_before_reboot && epoch.pod < reboots.resized_pod)
        guest->size = reboots.resized_from;
    return is_before_reboot ? cc_arena_printf(arena, "; that state is from before reboot %s", reboots.booted_id) : "";
}

bool op_guest_is_saved(const struct cc_guest_status *guest) {
    return guest->hibernated && cc_text_is_empty(guest->hibernated_reason);
}

static void note_build(struct cc_guest_status *guest, const struct cc_pod *pod, struct cc_arena *arena) {
    guest->size = op_sizes_encode(op_sizes_of_pod(pod, arena), arena);
    guest->network = cc_arena_strdup(arena, cc_pod_annotation(pod, CC_KEY_NETWORK));
}

static int compare_names(const void *left, const void *right) {
    return strcmp(((const struct cc_guest_status *)left)->pod_name, ((const struct cc_guest_status *)right)->pod_name);
}

static void sort(struct op_guests *guests) {
    qsort(guests->items, guests->count, sizeof *guests->items, compare_names);
}

struct cc_guest_status *op_guests_find(const struct op_guests *guests, const char *pod_name) {
    struct cc_guest_status key = {.pod_name = pod_name};
    return guests->count > 0 ? bsearch(&key, guests->items, guests->count, sizeof key, compare_names) : NULL;
}

void op_guests_put_hibernated(struct op_guests *guests, const char *pod_name, const struct cc_pod *pod,
                              struct cc_arena *arena) {
    struct cc_guest_status *guest = op_guests_find(guests, pod_name);
    if (!guest && guests->count >= guests->capacity) {
        const struct cc_guest_status *earlier = guests->items;

        guests->capacity = 2 * guests->count + 1;
        guests->items = CC_ARENA_ARRAY(arena, struct cc_guest_status, guests->capacity);
        for (size_t i = 0; i < guests->count; i++)
            guests->items[i] = earlier[i];
    }
    if (!guest) {
        for (guest = &guests->items[guests->count++]; guest > guests->items && strcmp(guest[-1].pod_name, pod_name) > 0;
             guest--)
            *guest = guest[-1];
        *guest = (struct cc_guest_status){.pod_name = cc_arena_strdup(arena, pod_name), .vm_id = ""};
    }
    guest->pod_uid = pod ? cc_arena_strdup(arena, pod->base.meta.uid) : "";
    guest->node_name = pod ? cc_arena_strdup(arena, pod->node_name) : "";
    guest->is_host_lost = false;
    op_guest_mark_saved(guest);
    if (pod && cc_text_is_empty(guest->size))
        note_build(guest, pod, arena);
}

void op_guests_remove(struct op_guests *guests, const char *pod_name) {
    struct cc_guest_status *guest = op_guests_find(guests, pod_name);
    if (!guest)
        return;
    guests->count--;
    memmove(guest, guest + 1, (guests->count - (size_t)(guest - guests->items)) * sizeof *guest);
}

const char *op_guest_id(const struct cc_guest_status *guest) {
    return guest ? cc_text_or(guest->first_pod_uid, guest->pod_uid) : NULL;
}

bool op_guest_is_in(const struct cc_guest_status *guest, const struct cc_pod *pod) {
    if (!cc_text_is_empty(guest->pod_uid))
        return cc_text_equal(guest->pod_uid, pod->base.meta.uid);
    return !cc_text_is_empty(guest->vm_id) && cc_text_equal(guest->vm_id, cc_pod_annotation(pod, CC_KEY_VM_ID));
}

/* --- from the status of an older operator ------------------------------------------------------------------------- */

struct inference {
    const struct cc_cocoonset *set;
    const struct cc_cocoonset_status *stored;
    const struct op_pods *pods;
    struct op_guests *guests;
};

static void infer(const struct inference *from, const char *pod_name, const char *vm_id, const char *node_name) {
    struct op_guests *guests = from->guests;
    if (op_pods_find(from->pods, pod_name) || !op_is_managed_slot(from->set, pod_name) ||
        op_loss_find(from->stored->losses, from->stored->loss_count, pod_name))
        return;
    for (size_t i = 0; i < guests->count; i++)
        if (cc_text_equal(guests->items[i].pod_name, pod_name))
            return;
    guests->items[guests->count++] = (struct cc_guest_status){.pod_name = pod_name,
                                                              .pod_uid = "",
                                                              .vm_id = vm_id,
                                                              .node_name = node_name,
                                                              .hibernated = cc_text_is_empty(vm_id)};
}

static void infer_running(const struct inference *from) {
    const struct cc_cocoonset_status *status = &from->set->status;
    for (size_t i = 0; i < status->agent_count; i++)
        if (!cc_text_is_empty(status->agents[i].vm_id))
            infer(from, status->agents[i].pod_name, status->agents[i].vm_id, "");
    for (size_t i = 0; i < status->toolbox_count; i++)
        if (!cc_text_is_empty(status->toolboxes[i].vm_id))
            infer(from, status->toolboxes[i].pod_name, status->toolboxes[i].vm_id, "");
}

/* A set whose pods were released without a node to note may never have had a VM. */
static void infer_suspended(const struct inference *from, const struct cc_reclaim_record *record,
                            struct cc_arena *arena) {
    const struct cc_cocoonset *set = from->set;
    const struct cc_object_meta *meta = &set->base.meta;
    const char *node = cc_strmap_text(&meta->annotations, CC_KEY_HIBERNATED_ON_NODE);
    /* An operator that writes the selector lists guests too: a pod that it listed without one never had a VM. */
    bool had_no_vm = !cc_text_is_empty(set->status.selector);
    if (!cc_text_equal(set->status.phase, "Suspended") || had_no_vm ||
        (cc_text_is_empty(node) && cc_text_equal(set->hibernate_policy, "release")))
        return;
    for (size_t i = 0; i < record->vms.count; i++) {
        int32_t slot = cc_agent_slot_of_any_form(meta->namespace, meta->name, record->vms.items[i]);
        if (slot >= 0 && op_reclaim_is_suspended(record, record->vms.items[i]))
            infer(from, cc_agent_pod_name(meta->name, slot, arena), "", node);
    }
    for (size_t i = 0; i < set->toolbox_count; i++) {
        const char *pod_name = cc_toolbox_pod_name(meta->name, set->toolboxes[i].name, arena);
        if (op_reclaim_is_suspended(record, cc_reclaim_vm_name(record, meta->namespace, pod_name, arena)))
            infer(from, pod_name, "", "");
    }
}

void op_guests_load(const struct cc_cocoonset *set, const struct cc_cocoonset_status *stored,
                    const struct op_pods *pods, const struct cc_reclaim_record *record, struct cc_arena *arena,
                    struct op_guests *ret) {
    size_t capacity = stored->guest_count;
    if (capacity == 0)
        capacity = set->status.agent_count + set->status.toolbox_count + record->vms.count + set->toolbox_count;
    *ret = (struct op_guests){.items = CC_ARENA_ARRAY(arena, struct cc_guest_status, capacity + 1)};
    for (size_t i = 0; i < stored->guest_count; i++)
        ret->items[ret->count++] = stored->guests[i];
    if (ret->count == 0) {
        struct inference from = {.set = set, .stored = stored, .pods = pods, .guests = ret};
        infer_running(&from);
        infer_suspended(&from, record, arena);
    }
    sort(ret);
}

/* --- from the pods ------------------------------------------------------------------------------------------------ */

/* A save that has no digest yet is committed after every loss that the pod reports. */
static struct cc_epoch last_committed(const struct cc_memory_id *shown) {
    bool is_under_way = !*shown->digest && shown->epoch.save > 0;

    return (struct cc_epoch){shown->epoch.pod, shown->epoch.save - is_under_way};
}

/* Returns the entry's `snapshot` for a pod that has a VM. A pod keeps its report of a loss for ever, so the entry
 * records the epoch at which the loss was first seen, and only a later snapshot counts. A VM that follows a cold-booted
 * one without another report has resumed that one's save. */
static const char *snapshot_of(const struct cc_guest_status *guest, const struct cc_pod *pod, struct cc_arena *arena) {
    struct cc_memory_id shown = cc_pod_memory(pod), known = cc_memory_id_parse(guest->snapshot);
    const char *vm_id = cc_pod_annotation(pod, CC_KEY_VM_ID);
    struct cc_state_loss loss;
    bool has_loss = cc_state_loss_parse(cc_pod_annotation(pod, CC_KEY_STATE_LOSS), arena, &loss);
    bool was_rebooted = has_loss && cc_text_equal(loss.vm_id, vm_id);
    bool follows_reboot = has_loss && !was_rebooted && cc_text_equal(loss.cause, CC_LOSS_VM_STOPPED);

    /* A VM starts from one snapshot, and a cold boot does not make it another guest. */
    if (cc_text_equal(guest->vm_id, vm_id) && *known.digest)
        return guest->snapshot;
    /* This VM vanished before the entry named it. Its loss is later than the snapshot that it had resumed. */
    if (!cc_text_equal(guest->vm_id, vm_id) && *shown.digest && cc_pod_has_id_of_lost_vm(pod))
        return cc_memory_id_encode(&shown, arena);
    if (has_loss && ((cc_text_is_empty(guest->snapshot) && !follows_reboot) || (was_rebooted && *known.digest)))
        return cc_memory_id_encode(&(struct cc_memory_id){.epoch = last_committed(&shown)}, arena);
    if (*shown.digest && !was_rebooted && (!has_loss || cc_epoch_compare(shown.epoch, known.epoch) > 0))
        return cc_memory_id_encode(&shown, arena);
    return cc_text_equal(guest->vm_id, vm_id) || !*known.digest ? guest->snapshot : "";
}

/* The node clears the VM id once the snapshot is durable, and reports `hibernated` after that. */
static void update(struct cc_guest_status *guest, const struct op_owned_pod *owned, struct cc_arena *arena) {
    const struct cc_pod *pod = owned->pod;
    const char *vm_id = cc_pod_annotation(pod, CC_KEY_VM_ID);
    guest->pod_uid = pod->base.meta.uid;
    /* A pod that has not run the guest may have been built from a later spec. */
    if (*vm_id || (cc_text_is_empty(guest->size) && op_pod_reports_hibernated(pod)))
        note_build(guest, pod, arena);
    if (cc_text_is_empty(vm_id)) {
        if (!guest->hibernated && (op_pod_reports_hibernated(pod) || cc_pod_is_hibernating(pod)))
            op_guest_mark_saved(guest);
        return;
    }
    guest->snapshot = snapshot_of(guest, pod, arena);
    /* A cache may still show a pod that has gone with an earlier Node, so only a live read replaces a VM's Node. */
    if (cc_text_is_empty(guest->node_uid) || !cc_text_equal(guest->vm_id, vm_id))
        guest->node_uid = owned->node_uid;
    guest->vm_id = vm_id;
    guest->node_name = pod->node_name;
    if (op_pod_reports_hibernated(pod))
        op_guest_mark_saved(guest);
    else
        op_guest_mark_running(guest);
}

/* A slot that left the spec may return before its pod has been deleted. */
void op_guests_drop_former(struct op_guests *guests, const struct cc_cocoonset *set, const struct op_pods *pods) {
    for (size_t i = set->has_spec ? guests->count : 0; i-- > 0;)
        if (!op_is_managed_slot(set, guests->items[i].pod_name) && !op_pods_find(pods, guests->items[i].pod_name))
            op_guests_remove(guests, guests->items[i].pod_name);
}

void op_guests_refresh(struct op_guests *guests, const struct cc_cocoonset *set, const struct op_pods *pods,
                       struct cc_arena *arena) {
    struct op_guests next = {.items = CC_ARENA_ARRAY(arena, struct cc_guest_status, guests->count + pods->count + 1)};
    for (size_t i = 0; i < guests->count; i++)
        next.items[next.count++] = guests->items[i];
    struct op_guests known = next;
    for (size_t i = 0; i < pods->count; i++) {
        const struct cc_pod *pod = pods->items[i].pod;
        if (!cc_pod_is_managed(pod) || !op_is_managed_slot(set, pod->base.meta.name))
            continue;
        struct cc_guest_status *guest = op_guests_find(&known, pod->base.meta.name);
        if (!guest && (op_pod_reports_hibernated(pod) || op_pod_has_vm(pod))) {
            guest = &next.items[next.count++];
            *guest = (struct cc_guest_status){.pod_name = pod->base.meta.name,
                                              .pod_uid = pod->base.meta.uid,
                                              .vm_id = "",
                                              .node_name = pod->node_name};
        }
        if (guest && op_guest_is_in(guest, pod))
            update(guest, &pods->items[i], arena);
    }
    sort(&next);
    *guests = next;
}
