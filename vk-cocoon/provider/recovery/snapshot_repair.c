#include "provider/recovery/snapshot_repair.h"

#include "base/json.h"
#include "base/text.h"
#include "meta/epoch.h"
#include "meta/keys.h"
#include "oci/media_types.h"
#include "oci/reference.h"
#include "provider/host/tag_writes.h"
#include "provider/host/vms.h"
#include "provider/state/entry.h"
#include "snapshots/repair.h"

struct repair {
    struct vk_provider *provider;
    const struct vk_check *check;
    const char *damaged; /* the manifest's digest */
    bool is_sent;        /* the new manifest */
};

int vk_repair_has_copy(struct vk_provider *provider, const struct vk_check *check, bool *ret, struct cc_err *err) {
    struct vk_snapshot_record *copy cc_cleanup(vk_snapshot_record_free_p) = NULL;
    int rc = vk_snapshot_inspect(provider, check->of.snapshot, &copy, err);

    *ret = copy && cc_text_equal(copy->id, check->of.snapshot_id);
    return rc;
}

/* A terminating pod may still show the id of the VM that was saved and removed here. */
CC_YIELDS static int confirm_no_vm(struct vk_provider *provider, const struct vk_check_subject *of,
                                   struct cc_err *err) {
    const struct cc_kube_ref ref = {.resource = &cc_pod_resource, .namespace = of->namespace, .name = of->pod_name};
    json_t *pod cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_get(provider->options.kube, &ref, &pod, err);
    const char *vm_id = cc_json_text(cc_json_path(pod, "metadata", "annotations", NULL), CC_KEY_VM_ID);

    if (rc != 0 && rc != CC_NOT_FOUND)
        return rc;
    if (cc_text_is_empty(vm_id) || cc_text_equal(vm_id, of->vm_id))
        return 0;
    return cc_err_set(err, CC_UNAVAILABLE, "the guest has resumed in vm %s", vm_id);
}

static bool is_in_use_here(const struct vk_provider *provider, const struct vk_check_subject *of) {
    const struct vk_entry *entry = vk_entry_find(provider, of->namespace, of->pod_name);

    return entry && (entry->vm || (entry->inbox.action != VK_ACTION_NONE && entry->inbox.action != VK_ACTION_DELETE));
}

/* The tag is read last, so that the write follows at once. */
CC_YIELDS static int confirm_needed(const struct repair *repair, struct cc_err *err) {
    struct vk_provider *provider = repair->provider;
    const struct vk_check_subject *of = &repair->check->of;
    bool is_guest = cc_text_equal(of->tag, CC_TAG_HIBERNATE), has_copy = false;
    int rc = vk_repair_has_copy(provider, repair->check, &has_copy, err);

    if (rc == 0 && is_guest)
        rc = confirm_no_vm(provider, of, err);
    if (rc == 0)
        rc = cc_snapshot_read_back(vk_registry(provider), of->vm_name, of->tag, repair->damaged, err);
    if (rc == 0 && (!has_copy || repair->check->has_ended || (is_guest && is_in_use_here(provider, of))))
        return cc_err_set(err, CC_UNAVAILABLE, "pod %s is using or has replaced that copy", of->pod_name);
    return rc;
}

CC_YIELDS static int before_manifest(void *ctx, struct cc_err *err) {
    struct repair *repair = ctx;

    vk_tag_repair_begin(repair->provider, repair->check->of.vm_name);
    int rc = confirm_needed(repair, err);

    repair->is_sent = rc == 0;
    return rc;
}

/* A second manifest needs an epoch of its own, which the next attempt derives from the tag. */
static CC_NO_YIELD int refuse_repeat(void *ctx CC_UNUSED, struct cc_err *err) {
    return cc_err_set(err, CC_UNAVAILABLE, "the registry did not keep the new manifest or one of its blobs");
}

/* The position stays, since the memory is no newer than it was. */
static void annotate(const struct cc_strmap *damaged, struct cc_strmap *ret, struct cc_arena *arena) {
    static const char *const of_push[] = {CC_ANNOTATION_FORMAT, CC_ANNOTATION_KEY, CC_ANNOTATION_CREATED,
                                          CC_ANNOTATION_LOGICAL_BYTES, CC_ANNOTATION_UPLOADED_BYTES};
    struct cc_memory_id id = {.epoch = cc_epoch_of_manifest(damaged)};

    cc_strmap_copy(ret, arena, damaged);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(of_push); i++)
        cc_strmap_remove(ret, of_push[i]);
    id.epoch.save++;
    if (id.epoch.pod > 0)
        cc_strmap_set(ret, arena, CC_ANNOTATION_EPOCH, cc_memory_id_encode(&id, arena));
}

int vk_repair(struct vk_provider *provider, const struct vk_check *check, const struct cc_base_tag *damaged,
              struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strmap annotations = {0};
    struct repair repair = {.provider = provider, .check = check, .damaged = damaged->digest};
    const struct vk_push_target target = {.snapshot = check->of.snapshot,
                                          .vm_name = check->of.vm_name,
                                          .tag = check->of.tag,
                                          .fence = &(struct cc_push_fence){before_manifest, &repair},
                                          .annotations = &annotations,
                                          .namespace = check->of.namespace,
                                          .before_repeat = &(struct cc_push_fence){refuse_repeat, NULL}};
    int rc = confirm_needed(&repair, err);

    if (rc != 0)
        return rc;
    annotate(&damaged->manifest->annotations, &annotations, &arena);
    rc = vk_snapshots_repair(provider->options.snapshots, damaged->manifest, &target, err);
    vk_tag_repair_end(provider, check->of.vm_name, rc != 0 && repair.is_sent);
    return rc;
}
