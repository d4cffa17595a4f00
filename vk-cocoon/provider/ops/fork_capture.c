#include "provider/ops/fork_capture.h"

#include "base/text.h"
#include "meta/guest_size.h"
#include "meta/local_capture.h"
#include "provider/host/fork_captures.h"
#include "provider/host/fork_request.h"
#include "provider/host/space.h"
#include "provider/host/tenants.h"
#include "provider/host/vms.h"
#include "provider/ops/push_key.h"
#include "provider/ops/trim.h"
#include "provider/state/guest_facts.h"
#include "runtime/resources.h"
#include "runtime/resumable.h"

#define REMOVE_MS 10000

/* --- the source --------------------------------------------------------------------------------------------------- */

CC_YIELDS static int note_key(struct vk_op *op, struct cc_err *err) {
    struct cc_snapshot_key key;

    if (!vk_push_is_encrypted(op))
        return vk_push_check_mode(op, err);
    int rc = vk_keys_current(vk_snapshots_keys(op->provider->options.snapshots), op->entry->namespace, &key, err);

    if (rc == 0)
        op->fork_capture->of.key_name = cc_arena_strdup(&op->fork_capture->arena, key.name);
    return rc;
}

int vk_fork_capture_prepare(struct vk_op *op, const char *object, const char *tag, struct cc_err *err) {
    const char *namespace = op->entry->namespace;
    enum vk_fork_request request = VK_FORK_UNWANTED;

    if (vk_fork_capture_find(op->provider, namespace, tag))
        return 0;
    int rc =
        vk_fork_request_read(op->provider, &(struct vk_fork_subject){namespace, object, tag, .id = ""}, &request, err);

    if (rc != 0 || request != VK_FORK_UNRECORDED || vk_fork_capture_find(op->provider, namespace, tag))
        return rc;
    rc = vk_fork_capture_begin(op->provider, namespace, object, tag, &op->fork_capture, err);
    if (rc == 0)
        rc = vk_vm_check_resumable(op->entry->vm, err);
    if (rc == 0)
        rc = vk_space_admit_save(op->provider, op->entry->vm, VK_SPACE_LOCAL_CAPTURE, &op->space, err);
    if (rc == 0)
        rc = note_key(op, err);
    if (rc == 0)
        vk_trim_guest(op->entry);
    return rc;
}

CC_YIELDS static int commit(struct vk_op *op, const struct cc_strmap *annotations, struct cc_err *err) {
    struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;
    struct vk_fork_subject subject = op->fork_capture->of;
    const struct vk_vm *vm = op->entry->vm;

    subject.size = cc_guest_size_encode(cc_guest_size_make(vm->memory_bytes, vm->cpus), &op->arena);
    if (vk_snapshot_inspect(op->provider, op->fork_capture->name, &record, err) != 0)
        return err->code;
    if (!record)
        return cc_err_set(err, CC_PROTOCOL, "cocoon snapshot save reported success and did not make %s",
                          op->fork_capture->name);
    subject.id = record->id;
    subject.vm_name = op->spec.vm_name;
    subject.image = op->spec.image;
    subject.mode = op->spec.mode;
    subject.annotations = *annotations;
    return vk_fork_capture_commit(op->fork_capture, &subject, err);
}

int vk_fork_capture_finish(struct vk_op *op, int rc, const struct cc_strmap *annotations, struct cc_err *err) {
    if (rc == 0)
        rc = commit(op, annotations, err);
    struct vk_fork_capture *capture = cc_take(op->fork_capture);

    if (rc == 0) {
        vk_fork_captures_list(op->provider);
        return 0;
    }
    CC_SHIELD_MS(REMOVE_MS);

    vk_fork_capture_remove(capture);
    return rc;
}

/* --- a fork ------------------------------------------------------------------------------------------------------- */

bool vk_pod_starts_from_capture(const struct cc_pod *pod) {
    return *cc_pod_annotation(pod, CC_KEY_FROM_CAPTURE) && !vk_pod_has_run(pod) && !vk_pod_has_id(pod) &&
           !*cc_pod_annotation(pod, CC_KEY_SNAPSHOT) && !*cc_pod_annotation(pod, CC_KEY_RESUME_FROM);
}

/* A local capture outlives its namespace until the next review, so a new namespace of that name must not clone it. */
CC_YIELDS static int check_owner(struct vk_op *op, const struct cc_strmap *annotations, struct cc_err *err) {
    struct cc_snapshot_owner owner, user;

    cc_snapshot_owner_parse(annotations, &owner);
    owner.cluster = owner.set = "";
    int rc = vk_tenant_of_pod(op->provider, op->pod, &owner, &op->arena, &user, err);

    return rc == 0 && cc_snapshot_is_of_namesake(&owner, &user)
               ? cc_err_set(err, CC_DENIED, "the capture that the pod names belongs to an earlier namespace")
               : rc;
}

int vk_fork_capture_open(struct vk_op *op, struct vk_snapshot_record **ret, struct cc_err *err) {
    struct cc_capture_ref ref = cc_capture_ref_parse(cc_pod_annotation(op->pod, CC_KEY_FROM_CAPTURE), &op->arena);
    int rc = vk_fork_capture_verify(op->provider, op->entry->namespace, ref.tag, ret, err);
    const struct vk_fork_capture *capture = vk_fork_capture_find(op->provider, op->entry->namespace, ref.tag);

    if (rc != 0)
        return rc;
    if (!capture || !cc_text_equal((*ret)->id, ref.id))
        return cc_err_set(err, CC_NOT_FOUND, "node %s no longer has the capture that the pod names",
                          op->provider->options.node_name);
    json_decref(op->entry->capture.heritage);
    op->entry->capture.heritage = json_incref(capture->heritage);
    vk_guest_set_lacks_agent(op->entry, cc_flag_is_set(&capture->of.annotations, VK_ANNOTATION_NO_AGENT));
    if (cc_flag_is_set(&capture->of.annotations, VK_ANNOTATION_NEW_GUEST))
        vk_guest_set_new(op->entry);
    const struct vk_resume_source source = {*ret, (*ret)->name, "", op->spec.vm_name};
    struct cc_strmap annotations = {0};
    const char *needed;

    cc_strmap_copy(&annotations, &op->arena, &capture->of.annotations);
    if (check_owner(op, &annotations, err) != 0)
        return err->code;
    /* The host may have come back with another CPU or runtime. */
    rc = vk_platform_check(&op->provider->options.runtime, &source, &op->arena, &needed, err);
    return rc != 0 ? rc : vk_clone_size_check(op->pod, *ret, err);
}
