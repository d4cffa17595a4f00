#include "provider/ops/pod_set.h"

#include <string.h>

#include "api/cocoonpool.h"
#include "api/cocoonset.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/records.h"
#include "meta/vm_name.h"
#include "obs/log.h"

/* `--cascade=orphan` deletes no snapshot (decision 87). */
static bool orphans_its_pods(const json_t *metadata) {
    json_t *finalizer;
    size_t i;

    json_array_foreach (cc_json_member(metadata, "finalizers"), i, finalizer) {
        if (cc_text_equal(json_string_value(finalizer), "orphan"))
            return true;
    }
    return false;
}

static int read_set(struct vk_op *op, json_t **ret, struct cc_err *err) {
    struct cc_kube_ref ref = {.resource = &cc_cocoonset_resource,
                              .namespace = op->entry->namespace,
                              .name = cc_owner_set(&op->pod->base.meta)};

    return cc_kube_get(op->provider->options.kube, &ref, ret, err);
}

static bool is_going(const json_t *set) {
    const json_t *metadata = cc_json_member(set, "metadata");

    return cc_json_member(metadata, "deletionTimestamp") && !orphans_its_pods(metadata);
}

bool vk_set_is_going(struct vk_op *op) {
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err err = {0};

    if (cc_text_is_empty(cc_owner_set(&op->pod->base.meta)))
        return false;
    int rc = read_set(op, &set, &err);

    if (rc == CC_NOT_FOUND)
        return true;
    if (rc != 0)
        cc_log_warn("CocoonSet of a deleted pod could not be read, its guest is kept", CC_KV("pod", op->entry->key),
                    CC_KV("error", err.msg));
    return rc == 0 && is_going(set);
}

/* A set that was restored from a backup has the name, and never lists this pod. */
static bool is_another_set(const struct vk_op *op, const json_t *set) {
    const struct cc_owner_reference *owner = cc_object_controller(&op->pod->base.meta);

    return owner && !cc_text_equal(cc_json_text(cc_json_member(set, "metadata"), "uid"), owner->uid);
}

bool vk_set_is_replaced(struct vk_op *op) {
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;

    return read_set(op, &set, &(struct cc_err){0}) == 0 && is_another_set(op, set);
}

static bool is_unclaimed(const json_t *set) {
    const json_t *owner = json_array_get(cc_json_path(set, "metadata", "ownerReferences", NULL), 0);

    return cc_text_equal(cc_json_text(owner, "kind"), cc_cocoonpool_resource.kind);
}

bool vk_set_is_unclaimed(struct vk_op *op) {
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;

    return !cc_text_is_empty(cc_owner_set(&op->pod->base.meta)) && read_set(op, &set, &(struct cc_err){0}) == 0 &&
           is_unclaimed(set);
}

/* A user may set the policy of a terminating pod to never. If the pod has not seen the set's last edit, that value may
 * instead be the operator's copy of until-deleted. */
static bool is_given_up_on_pod(const struct vk_op *op, const json_t *set, const char *policy) {
    return cc_text_equal(op->spec.snapshot_policy, CC_SAVE_NEVER) && !cc_text_equal(policy, CC_SAVE_UNTIL_DELETED) &&
           cc_generation_of(&op->pod->base.meta.annotations, CC_KEY_GENERATION) >=
               cc_json_int(cc_json_member(set, "metadata"), "generation", 0);
}

int vk_set_keeps_discarded_guest(struct vk_op *op, bool *ret, struct cc_err *err) {
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;

    *ret = false;
    if (cc_text_is_empty(cc_owner_set(&op->pod->base.meta)))
        return 0;
    int rc = read_set(op, &set, err);

    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, "read the snapshotPolicy of pod %s", op->entry->key);
    const char *policy = cc_json_text(cc_json_member(set, "spec"), "snapshotPolicy");

    *ret = !cc_json_path(set, "metadata", "deletionTimestamp", NULL) && !is_another_set(op, set) &&
           !is_unclaimed(set) && cc_should_keep_discarded(policy, cc_role_of_pod(op->pod, op->spec.vm_name)) &&
           !is_given_up_on_pod(op, set, policy);
    return 0;
}

int vk_set_keeps_evicted_guests(struct vk_op *op, bool *ret, struct cc_err *err) {
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;

    *ret = false;
    if (cc_text_is_empty(cc_owner_set(&op->pod->base.meta)))
        return 0;
    int rc = read_set(op, &set, err);

    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, "read the disruptionPolicy of pod %s", op->entry->key);
    *ret = !is_going(set) && !is_another_set(op, set) &&
           !cc_text_equal(cc_json_text(cc_json_member(set, "spec"), "disruptionPolicy"), CC_DISRUPTION_DISCARD);
    return 0;
}

bool vk_set_has_wanted_pod(struct vk_op *op) {
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_wall deleted;

    if (read_set(op, &set, &(struct cc_err){0}) != 0 || is_another_set(op, set))
        return false;
    const char *deletion = cc_json_text(cc_json_member(set, "metadata"), "deletionTimestamp");

    /* Both times are the API server's. */
    return !deletion || (cc_rfc3339_parse(deletion, &deleted) && op->pod->base.meta.creation.ns < deleted.ns);
}

/* The record's key is what follows the set's name in the pod's. */
static bool records_resume(const struct vk_op *op, const json_t *set) {
    const char *text = cc_json_text(cc_json_path(set, "metadata", "annotations", NULL), CC_KEY_SNAPSHOTS);
    const char *prefix = cc_owner_set(&op->pod->base.meta), *name = op->entry->name;
    json_t *record cc_cleanup(cc_json_decref_p) = NULL;

    if (!text || strlen(name) <= strlen(prefix) ||
        cc_json_parse(text, strlen(text), CC_RECORD_BYTES_MAX, &record, NULL) != 0)
        return false;
    return cc_text_starts_with(
        cc_text_or(cc_json_text(cc_json_member(record, "guests"), name + strlen(prefix) + 1), ""), CC_RECORD_RESUMING);
}

int vk_set_knows_guest(struct vk_op *op, bool *ret, struct cc_err *err) {
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;
    json_t *guest;
    size_t i;
    int rc = read_set(op, &set, err);

    *ret = rc == CC_NOT_FOUND || (rc == 0 && is_another_set(op, set));
    bool is_resuming = records_resume(op, set);

    json_array_foreach (cc_json_path(set, "status", "guests", NULL), i, guest) {
        /* The snapshot of a requested hibernate does not name the eviction. If the status still showed the guest as
         * running, the operator would report a loss once the pod has gone. So it would after recording a resume
         * that it has not yet asked this pod for. */
        bool is_current = !cc_pod_is_hibernating(op->pod) || (cc_json_bool(guest, "hibernated") && !is_resuming);

        *ret = *ret || (is_current && cc_text_equal(cc_json_text(guest, "podName"), op->entry->name));
    }
    return rc == 0 || rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, "read the CocoonSet of pod %s", op->entry->key);
}

int vk_set_expects_running_guest(struct vk_op *op, bool *ret, struct cc_err *err) {
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;
    json_t *guest;
    size_t i;
    int rc = read_set(op, &set, err);

    *ret = false;
    json_array_foreach (cc_json_path(set, "status", "guests", NULL), i, guest) {
        if (cc_text_equal(cc_json_text(guest, "podUID"), op->pod->base.meta.uid) && !is_another_set(op, set))
            *ret = !cc_json_bool(guest, "hibernated") && !cc_json_bool(guest, "hostLost");
    }
    return rc == 0 || rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, "read the CocoonSet of pod %s", op->entry->key);
}

int vk_set_read(struct vk_op *op, struct cc_object **ret, struct cc_err *err) {
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;
    int rc = read_set(op, &set, err);

    *ret = NULL;
    if (rc == 0)
        rc = cc_cocoonset_decode(set, ret, err);
    return rc == CC_CANCELED || cc_code_is_transient(rc)
               ? cc_err_wrap(err, "read the CocoonSet of pod %s", op->entry->key)
               : 0;
}
