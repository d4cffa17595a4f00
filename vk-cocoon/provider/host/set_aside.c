#include "provider/host/set_aside.h"

#include "api/cocoonset.h"
#include "api/node.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "obs/log.h"
#include "provider/host/name_owner.h"
#include "provider/state/names.h"
#include "provider/state/pods.h"

/* Event VMSetAside (Normal, virtual Node): A VM without a pod is being saved, and is then removed. */
#define EVENT_SET_ASIDE "VMSetAside"
/* Event VMOrphaned (Warning, virtual Node): A VM has no pod and no known set. It stays until the Node's annotation
 * `save-vms` or `discard-vms` names it. */
#define EVENT_ORPHANED "VMOrphaned"
#define READ_MS 10000

enum fate {
    FATE_HAS_POD,
    FATE_UNDECIDED, /* the next pod of its set may still adopt it */
    FATE_NO_SET,
    FATE_SUPERSEDED,
};

static json_t *owner_of(const struct vk_provider *provider, const char *vm_name) {
    return json_object_get(provider->owners->by_name, vm_name);
}

/* --- the facts ---------------------------------------------------------------------------------------------------- */

static const char *uid_of(const json_t *object) {
    return cc_json_text(cc_json_member(object, "metadata"), "uid");
}

/* pod and set: whatever has their names now, or NULL. */
static enum fate fate_of(const struct vk_provider *provider, const struct cc_lost_vm *vm, const json_t *pod,
                         const json_t *set) {
    const char *here = provider->options.node_name, *node = cc_json_text(cc_json_member(pod, "spec"), "nodeName");
    const json_t *guest;
    size_t i;

    if (pod && cc_text_equal(uid_of(pod), vm->pod_uid))
        return FATE_HAS_POD;
    if (!set || !cc_text_equal(uid_of(set), vm->set_uid))
        return FATE_NO_SET;
    /* The deletion of a successor can take minutes, during which the guest must not be reachable twice. */
    if (cc_json_path(set, "metadata", "deletionTimestamp", NULL))
        return node && !cc_text_equal(node, here) ? FATE_UNDECIDED : FATE_NO_SET;
    json_array_foreach (cc_json_path(set, "status", "guests", NULL), i, guest) {
        if (!cc_text_equal(cc_json_text(guest, "podName"), vm->pod))
            continue;
        /* Without a registry, the guest that the set expects on this node is this VM or its local snapshot. */
        if (!vk_registry(provider) && cc_text_equal(cc_text_or(cc_json_text(guest, "nodeName"), here), here))
            return FATE_UNDECIDED;
        return cc_json_bool(guest, "hibernated") || !cc_text_equal(cc_json_text(guest, "podUID"), vm->pod_uid)
                   ? FATE_SUPERSEDED
                   : FATE_UNDECIDED;
    }
    /* A suspended set may create no pod for a long time. */
    return vk_registry(provider) && !cc_text_equal(node, here) &&
                   cc_text_equal(cc_json_text(cc_json_member(set, "status"), "phase"), "Suspended")
               ? FATE_SUPERSEDED
               : FATE_UNDECIDED;
}

/* *ret stays NULL if there is no such object. */
CC_YIELDS static int read_object(const struct vk_provider *provider, struct cc_kube_ref ref, json_t **ret,
                                 struct cc_err *err) {
    CC_DEADLINE_MS(READ_MS);
    int rc = *ref.name ? cc_kube_get(provider->options.kube, &ref, ret, err) : 0;

    return rc == CC_NOT_FOUND ? 0 : rc;
}

/* *ret is HAS_POD also if a pod has taken the name meanwhile. */
CC_YIELDS static int read_fate(struct vk_provider *provider, const char *vm_name, enum fate *ret, struct cc_err *err) {
    json_t *owner cc_cleanup(cc_json_decref_p) = json_incref(owner_of(provider, vm_name));
    json_t *pod cc_cleanup(cc_json_decref_p) = NULL;
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_lost_vm vm = cc_lost_vm_decode(owner);
    struct cc_err cause = {0};

    if (read_object(provider, (struct cc_kube_ref){&cc_pod_resource, vm.namespace, vm.pod, NULL}, &pod, &cause) != 0 ||
        read_object(provider, (struct cc_kube_ref){&cc_cocoonset_resource, vm.namespace, vm.set, NULL}, &set, &cause) !=
            0)
        return cc_err_set(err, cause.code == CC_CANCELED ? CC_CANCELED : CC_UNAVAILABLE,
                          "find the guest of vm %s, which an earlier pod has left: %s", vm_name, cause.msg);
    *ret = owner == owner_of(provider, vm_name) ? fate_of(provider, &vm, pod, set) : FATE_HAS_POD;
    return 0;
}

/* --- setting aside ------------------------------------------------------------------------------------------------ */

void vk_set_aside_report(struct vk_provider *provider, enum cc_event_type type, const char *reason, const char *vm_id,
                         const char *text) {
    const char *node = provider->options.node_name, *name = vk_lost_get(provider, vm_id).vm_name;
    /* As for a kubelet's events, `kubectl describe` takes the name for the UID. */
    struct cc_event_object object = {&cc_node_resource, "", node, node, ""};

    cc_log_info("vm without a pod", CC_KV("vm", name), CC_KV("id", vm_id), CC_KV("reason", reason),
                CC_KV("message", text));
    cc_event_record(provider->options.events, &object, type, reason, "vm %s (%s) %s", name, vm_id, text);
}

void vk_vm_disconnect(struct vk_provider *provider, const struct vk_vm *vm) {
    const struct vk_isolation *isolation = &provider->options.isolation;

    if (isolation->ops)
        isolation->ops->disconnect(isolation->ctx, vm, cc_lost_vm_decode(owner_of(provider, vm->name)).network);
}

void vk_set_aside_inherit(struct vk_provider *provider, const struct vk_vm *vm) {
    if (cc_text_equal(vk_set_aside_id(provider, vm->name), vm->id) || vk_lost_get(provider, vm->id).has_set)
        vk_vm_disconnect(provider, vm);
}

static void list(struct vk_provider *provider, const struct vk_vm *vm, enum cc_lost_state state, bool has_set) {
    struct cc_lost_vm lost = cc_lost_vm_decode(owner_of(provider, vm->name));

    lost.vm_name = vm->name;
    lost.state = state;
    lost.has_set = has_set;
    vk_lost_put(provider, vm->id, &lost);
}

void vk_set_aside(struct vk_provider *provider, const struct vk_vm *vm, enum cc_lost_state state) {
    list(provider, vm, state, false);
    vk_set_aside_inherit(provider, vm);
    if (state == CC_LOST_SAVING)
        vk_set_aside_report(provider, CC_EVENT_NORMAL, EVENT_SET_ASIDE, vm->id,
                            "is no longer the guest of any pod; it is saved as a CocoonSnapshot, and then removed");
}

static bool is_orphan(struct vk_provider *provider, const struct vk_vm *vm) {
    const struct vk_vm *known = vk_named_get(provider, vm->name);

    return known && cc_text_equal(known->id, vm->id) && !vk_vm_is_macos(vm) && !vk_name_holder(provider, vm->name) &&
           !vk_entry_of_vm(provider, vm->id, NULL) && !vk_set_aside_id(provider, vm->name);
}

bool vk_vm_is_unattended(struct vk_provider *provider, const struct vk_vm *vm) {
    if (!is_orphan(provider, vm))
        return false;
    struct cc_lost_vm owner = cc_lost_vm_decode(owner_of(provider, vm->name));
    const struct vk_entry *entry = vk_entry_find(provider, owner.namespace, owner.pod);

    return !entry || entry->inbox.action == VK_ACTION_NONE;
}

/* Without a set, nothing happens to it until an administrator decides. */
static void list_orphan(struct vk_provider *provider, const struct vk_vm *vm, bool has_set) {
    bool is_reported = json_object_get(provider->owners->lost, vm->id) && !vk_lost_get(provider, vm->id).has_set;

    list(provider, vm, CC_LOST_ORPHANED, has_set);
    vk_set_aside_inherit(provider, vm);
    if (has_set || is_reported)
        return;
    char *text cc_cleanup(cc_free_p) = cc_xasprintf(
        "has no pod and no known set, and stays on the host; to remove it with its files, run `kubectl annotate "
        "--overwrite node %s " CC_KEY_DISCARD_VMS "=%s`%s",
        provider->options.node_name, vm->id,
        *vk_lost_get(provider, vm->id).set ? "; to keep them as a CocoonSnapshot, use " CC_KEY_SAVE_VMS " instead"
                                           : "");

    vk_set_aside_report(provider, CC_EVENT_WARNING, EVENT_ORPHANED, vm->id, text);
}

int vk_set_aside_judge(struct vk_provider *provider, const struct vk_vm *vm, bool *ret_is_final, struct cc_err *err) {
    enum fate fate = FATE_HAS_POD;
    int rc = read_fate(provider, vm->name, &fate, err);

    *ret_is_final = false;
    if (rc != 0 || !vk_vm_is_unattended(provider, vm))
        return rc;
    *ret_is_final = fate == FATE_NO_SET;
    if (fate == FATE_HAS_POD)
        vk_lost_drop(provider, vm->id);
    else if (fate == FATE_SUPERSEDED)
        vk_set_aside(provider, vm, CC_LOST_SAVING);
    else
        list_orphan(provider, vm, fate == FATE_UNDECIDED);
    return 0;
}

bool vk_set_aside_has_only_copy(struct vk_provider *provider) {
    for (const struct vk_named *named = provider->named; named; named = named->hh.next) {
        if (!named->vm || !owner_of(provider, named->name))
            continue;
        const json_t *record = json_object_get(provider->owners->lost, named->vm->id);
        struct cc_lost_vm lost = cc_lost_vm_decode(record);

        if (record ? lost.state == CC_LOST_SAVING || lost.has_set : is_orphan(provider, named->vm))
            return true;
    }
    return false;
}

/* --- a pod that has the name -------------------------------------------------------------------------------------- */

static int refuse_if_set_aside(struct vk_provider *provider, const char *name, struct cc_err *err) {
    const char *id = vk_set_aside_id(provider, name);

    if (!id)
        return 0;
    const char *error = vk_lost_get(provider, id).error;

    vk_text_replace(&provider->owners->awaited, id);
    return cc_err_set(err, CC_CONFLICT, "node %s is saving and removing an earlier vm %s, and then starts this pod%s%s",
                      provider->options.node_name, name, *error ? "; the last attempt failed: " : "", error);
}

/* In a cluster that was rebuilt, every set has a new UID, and takes its guests back by their names. */
static bool is_of_other_set(const struct cc_lost_vm *vm, const struct cc_pod *pod) {
    const struct cc_owner_reference *set = cc_object_controller(&pod->base.meta);
    const char *cluster = cc_pod_annotation(pod, CC_KEY_CLUSTER);

    return *vm->set_uid && *vm->cluster && (!*cluster || cc_text_equal(vm->cluster, cluster)) &&
           !(set && cc_text_equal(set->uid, vm->set_uid));
}

CC_YIELDS static int judge_for_pod(struct vk_provider *provider, const struct cc_pod *pod, const struct vk_vm *vm,
                                   bool has_snapshot, struct cc_err *err) {
    struct cc_lost_vm owner = cc_lost_vm_decode(owner_of(provider, vm->name));
    bool wants_other_guest = has_snapshot || !cc_text_equal(owner.image, cc_pod_annotation(pod, CC_KEY_IMAGE));
    enum fate fate = FATE_HAS_POD;

    if (is_of_other_set(&owner, pod))
        return cc_err_set(err, CC_CONFLICT,
                          "node %s still has vm %s of an earlier CocoonSet; use another name, or ask an administrator "
                          "to annotate that Node with " CC_KEY_SAVE_VMS "=%s or " CC_KEY_DISCARD_VMS "=%s",
                          provider->options.node_name, vm->name, vm->id, vm->id);
    int rc = read_fate(provider, vm->name, &fate, err);

    if (fate == FATE_UNDECIDED && wants_other_guest && vk_registry(provider))
        fate = FATE_SUPERSEDED;
    if (rc == 0 && fate == FATE_SUPERSEDED && is_orphan(provider, vm))
        vk_set_aside(provider, vm, CC_LOST_SAVING);
    if (rc == 0 && fate == FATE_UNDECIDED && vk_registry(provider) && cc_object_is_deleting(&pod->base.meta))
        return cc_err_set(err, CC_CONFLICT, "vm %s was never this pod's, and stays for the next one", vm->name);
    return rc;
}

int vk_set_aside_check(struct vk_provider *provider, const struct cc_pod *pod, bool has_snapshot, struct cc_err *err) {
    const char *name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    const struct vk_vm *vm = vk_named_get(provider, name);
    struct cc_lost_vm owner = cc_lost_vm_decode(owner_of(provider, name));
    int rc = 0;

    if (vm && *owner.set_uid && !cc_text_equal(owner.pod_uid, pod->base.meta.uid) && vk_pod_is_untouched(pod) &&
        is_orphan(provider, vm)) {
        rc = judge_for_pod(provider, pod, vk_vm_ref(vm), has_snapshot, err);
        vk_vm_unref(vm);
    }
    return rc != 0 ? rc : refuse_if_set_aside(provider, name, err);
}

bool vk_has_vm_of_earlier_pod(struct vk_provider *provider, const struct cc_pod *pod) {
    const char *name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    struct cc_lost_vm owner = cc_lost_vm_decode(owner_of(provider, name));

    return vk_set_aside_id(provider, name) ||
           (vk_named_get(provider, name) && *owner.set_uid && !cc_text_equal(owner.pod_uid, pod->base.meta.uid));
}
