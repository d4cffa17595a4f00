#include "cocoonset/create.h"

#include "api/cocoonhibernation.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/discard.h"
#include "cocoonset/losses.h"
#include "cocoonset/ownership.h"
#include "cocoonset/pod_sync.h"
#include "cocoonset/undo.h"
#include "meta/keys.h"
#include "meta/pod_factory.h"
#include "meta/vm_name.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "cocoonset/memory.h"

bool op_is_cr_restorable(struct op_pass *pass, const char *pod_name) {
    const struct cc_object_list *listed = op_pass_hibernations(pass);
    for (size_t i = 0; i < listed->count; i++) {
        const struct cc_cocoonhibernation *hibernation = cc_cocoonhibernation_of(listed->items[i]);
        /* Gated on the phase, not on the wish: Hibernated is reached only once the push is confirmed (contract/04 A13).
         */
        bool has_snapshot =
            cc_text_equal(hibernation->phase, "Hibernated") || cc_text_equal(hibernation->phase, "Waking");
        if (has_snapshot && cc_text_equal(hibernation->pod_name, pod_name))
            return true;
    }
    return false;
}

bool op_wants_restore(struct op_pass *pass, const char *pod_name, const char *vm_name) {
    return op_reclaim_needs_restore(&pass->record, vm_name) || op_is_cr_restorable(pass, pod_name);
}

bool op_image_conflicts(const char *recorded_image, const char *pod_image) {
    return !cc_text_is_empty(recorded_image) && !cc_text_equal(recorded_image, pod_image);
}

/* What is to be created; texts live in the pass's arena or in the JSON object. */
struct blueprint {
    const char *pod_name, *vm_name;
    json_t *pod;
    bool managed, is_main;
    bool force_restore;
    bool was_evicted, needs_v3; /* by the manifest of its snapshot */
};

static json_t *annotations_of(json_t *pod) {
    return cc_json_path(pod, "metadata", "annotations", NULL);
}

static bool forks(const struct blueprint *blueprint) {
    return cc_json_text(annotations_of(blueprint->pod), CC_KEY_FORK_FROM) != NULL;
}

CC_YIELDS static int find_live_pod(struct op_pass *pass, const char *pod_name, bool *ret_exists, struct cc_err *err) {
    struct cc_kube_ref ref = {.resource = &cc_pod_resource, .namespace = op_pass_namespace(pass), .name = pod_name};
    struct cc_err failure = {0};
    int rc = cc_kube_get(pass->controller->options.kube, &ref, NULL, &failure);
    if (rc != 0 && rc != CC_NOT_FOUND) {
        if (err)
            *err = failure;
        return rc;
    }
    *ret_exists = rc == 0;
    return 0;
}

int op_drop_stale_snapshot(struct op_pass *pass, const char *pod_name, const char *vm_name, bool *ret_exists,
                           struct cc_err *err) {
    bool exists = false;
    /* The decision is in the set: the image of its spec, or the `discard` list of its record. */
    int rc = op_pass_confirm_set(pass, err);
    if (rc == 0)
        rc = find_live_pod(pass, pod_name, &exists, err);
    bool is_kept = false;
    if (rc == 0 && !exists)
        rc = op_memory_repair_tag(pass, pod_name, vm_name, err);
    if (rc == 0 && !exists)
        rc = op_undo_keep_tag(pass, pod_name, vm_name, &is_kept, err);
    if (rc == 0 && is_kept)
        rc = op_pass_drop_own_tag(pass, vm_name, CC_TAG_HIBERNATE, err);
    if (rc != 0)
        return cc_err_wrap(err, "drop the stale snapshot of %s", vm_name);
    *ret_exists = !is_kept;
    return 0;
}

/* Names the VM of the pod that has been built. */
static const char *name_vm(struct op_pass *pass, const char *pod_name, json_t *pod) {
    const char *vm_name = op_pass_vm_name(pass, pod_name);
    cc_json_set_text(annotations_of(pod), CC_KEY_VM_NAME, vm_name);
    return vm_name;
}

CC_YIELDS static int forget(struct op_pass *pass, const struct blueprint *blueprint, struct cc_err *err) {
    const char *names[] = {blueprint->vm_name};
    struct cc_strlist forgotten = {.items = names, .count = 1, .capacity = 1};
    return op_pass_forget(pass, &forgotten, err);
}

/* Drops the tag, then forgets the VM. Both precede the next pod, so the decision cannot reach a later snapshot.
 * other_image: that of the snapshot, when the image rule drops it; NULL when the record lists it under `discard`. */
CC_YIELDS static int discard(struct op_pass *pass, const struct blueprint *blueprint, const char *other_image,
                             enum op_snapshot_state *ret, struct cc_err *err) {
    bool exists = false;
    int rc = op_drop_stale_snapshot(pass, blueprint->pod_name, blueprint->vm_name, &exists, err);
    if (rc != 0)
        return rc;
    *ret = exists ? OP_SNAPSHOT_IN_USE : OP_SNAPSHOT_ABSENT;
    if (exists)
        return 0;
    if (other_image)
        op_loss_record(pass, blueprint->pod_name, blueprint->vm_name, OP_LOSS_IMAGE_CHANGED,
                       "its snapshot was of image %s and was deleted, because the spec names %s%s", other_image,
                       cc_text_or(cc_json_text(annotations_of(blueprint->pod), CC_KEY_IMAGE), ""),
                       op_undo_note(pass, blueprint->pod_name));
    else
        op_discard_report(pass, blueprint->pod_name, blueprint->vm_name);
    return forget(pass, blueprint, err);
}

/* The image rule, after a discard that the record lists. *ret: what is left to restore from. */
CC_YIELDS static int apply_image_rule(struct op_pass *pass, struct blueprint *blueprint, enum op_snapshot_state *ret,
                                      struct cc_err *err) {
    json_t *annotations = annotations_of(blueprint->pod);
    const char *pod_image = cc_text_or(cc_json_text(annotations, CC_KEY_IMAGE), "");
    struct op_tag tag;
    if (cc_strlist_has(&pass->postponed_pods, blueprint->pod_name)) {
        *ret = OP_SNAPSHOT_IN_USE;
        return 0;
    }
    if (op_reclaim_state(&pass->record, blueprint->vm_name) == OP_VM_DISCARD)
        return discard(pass, blueprint, NULL, ret, err);
    int rc = op_read_own_tag(pass, blueprint->pod_name, blueprint->vm_name, &tag, err);
    if (rc != 0)
        return rc;
    const char *recorded_image = tag.image;
    blueprint->needs_v3 = tag.is_incremental;
    blueprint->was_evicted = !cc_text_is_empty(tag.evicted_pod);
    *ret = tag.refusal ? OP_SNAPSHOT_FOREIGN : tag.is_present ? OP_SNAPSHOT_USABLE : OP_SNAPSHOT_ABSENT;
    if (*ret != OP_SNAPSHOT_USABLE || !op_image_conflicts(recorded_image, pod_image))
        return 0;
    blueprint->needs_v3 = false;
    rc = discard(pass, blueprint, recorded_image, ret, err);
    if (rc == 0 && *ret == OP_SNAPSHOT_ABSENT)
        cc_log_info("snapshot of another image dropped, the pod boots fresh", CC_KV("pod", blueprint->pod_name),
                    CC_KV("snapshot", recorded_image), CC_KV("image", pod_image));
    return rc;
}

/* The pod comes up from a snapshot that nobody may own any more by then: its CocoonHibernation can go meanwhile
 * (decision 51). The record owes the tag a reclaim, and a sub-agent, which is never restored unasked, its restore.
 * Durable before the pod is there. */
CC_YIELDS static int record_restore(struct op_pass *pass, const struct blueprint *blueprint, struct cc_err *err) {
    if (op_reclaim_has(&pass->record, blueprint->vm_name))
        return 0;
    int rc = cc_mutex_lock(&pass->record_lock, err);
    if (rc != 0)
        return rc;
    op_pass_record(pass, blueprint->vm_name, forks(blueprint) ? OP_VM_ON_POD_GONE : OP_VM_ON_SNAPSHOT);
    rc = op_pass_write_record(pass, err);
    cc_mutex_unlock(&pass->record_lock);
    return rc == 0 ? 0 : cc_err_wrap(err, "record the snapshot of %s", blueprint->vm_name);
}

/* The image rule and the restore marking in one: the manifest that the rule reads also answers whether the tag exists.
 */
CC_YIELDS static int settle_snapshot(struct op_pass *pass, struct blueprint *blueprint, bool *ret_restore,
                                     enum op_snapshot_state *ret_state, struct cc_err *err) {
    int rc = apply_image_rule(pass, blueprint, ret_state, err);
    if (rc != 0)
        return rc;
    enum op_snapshot_state state = *ret_state;
    /* A tag that is still there is memory that no user has given up. A node refuses to fork over it, and cold-boots an
     * unmarked main or toolbox should the registry deny the tag for a moment. */
    *ret_restore =
        state == OP_SNAPSHOT_USABLE && (blueprint->force_restore || blueprint->was_evicted || forks(blueprint) ||
                                        op_reclaim_has(&pass->record, blueprint->vm_name) ||
                                        op_wants_restore(pass, blueprint->pod_name, blueprint->vm_name));
    /* A snapshot that was recorded and is not there boots fresh. Should it turn up again, since the registry had lost
     * its disk, it is not this new life that may have it dropped. */
    if (state == OP_SNAPSHOT_ABSENT)
        return forget(pass, blueprint, err);
    return state == OP_SNAPSHOT_USABLE ? record_restore(pass, blueprint, err) : 0;
}

/* Without a registry nobody can be asked whether a snapshot exists: the node finds its own local one and restores it
 * unmarked. Only a fork-from pod would be refused over it, so that one is marked when the record owes it a restore
 * (decision 52, contract/07 5.3). */
CC_YIELDS static int settle_without_registry(struct op_pass *pass, const struct blueprint *blueprint, bool *ret_restore,
                                             struct cc_err *err) {
    /* Where the main sleeps stands in the set alone, and on any other node it would boot fresh. */
    int rc = op_pass_confirm_set(pass, err);
    if (rc == 0 && op_reclaim_state(&pass->record, blueprint->vm_name) == OP_VM_DISCARD)
        rc = forget(pass, blueprint, err);
    *ret_restore = forks(blueprint) && op_reclaim_needs_restore(&pass->record, blueprint->vm_name);
    return rc;
}

/* A sub-agent is bound to its main's node past the scheduler, which is right only if that node is known to read v3. */
static void require_v3(struct op_pass *pass, json_t *pod) {
    json_t *spec = json_object_get(pod, "spec");
    const char *bound = cc_json_text(spec, "nodeName");
    if (bound && !(pass->pods.main && cc_strmap_has(&pass->pods.main->pod->node_selector, CC_KEY_SNAPSHOT_V3)))
        cc_pod_place(pod, NULL, cc_arena_strdup(&pass->arena, bound));
    if (!json_object_get(spec, "nodeSelector"))
        cc_json_set_new(spec, "nodeSelector", json_object());
    cc_json_set_text(json_object_get(spec, "nodeSelector"), CC_KEY_SNAPSHOT_V3, "true");
}

/* The POST. */
CC_YIELDS static int post(struct op_pass *pass, const struct blueprint *blueprint, bool restore,
                          enum op_create_outcome *ret, struct cc_err *err) {
    if (restore)
        cc_json_set_text(annotations_of(blueprint->pod), CC_KEY_RESTORE, "true");
    if (blueprint->needs_v3)
        require_v3(pass, blueprint->pod);
    if (blueprint->managed) {
        op_owner_metadata(pass, NULL, json_object_get(blueprint->pod, "metadata"));
        op_memory_annotate_new(pass, blueprint->pod_name, restore || op_reclaim_has(&pass->record, blueprint->vm_name),
                               json_object_get(blueprint->pod, "metadata"));
    }
    struct cc_kube_ref ref = {
        .resource = &cc_pod_resource, .namespace = op_pass_namespace(pass), .name = blueprint->pod_name};
    struct cc_err failure = {0};
    op_notes_forget_witness(&pass->controller->notes, pass->set);
    int rc = cc_kube_create(pass->controller->options.kube, &ref, blueprint->pod, NULL, &failure);
    if (rc != 0 && rc != CC_EXISTS) {
        if (err)
            *err = failure;
        return rc;
    }
    *ret = rc == 0 ? OP_CREATED : OP_CREATE_EXISTS;
    if (rc == 0)
        cc_log_info("pod created", CC_KV("pod", blueprint->pod_name), CC_KV("restore", restore ? "true" : NULL));
    return 0;
}

/* Until the old pod is gone its guest may still fall asleep: whatever is read of its snapshot now may be over when the
 * name is free, and a pod that was made by it would be refused over that snapshot for good. */
static bool is_old_pod_leaving(const struct op_pass *pass, const char *pod_name) {
    const struct cc_object *cached = cc_cache_get(pass->controller->options.pods, op_pass_namespace(pass), pod_name);
    bool is_leaving = cached && cc_object_is_deleting(&cached->meta);
    cc_object_unref(cached);
    return is_leaving;
}

/* The status may be out of date: the guest may have resumed, and its pod been deleted, while no operator ran. Only the
 * node sees whether an unmarked pod finds a snapshot. A fresh boot that the operator can tell, it reports itself. */
static void expect_snapshot(struct op_pass *pass, const struct blueprint *blueprint) {
    const struct cc_guest_status *guest =
        pass->guests.items ? op_guests_find(&pass->guests, blueprint->pod_name) : NULL;
    if (!op_pass_registry(pass) && guest && guest->hibernated && !forks(blueprint))
        cc_json_set_text(annotations_of(blueprint->pod), CC_KEY_EXPECTS_SNAPSHOT, cc_text_or(guest->node_name, "true"));
    else if (op_pass_registry(pass) && op_reclaim_has(&pass->record, blueprint->vm_name))
        cc_json_set_text(annotations_of(blueprint->pod), CC_KEY_EXPECTS_SNAPSHOT, "true");
}

/* A sub-agent is bound to the node of its main, which it does not need once it has a snapshot. After an eviction that
 * node may be cordoned or full, so the scheduler decides. Without a registry a guest can resume on one node only. */
static void place(struct op_pass *pass, const struct blueprint *blueprint) {
    const char *bound = cc_json_text(json_object_get(blueprint->pod, "spec"), "nodeName");
    const struct cc_guest_status *guest =
        pass->guests.items ? op_guests_find(&pass->guests, blueprint->pod_name) : NULL;
    if (bound && blueprint->was_evicted)
        cc_pod_place(blueprint->pod, NULL, cc_arena_strdup(&pass->arena, bound));
    if (op_pass_registry(pass) || !guest || !guest->hibernated || cc_text_is_empty(guest->node_name) ||
        cc_text_equal(guest->node_name, bound) || !op_reclaim_needs_restore(&pass->record, blueprint->vm_name))
        return;
    cc_pod_place(blueprint->pod, guest->node_name, NULL);
}

CC_YIELDS static int create(struct op_pass *pass, struct blueprint *blueprint, enum op_create_outcome *ret,
                            struct cc_err *err) {
    bool restore = false;
    enum op_snapshot_state state = OP_SNAPSHOT_ABSENT;
    int rc = 0;
    if (is_old_pod_leaving(pass, blueprint->pod_name)) {
        *ret = OP_CREATE_EXISTS;
        return 0;
    }
    if (blueprint->managed && op_pass_registry(pass))
        rc = settle_snapshot(pass, blueprint, &restore, &state, err);
    else if (blueprint->managed)
        rc = settle_without_registry(pass, blueprint, &restore, err);
    if (rc != 0)
        return rc;
    if (state == OP_SNAPSHOT_IN_USE || state == OP_SNAPSHOT_FOREIGN) {
        *ret = state == OP_SNAPSHOT_IN_USE ? OP_CREATE_EXISTS : OP_CREATE_TAKEN;
        return 0;
    }
    if (blueprint->managed && !blueprint->is_main && (restore || !op_pass_registry(pass)))
        place(pass, blueprint);
    if (blueprint->managed && !restore)
        expect_snapshot(pass, blueprint);
    return post(pass, blueprint, restore, ret, err);
}

/* Without a registry a suspended main has its only snapshot on the node that last ran it (decision 52): that node wins
 * over spec.nodeName, since a migration is refused there anyway. */
static struct cc_cocoonset pinned_to_last_node(const struct op_pass *pass) {
    struct cc_cocoonset pinned = *pass->set;
    const char *node = op_pass_set_annotation(pass, CC_KEY_HIBERNATED_ON_NODE);
    if (!op_pass_registry(pass) && !cc_text_is_empty(node))
        pinned.node_name = node;
    return pinned;
}

/* Why a pod that has the name will never be seen as the agent; NULL when it will. Pods are listed by that label. */
static const char *find_obstacle(const struct op_pass *pass, const struct cc_pod *pod) {
    if (!op_pod_is_owned(pass->set, pod))
        return "does not belong to this CocoonSet: it is left alone, delete it to continue";
    if (!cc_text_equal(cc_strmap_text(&pod->base.meta.labels, CC_KEY_SET_NAME), op_pass_set_name(pass)))
        return "has lost its label " CC_KEY_SET_NAME ": put the set's name back there, or delete the pod to continue";
    return NULL;
}

/* AlreadyExists is fine for a pod of ours that the cache does not show yet, or not any more. Any other keeps the set
 * waiting for ever, and only its owner can help: say so. */
CC_YIELDS static bool report_obstacle(struct op_pass *pass, const char *pod_name) {
    struct cc_kube_ref ref = {.resource = &cc_pod_resource, .namespace = op_pass_namespace(pass), .name = pod_name};
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *object = NULL;
    if (cc_kube_get(pass->controller->options.kube, &ref, &json, NULL) != 0 ||
        cc_pod_resource.decode(json, &object, NULL) != 0)
        return false; /* the next pass meets it again */
    const char *obstacle = find_obstacle(pass, cc_pod_of(object));
    cc_object_unref(object);
    if (!obstacle)
        return false;
    cc_log_warn("a pod that is not seen as the set's has the name that it needs", CC_KV("pod", pod_name));
    op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_POD_NAME_TAKEN, "pod %s/%s exists and %s", op_pass_namespace(pass),
                  pod_name, obstacle);
    return true;
}

int op_create_agent(struct op_pass *pass, int32_t slot, bool force_restore, enum op_create_outcome *ret,
                    struct cc_err *err) {
    const char *set_name = op_pass_set_name(pass);
    json_t *pod cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_cocoonset pinned = pinned_to_last_node(pass);
    struct cc_pod_build_options options = {0};
    if (slot > 0) {
        options.main_vm_name = cc_pod_annotation(pass->pods.main->pod, CC_KEY_VM_NAME);
        options.main_node = pass->pods.main->pod->node_name;
    }
    int rc = cc_build_agent_pod(slot == 0 ? &pinned : pass->set, slot, &options, &pod, err);
    if (rc != 0)
        return cc_err_wrap(err, "build agent %d", (int)slot);
    const char *pod_name = cc_agent_pod_name(set_name, slot, &pass->arena);
    struct blueprint blueprint = {
        .pod_name = pod_name,
        .vm_name = name_vm(pass, pod_name, pod),
        .pod = pod,
        .managed = true,
        .is_main = slot == 0,
        .force_restore = force_restore,
    };
    rc = create(pass, &blueprint, ret, err);
    if (rc != 0)
        return cc_err_wrap(err, "create agent %s", blueprint.pod_name);
    if (*ret == OP_CREATE_EXISTS && report_obstacle(pass, blueprint.pod_name))
        *ret = OP_CREATE_TAKEN;
    return 0;
}

static int build_main(struct op_pass *pass, const char *preferred_node, json_t **ret_pod, struct blueprint *ret,
                      struct cc_err *err) {
    struct cc_pod_build_options options = {.preferred_node = preferred_node};
    int rc = cc_build_agent_pod(pass->set, 0, &options, ret_pod, err);
    if (rc != 0)
        return cc_err_wrap(err, "build agent 0");
    const char *pod_name = cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena);
    *ret = (struct blueprint){
        .pod_name = pod_name,
        .vm_name = name_vm(pass, pod_name, *ret_pod),
        .pod = *ret_pod,
        .managed = true,
        .needs_v3 = pass->main_needs_v3,
    };
    return 0;
}

int op_settle_main_snapshot(struct op_pass *pass, enum op_snapshot_state *ret, struct cc_err *err) {
    json_t *pod cc_cleanup(cc_json_decref_p) = NULL;
    struct blueprint blueprint;
    int rc = build_main(pass, NULL, &pod, &blueprint, err);
    if (rc == 0)
        rc = apply_image_rule(pass, &blueprint, ret, err);
    pass->main_needs_v3 = rc == 0 && blueprint.needs_v3;
    return rc;
}

int op_create_restored_main(struct op_pass *pass, const char *preferred_node, enum op_create_outcome *ret,
                            struct cc_err *err) {
    json_t *pod cc_cleanup(cc_json_decref_p) = NULL;
    struct blueprint blueprint;
    /* The image rule was asked for the spec that the pass began with. The answer to a write since may have brought an
     * edit, and a pod of another image would be refused over that snapshot for good. */
    int rc = op_pass_confirm_set(pass, err);
    if (rc == 0)
        rc = build_main(pass, preferred_node, &pod, &blueprint, err);
    if (rc == 0)
        rc = post(pass, &blueprint, true, ret, err);
    if (rc != 0)
        return cc_err_wrap(err, "restore the main agent");
    if (*ret == OP_CREATE_EXISTS)
        report_obstacle(pass, blueprint.pod_name);
    return 0;
}

int op_create_toolbox(struct op_pass *pass, const struct cc_toolbox_spec *toolbox, enum op_create_outcome *ret,
                      struct cc_err *err) {
    json_t *pod cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_build_toolbox_pod(pass->set, toolbox, false, &pod, err);
    if (rc != 0)
        return cc_err_wrap(err, "build toolbox %s", toolbox->name);
    const char *pod_name = cc_toolbox_pod_name(op_pass_set_name(pass), toolbox->name, &pass->arena);
    struct blueprint blueprint = {
        .pod_name = pod_name,
        .vm_name = name_vm(pass, pod_name, pod),
        .pod = pod,
        .managed = !cc_toolbox_is_static(toolbox),
    };
    rc = create(pass, &blueprint, ret, err);
    if (rc != 0)
        return cc_err_wrap(err, "create toolbox %s", toolbox->name);
    return 0;
}
