#include "provider/ops/platform.h"

#include "base/codec.h"
#include "base/json.h"
#include "kube/patch.h"
#include "meta/platform.h"
#include "meta/qemu_layout.h"
#include "provider/host/evidence.h"
#include "provider/publish/patch.h"
#include "provider/state/pods.h"
#include "runtime/resumable.h"

CC_YIELDS static int write_patch(struct vk_entry *entry, const void *patch, struct cc_err *err) {
    return vk_patch_pod(entry, NULL, patch, NULL, err);
}

/* The reason follows the annotation, so that the operator never acts on the refusal of an earlier snapshot. */
CC_YIELDS static int refuse(struct vk_op *op, enum cc_pod_reason reason, struct cc_refusal refusal) {
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(op->pod->base.meta.uid);

    cc_patch_annotation(patch, CC_KEY_PLATFORM_REFUSAL, cc_refusal_encode(refusal, &op->arena));
    if (vk_publish(op->entry, "refusal of a snapshot", VK_WRITE_ATTEMPTS, write_patch, patch) == 0)
        op->pod_reason = reason;
    return CC_UNSUPPORTED;
}

/* "" = unknown. */
CC_YIELDS static const char *digest_of(struct vk_op *op, const char *reference) {
    struct vk_evidence manifest = {0};

    if (!reference || !vk_registry(op->provider))
        return "";
    if (cc_digest_is_valid(reference))
        return reference;
    vk_evidence_read(vk_registry(op->provider), op->spec.vm_name, reference, &op->arena, &manifest);
    return manifest.kind == VK_EVIDENCE_FOUND ? cc_arena_strdup(&op->arena, manifest.id.digest) : "";
}

int vk_platform_admit_resume(struct vk_op *op, const struct vk_wake_source *source, const char *reference,
                             struct cc_err *err) {
    const struct vk_resume_source local = {source->record, source->snapshot, source->directory, op->spec.vm_name};
    const char *needed;

    if (vk_platform_check(&op->provider->options.runtime, &local, &op->arena, &needed, err) == 0)
        return 0;
    return refuse(op, CC_POD_REASON_OTHER_PLATFORM, (struct cc_refusal){needed, digest_of(op, reference)});
}

int vk_platform_admit_image(struct vk_op *op, const struct vk_snapshot_record *record, const char *snapshot,
                            struct cc_err *err) {
    const struct vk_resume_source local = {record, snapshot, "", op->spec.image};
    const char *needed;

    if (!record || vk_platform_check(&op->provider->options.runtime, &local, &op->arena, &needed, err) == 0)
        return 0;
    return refuse(op, CC_POD_REASON_OTHER_PLATFORM, (struct cc_refusal){needed, op->spec.image});
}

/* NULL unless the clone has failed because the hypervisor did not load the snapshot. */
CC_YIELDS static const char *platform_if_not_loaded(struct vk_op *op, const struct vk_resume_source *local,
                                                    const struct cc_err *failure) {
    const char *needed;

    if (failure->code != CC_IO || failure->status != CC_QEMU_EXIT_NOT_LOADED)
        return NULL;
    cc_ignore(vk_platform_check(&op->provider->options.runtime, local, &op->arena, &needed, NULL), "it was admitted");
    return needed;
}

void vk_platform_report_resume(struct vk_op *op, const struct vk_wake_source *source, const char *reference,
                               const struct cc_err *failure) {
    const struct vk_resume_source local = {source->record, source->snapshot, source->directory, op->spec.vm_name};
    const char *needed = platform_if_not_loaded(op, &local, failure);

    if (needed)
        refuse(op, CC_POD_REASON_NOT_LOADED, (struct cc_refusal){needed, digest_of(op, reference)});
}

void vk_platform_report_image(struct vk_op *op, const struct vk_snapshot_record *record, const char *snapshot,
                              const struct cc_err *failure) {
    const char *needed =
        platform_if_not_loaded(op, &(struct vk_resume_source){record, snapshot, "", op->spec.image}, failure);

    if (needed)
        refuse(op, CC_POD_REASON_NOT_LOADED, (struct cc_refusal){needed, op->spec.image});
}

void vk_platform_report_lack_of_memory(struct vk_op *op, const struct vk_wake_source *source, const char *reference) {
    const struct vk_resume_source local = {source->record, source->snapshot, source->directory, op->spec.vm_name};
    const char *needed;

    cc_ignore(vk_platform_check(&op->provider->options.runtime, &local, &op->arena, &needed, NULL),
              "a boot needs none");
    op->pod_reason = CC_POD_REASON_ERROR; /* refuse() replaces this once the refusal is written */
    refuse(op, CC_POD_REASON_MEMORY_PRESSURE, (struct cc_refusal){needed, digest_of(op, reference)});
}
