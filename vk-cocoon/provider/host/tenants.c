#include "provider/host/tenants.h"

#include "api/cocoonset.h"
#include "api/namespace.h"
#include "base/json.h"
#include "base/text.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "provider/host/copy_age.h"
#include "provider/host/copy_removal.h"
#include "provider/host/local_snapshots.h"
#include "provider/host/name_owner.h"
#include "provider/host/vm_owners.h"
#include "provider/host/vms.h"
#include "provider/state/access.h"
#include "provider/state/names.h"
#include "snapshots/incremental.h"

#define READ_MS 10000

/* Reads the namespace's UIDs, or "" if there is no such namespace. A failure becomes UNAVAILABLE, so that a 403 of the
 * API server is not mistaken for a refusal of the pod. */
CC_YIELDS static int read_uids(const struct vk_provider *provider, const char *name, struct cc_arena *arena,
                               const char **ret, struct cc_err *err) {
    struct cc_object_meta namespace;
    struct cc_err cause = {0};
    CC_DEADLINE_MS(READ_MS);

    *ret = "";
    if (cc_namespace_read(provider->options.kube, name, arena, &namespace, &cause) != 0)
        return cc_err_set(err, cause.code == CC_CANCELED ? CC_CANCELED : CC_UNAVAILABLE, "%s", cause.msg);
    *ret = cc_namespace_uids(&namespace, arena);
    return 0;
}

int vk_tenant_of_pod(const struct vk_provider *provider, const struct cc_pod *pod,
                     const struct cc_snapshot_owner *owner, struct cc_arena *arena, struct cc_snapshot_owner *ret,
                     struct cc_err *err) {
    const char *live = "";

    cc_snapshot_owner_of_pod(pod, ret);
    const char *claimed = cc_first_item(ret->namespace_uids, arena);
    int rc = cc_snapshot_owner_needs_uid(owner, ret) ? read_uids(provider, ret->namespace, arena, &live, err) : 0;

    /* A pod that names another UID is forged, or has outlived its namespace. */
    if (*live)
        ret->namespace_uids = !*claimed || cc_text_equal(claimed, cc_first_item(live, arena)) ? live : "none";
    return rc;
}

/* --- what is left on the host ------------------------------------------------------------------------------------- */

static json_t *record_of(const struct vk_provider *provider, const char *vm_name) {
    return json_object_get(provider->owners->by_name, vm_name);
}

static bool is_unused(struct vk_provider *provider, const json_t *record) {
    const char *name = cc_lost_vm_decode(record).vm_name;

    return record == record_of(provider, name) && !vk_named_find(provider, name, false) &&
           !vk_name_holder(provider, name);
}

/* The runtime is asked directly, because the index of names lacks a macOS VM that has no pod. */
CC_YIELDS static bool may_have_macos_vm(const struct vk_provider *provider, const json_t *record) {
    const struct vk_macos *macos = &provider->options.macos;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_lost_vm vm = cc_lost_vm_decode(record);
    struct vk_macos_record found = {0};

    return macos->ops && cc_text_equal_fold(vm.os, "macos") &&
           macos->ops->inspect(macos->ctx, vm.vm_name, &arena, &found, &(struct cc_err){0}) != CC_NOT_FOUND;
}

CC_YIELDS static int is_of_namesake(const struct vk_provider *provider, const struct cc_pod *pod, const json_t *record,
                                    bool *ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_lost_vm vm = cc_lost_vm_decode(record);
    struct cc_snapshot_owner owner = {
        .namespace = vm.namespace, .namespace_uids = vm.namespace_uid, .tokens = vm.token};
    struct cc_snapshot_owner user;

    *ret = false;
    if (cc_text_equal(vm.pod_uid, pod->base.meta.uid))
        return 0;
    int rc = vk_tenant_of_pod(provider, pod, &owner, &arena, &user, err);

    *ret = rc == 0 && cc_snapshot_is_of_namesake(&owner, &user);
    return rc;
}

/* CONFLICT if the copy may be all that is left of its guest. In a cluster that was rebuilt, an absent namespace may
 * still be restored, and an absent tag may have been lost with its registry. */
CC_YIELDS static int check_is_dispensable(struct vk_provider *provider, const struct vk_snapshot_record *copy,
                                          bool is_of_this_cluster, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_registry *registry = vk_registry(provider);
    struct cc_snapshot_identity tag = {0};
    int rc = registry ? cc_snapshot_identify(registry, copy->name, CC_TAG_HIBERNATE, &arena, &tag, err) : CC_NOT_FOUND;

    if (rc == 0 && cc_text_equal(tag.snapshot_id, copy->id))
        return cc_snapshot_check_blobs(registry, copy->name, CC_TAG_HIBERNATE, err);
    if (rc == CC_NOT_FOUND ? !registry || !is_of_this_cluster
                           : rc == 0 && (!*tag.snapshot_id || vk_tag_is_behind(provider, &tag, copy->created_unix_s)))
        return cc_err_set(err, CC_CONFLICT, "it may be the only copy");
    return rc == CC_NOT_FOUND ? 0 : rc;
}

/* The owner's record is deleted last, so a crash leaves no snapshot without an owner. The caller holds `record`. */
CC_YIELDS static int remove_leftovers(struct vk_provider *provider, const json_t *record, const char *cluster,
                                      struct cc_err *err) {
    struct cc_lost_vm vm = cc_lost_vm_decode(record);
    struct vk_snapshot_record *copy cc_cleanup(vk_snapshot_record_free_p) = NULL;

    if (vk_copy_removal_finish(provider, NULL, err) != 0 ||
        vk_snapshot_inspect(provider, vm.vm_name, &copy, err) != 0 ||
        (copy && check_is_dispensable(provider, copy, cc_text_equal(vm.cluster, cluster), err) != 0))
        return err->code;
    if (!is_unused(provider, record) || vk_snapshot_is_needed(provider, vm.vm_name))
        return cc_err_set(err, CC_UNAVAILABLE, "it is in use, or its read-back is pending");
    int rc = copy ? vk_copy_remove(provider, vm.vm_name, copy->id, err) : vk_baseline_remove(provider, vm.vm_name, err);

    if (rc != 0)
        return rc;
    vk_snapshots_forget_packs(provider->options.snapshots, vm.vm_name);
    if (is_unused(provider, record))
        vk_owners_forget(provider, vm.vm_name);
    cc_log_info("local snapshots of a deleted namespace removed", CC_KV("vm", vm.vm_name));
    return 0;
}

int vk_tenant_has_source(struct vk_provider *provider, const struct cc_pod *pod, const char *vm_name, bool *ret,
                         struct cc_err *err) {
    json_t *record cc_cleanup(cc_json_decref_p) = json_incref(record_of(provider, vm_name));
    bool is_foreign = false;

    *ret = false;
    int rc = is_of_namesake(provider, pod, record, &is_foreign, err);

    return rc != 0 || is_foreign ? rc : vk_name_is_own(provider, pod, vm_name, ret, err);
}

CC_YIELDS static int clear_name(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err) {
    const char *name = cc_pod_annotation(pod, CC_KEY_VM_NAME), *node = provider->options.node_name;
    json_t *record cc_cleanup(cc_json_decref_p) = json_incref(record_of(provider, name));
    struct cc_err cause = {0};
    bool is_foreign = false;
    int rc = is_of_namesake(provider, pod, record, &is_foreign, err);

    if (rc != 0 || !is_foreign)
        return rc;
    if (may_have_macos_vm(provider, record))
        return cc_err_set(err, CC_DENIED,
                          "node %s still has vm %s of an earlier namespace of this name; use another name, or ask an "
                          "administrator to run `cocoon-macos vm rm` on that host",
                          node, name);
    /* The runtime is asked too, because a starting agent accepts its pods before it has indexed the other VMs. */
    rc = vk_named_get(provider, name) ? 0 : vk_vm_runs(provider, name, &(bool){false}, &cause);
    if (rc != 0 && rc != CC_NOT_FOUND)
        return cc_err_set(err, rc == CC_CANCELED ? CC_CANCELED : CC_UNAVAILABLE, "%s", cause.msg);
    if (rc == 0)
        return cc_err_set(err, CC_DENIED,
                          "node %s still has vm %s of an earlier namespace of this name; use another name, or ask an "
                          "administrator to annotate that Node with " CC_KEY_SAVE_VMS " or " CC_KEY_DISCARD_VMS,
                          node, name);
    if (remove_leftovers(provider, record, cc_pod_annotation(pod, CC_KEY_CLUSTER), &cause) == 0)
        return 0;
    /* The cause is only logged, because it may name a digest, which serves as proof of ownership. */
    cc_log_warn("local snapshot of an earlier namespace kept", CC_KV("vm", name), CC_KV("error", cause.msg));
    return cc_err_set(err, cause.code == CC_CANCELED ? CC_CANCELED : CC_DENIED,
                      "node %s keeps a snapshot of an earlier namespace of this name; use another name, or ask an "
                      "administrator to run `cocoon snapshot rm %s` on that host if this lasts",
                      node, name);
}

int vk_tenant_accept(struct vk_provider *provider, const struct cc_pod *pod, const struct cc_pod **ret,
                     struct cc_err *err) {
    const struct vk_entry *entry = vk_entry_find(provider, pod->base.meta.namespace, pod->base.meta.name);
    bool is_tracked = entry && vk_entry_is(entry, pod->base.meta.uid);
    int rc = vk_pod_accept(provider, pod, ret, err);

    if (rc == 0 && !is_tracked && cc_pod_is_managed(*ret))
        rc = clear_name(provider, *ret, err);
    if (rc != 0)
        cc_pod_unref(cc_take(*ret));
    return rc;
}

/* A cluster that was rebuilt may still get the set back from a backup. */
bool vk_tenant_has_disposed_of(const struct vk_provider *provider, const char *vm_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *record cc_cleanup(cc_json_decref_p) = json_incref(record_of(provider, vm_name));
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_lost_vm vm = cc_lost_vm_decode(record);
    struct cc_kube_ref ref = {&cc_cocoonset_resource, vm.namespace, vm.set, NULL};
    struct cc_err err = {0};
    const char *cluster;

    if (!vm.is_disposable || !*vm.set_uid)
        return false;
    int rc = cc_kube_get(provider->options.kube, &ref, &set, &err);

    if (rc != CC_NOT_FOUND &&
        (rc != 0 || cc_text_equal(cc_json_text(cc_json_member(set, "metadata"), "uid"), vm.set_uid)))
        return false;
    return read_uids(provider, "kube-system", &arena, &cluster, &err) == 0 && *cluster &&
           cc_text_equal(cluster, vm.cluster) && record == record_of(provider, vm_name);
}

CC_YIELDS static int collect_one(struct vk_provider *provider, const json_t *record, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_lost_vm vm = cc_lost_vm_decode(record);
    const char *uids, *cluster;
    int rc = read_uids(provider, vm.namespace, &arena, &uids, err);

    if (rc != 0 || cc_has_item(uids, vm.namespace_uid))
        return rc;
    rc = read_uids(provider, "kube-system", &arena, &cluster, err);
    return rc != 0 ? rc : remove_leftovers(provider, record, cluster, err);
}

void vk_tenants_collect(struct vk_provider *provider) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_snapshot_list list cc_cleanup(vk_snapshot_list_done) = {0};
    json_t *unused cc_cleanup(cc_json_decref_p) = json_object(), *record;
    json_t *present cc_cleanup(cc_json_decref_p) = json_object();
    struct cc_err err = {0};
    const char *name;

    /* Unused owners are collected first, so that the list below has every snapshot that their pods have made. */
    json_object_foreach (provider->owners->by_name, name, record)
        if (*cc_lost_vm_decode(record).namespace_uid && is_unused(provider, record))
            cc_json_set_new(unused, name, json_incref(record));
    if (json_object_size(unused) == 0 || runtime->ops->snapshot_list(runtime->ctx, &list, &err) != 0)
        return; /* the snapshot GC lists the snapshots next, and logs a failure */
    for (size_t i = 0; i < list.count; i++)
        cc_json_set_bool(present, vk_name_of_snapshot(list.items[i].name, &arena), true);
    json_object_foreach (unused, name, record) {
        if (may_have_macos_vm(provider, record))
            continue;
        if (!cc_json_bool(present, name) && is_unused(provider, record))
            vk_owners_forget(provider, name);
        else if (collect_one(provider, record, &err) != 0 && err.code != CC_CANCELED)
            cc_log_warn("local snapshot kept, the next pass tries again", CC_KV("vm", name), CC_KV("error", err.msg));
    }
}
