#include "cocoonset/memory/unlisted.h"

#include <string.h>

#include "api/node.h"
#include "base/text.h"
#include "cocoonset/memory/losses.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/memory/saved_bases.h"
#include "cocoonset/pass/set_writes.h"
#include "meta/keys.h"
#include "meta/pod_origin.h"
#include "meta/vm_spec.h"
#include "oci/reference.h"
#include "pods/live.h"

/* Event GuestMayBeLost (Warning, CocoonSet): A new guest's pod went away while no operator ran, and the registry has no
 * copy of the guest. It starts again. */
#define EVENT_MAY_BE_LOST "GuestMayBeLost"
#define NEW_SET_MS 300000 /* longer than an operator's restart; the clocks decide only about that Warning */

struct slot {
    const char *pod_name, *vm_name;
    struct op_stored base, tag; /* :base, if the set may use it, and :hibernate */
};

static void slot_done(struct slot *slot) {
    op_stored_done(&slot->base);
    op_stored_done(&slot->tag);
}

static bool is_main(struct op_pass *pass, const char *pod_name) {
    return cc_text_equal(pod_name, cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena));
}

/* --- whose base it is --------------------------------------------------------------------------------------------- */

/* The snapshot that the slot's next VM was to start from; all zero = none. */
static struct cc_memory_id origin_of(const struct slot *slot) {
    struct cc_memory_id id = {0};

    if (!slot->tag.manifest)
        return id;
    memcpy(id.digest, slot->tag.digest, sizeof id.digest);
    cc_memory_id_of_manifest(&slot->tag.manifest->annotations, &id);
    return op_as_recorded(id);
}

/* The set has recorded what became of that VM, or the VM was hibernated after its base. */
static bool is_accounted_for(struct op_pass *pass, const struct slot *slot, const char *vm_id) {
    const struct cc_cocoonset_status *status = &pass->set->status;
    const struct cc_loss_status *loss = op_loss_find(status->losses, status->loss_count, slot->pod_name);
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, slot->pod_name);

    return (loss && cc_text_equal(loss->vm_id, vm_id)) || (guest && cc_text_equal(guest->vm_id, vm_id)) ||
           cc_text_equal(op_stored_annotation(&slot->tag, CC_ANNOTATION_SAVED_FROM), vm_id);
}

/* A guest that was given up on a lost host leaves its base too. Its pod has a lower number than the slot's next. */
static bool follows_records(struct op_pass *pass, const struct slot *slot, struct cc_epoch epoch) {
    struct cc_memory_id recorded = op_record_get(&pass->memories, slot->pod_name).id;

    if (cc_epoch_compare(epoch, origin_of(slot).epoch) < 0)
        return false;
    return *recorded.digest ? cc_epoch_compare(epoch, recorded.epoch) >= 0
                            : epoch.pod >= op_memory_next_number(pass, slot->pod_name);
}

/* A slot that leaves the spec loses its records, so that only the generation shows which stay a pod belongs to. */
static bool may_be_of_earlier_stay(struct op_pass *pass, const struct slot *slot) {
    struct cc_strlist stashed = {0};

    cc_delete_names_parse(op_pass_set_annotation(pass, CC_KEY_DELETE_VM_NAMES), &pass->arena, &stashed);
    return !is_main(pass, slot->pod_name) && cc_strlist_has(&stashed, slot->vm_name) &&
           cc_generation_of(&slot->base.manifest->annotations, CC_ANNOTATION_CREATED_FOR) != pass->generation;
}

/* An earlier set of this name may have had the same token, but not the same UID. */
static bool has_unlisted_guest(struct op_pass *pass, const struct slot *slot) {
    if (!cc_text_equal(op_stored_annotation(&slot->base, CC_ANNOTATION_SET_UID), pass->set->base.meta.uid))
        return false;
    struct cc_position position = cc_position_of_manifest(&slot->base.manifest->annotations);
    const char *vm_id = op_stored_annotation(&slot->base, CC_ANNOTATION_SAVED_FROM);

    return position.stage == CC_STAGE_RUNNING && *vm_id && !is_accounted_for(pass, slot, vm_id) &&
           follows_records(pass, slot, position.epoch) && !may_be_of_earlier_stay(pass, slot);
}

/* --- one slot ----------------------------------------------------------------------------------------------------- */

/* The base does not have the UID of its Node. A Node that is younger than the pod may have replaced that one, and a
 * local fork's first base names none. In doubt the guest fails over. */
CC_YIELDS static int may_have_lost_node(struct op_pass *pass, const char *name, int64_t pod_created_s, bool *ret,
                                        struct cc_err *err) {
    const struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = name};
    const struct cc_object *node = NULL;
    int rc = *name ? op_read_live(pass->controller->options.kube, &ref, &node, err) : 0;

    *ret = !node || node->meta.creation.ns / CC_NS_PER_S >= pod_created_s;
    cc_object_unref(node);
    return rc;
}

CC_YIELDS static int list_guest(struct op_pass *pass, const struct slot *slot, struct cc_err *err) {
    const struct cc_position position = cc_position_of_manifest(&slot->base.manifest->annotations);
    const struct cc_memory_id origin = origin_of(slot);
    const char *named = op_stored_annotation(&slot->base, CC_ANNOTATION_FROM_NODE);
    const char *node_name = cc_name_is_dns1123_subdomain(named) ? cc_arena_strdup(&pass->arena, named) : "";
    bool is_host_lost = false;

    if (may_have_lost_node(pass, node_name, position.pod_created_unix_s, &is_host_lost, err) != 0)
        return err->code;
    const char *earlier = op_guest_id(op_guests_find(&pass->guests, slot->pod_name));

    op_guests_put_hibernated(&pass->guests, slot->pod_name, NULL, &pass->arena);
    struct cc_guest_status *guest = op_guests_find(&pass->guests, slot->pod_name);

    op_guest_mark_running(guest);
    if (earlier && pass->set->checkpoints.interval_s > 0)
        guest->first_pod_uid = earlier;
    guest->pod_uid = cc_arena_strdup(&pass->arena, position.pod_uid);
    guest->vm_id = cc_arena_strdup(&pass->arena, op_stored_annotation(&slot->base, CC_ANNOTATION_SAVED_FROM));
    guest->node_name = node_name;
    guest->node_uid = "";
    guest->snapshot = *origin.digest ? cc_memory_id_encode(&origin, &pass->arena) : "";
    guest->is_host_lost = is_host_lost;
    return op_losses_store(pass, err);
}

/* The status lists a pod without a VM, or the operator before this one ended between the finalizer and the status. Any
 * restart does the latter to the sets that are just being created, so their age must show an outage. */
static bool may_have_had_pod(struct op_pass *pass, const char *pod_name) {
    const struct cc_cocoonset_status *status = &pass->set->status;

    for (size_t i = 0; i < status->agent_count; i++)
        if (cc_text_equal(status->agents[i].pod_name, pod_name))
            return cc_text_is_empty(status->agents[i].vm_id);
    for (size_t i = 0; i < status->toolbox_count; i++)
        if (cc_text_equal(status->toolboxes[i].pod_name, pod_name))
            return cc_text_is_empty(status->toolboxes[i].vm_id);
    return cc_text_is_empty(status->phase) && cc_text_is_empty(pass->set->from_snapshot) && is_main(pass, pod_name) &&
           cc_now_wall().ns / CC_NS_PER_MS - pass->set->base.meta.creation.ns / CC_NS_PER_MS > NEW_SET_MS;
}

CC_YIELDS static int search(struct op_pass *pass, const char *pod_name, struct cc_err *err) {
    struct slot slot cc_cleanup(slot_done) = {pod_name, .vm_name = op_pass_vm_name(pass, pod_name)};
    const struct cc_pod *pod = NULL;
    int rc = op_pass_find_pod(pass, pod_name, false, &pod, err);

    if (rc != 0 || pod)
        return rc;
    rc = op_saved_base_read(pass, slot.vm_name, CC_TAG_BASE, &slot.base, err);
    if (rc == 0)
        rc = op_stored_read(op_pass_registry(pass), slot.vm_name, CC_TAG_HIBERNATE, &slot.tag, err);
    if (rc != 0)
        return cc_snapshot_is_unusable(rc, err) ? 0 : rc; /* the create reports such a tag */
    if (has_unlisted_guest(pass, &slot))
        return list_guest(pass, &slot, err);
    if (!slot.tag.manifest && !op_guests_find(&pass->guests, pod_name) && may_have_had_pod(pass, pod_name))
        op_pass_event(pass, CC_EVENT_WARNING, EVENT_MAY_BE_LOST,
                      "pod %s may have run while the operator was down, and is missing; the registry has no copy of "
                      "its guest, so that starts again. If it ran, its memory and files are lost",
                      pod_name);
    return 0;
}

/* --- the step ----------------------------------------------------------------------------------------------------- */

/* The slot has no guest, or a hibernated one whose resume may have begun. */
static bool may_have_unlisted_vm(struct op_pass *pass, const char *pod_name) {
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, pod_name);

    return (!guest || (guest->hibernated && op_record_get(&pass->memories, pod_name).stage >= OP_MEMORY_CREATING)) &&
           op_reclaim_state(&pass->record, op_pass_vm_name(pass, pod_name)) != OP_VM_DISCARD;
}

/* Such a pod may yet go before a status lists it. A deletion other than an eviction gives its guest up. */
static bool is_to_be_listed(const struct cc_pod *pod) {
    return op_pod_has_vm(pod) && (!cc_object_is_deleting(&pod->base.meta) || cc_pod_is_hibernated_by_eviction(pod));
}

static void note_searched(struct op_pass *pass) {
    struct op_set_notes *notes = op_notes_put(&pass->controller->notes, pass->set);

    if (notes)
        notes->is_searched = true;
}

/* A set with copyOf has a phase by now. One that lists something has lost an earlier finalizer. */
void op_unlisted_note_new_set(struct op_pass *pass) {
    const struct cc_cocoonset_status *status = &pass->set->status;

    if (status->agent_count == 0 && status->guest_count == 0)
        note_searched(pass);
}

int op_step_unlisted(struct op_pass *pass, struct cc_err *err) {
    const struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);

    if (!op_memory_is_on(pass) || !pass->controller->options.virtual_nodes || !pass->set->has_spec ||
        (notes && notes->is_searched))
        return 0;
    struct op_pods pods cc_cleanup(op_pods_done);
    struct cc_strlist slots = {0};
    bool is_done = true;

    op_pass_all_pods(pass, &pods);
    if (!op_memory_is_restored(pass) && !op_reboot_is_active(&pass->reboot))
        op_managed_slots(pass->set, &pass->arena, &slots);
    for (size_t i = 0; i < slots.count; i++) {
        const struct op_owned_pod *owned = op_pods_find(&pods, slots.items[i]);

        if (!may_have_unlisted_vm(pass, slots.items[i]))
            continue;
        int rc = owned ? 0 : search(pass, slots.items[i], err);

        is_done &= rc == 0 && !(owned && is_to_be_listed(owned->pod));
        if (rc == 0)
            continue;
        rc = cc_err_wrap(err, "look for a guest of pod %s that ran while the operator was down", slots.items[i]);
        if (rc == CC_CANCELED || !pass->guests.items)
            return rc;
        pass->discard_failure = *err;
        /* The others would most likely fail too, each after a timeout. */
        for (; i < slots.count; i++)
            if (may_have_unlisted_vm(pass, slots.items[i]) && !op_pods_find(&pods, slots.items[i]))
                cc_strlist_add(&pass->postponed_pods, &pass->arena, slots.items[i]);
    }
    if (is_done)
        note_searched(pass);
    return 0;
}
