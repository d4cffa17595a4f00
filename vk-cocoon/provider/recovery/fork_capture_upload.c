#include "provider/recovery/fork_capture_upload.h"

#include "base/text.h"
#include "meta/guest_size.h"
#include "meta/snapshot_owner.h"
#include "oci/late_write.h"
#include "oci/reference.h"
#include "provider/host/fork_request.h"
#include "provider/host/space.h"
#include "provider/ops/push_image.h"
#include "snapshots/incremental.h"

struct upload {
    struct vk_fork_capture *capture;
    bool has_tag; /* which lacks a blob, or has been sent */
};

/* The operator deletes the tag a fixed time after it has withdrawn the request. It records the digest of the first
 * complete manifest, and this upload may have brought the blob that an earlier one lacked. */
CC_YIELDS static int before_manifest(void *ctx, struct cc_err *err) {
    struct upload *upload = ctx;
    struct vk_fork_capture *capture = upload->capture;
    enum vk_fork_request request = VK_FORK_UNWANTED;
    int rc = upload->has_tag
                 ? cc_snapshot_check_blobs(vk_registry(capture->provider), capture->of.vm_name, capture->of.tag, err)
                 : CC_NOT_FOUND;

    if (rc != CC_NOT_FOUND && rc != CC_PROTOCOL)
        return rc != 0 ? rc : cc_err_set(err, CC_CONFLICT, "an earlier upload has become complete");
    capture->may_have_written = true;
    rc = vk_fork_captures_store(capture->provider, err);
    if (rc == 0)
        rc = vk_fork_request_read(capture->provider, &capture->of, &request, err);
    if (rc == 0 && request != VK_FORK_UPLOAD)
        rc = cc_err_set(err, CC_CONFLICT, "the request was withdrawn");
    upload->has_tag |= rc == 0;
    return rc;
}

/* The source's base is only read: the source may be on another host, or deleted. */
CC_YIELDS static struct cc_page_table *open_base(struct vk_snapshots *snapshots, const struct vk_fork_subject *of,
                                                 const struct cc_snapshot_owner *user, struct cc_arena *arena) {
    struct vk_base base cc_cleanup(vk_base_done) = {0};
    struct cc_snapshot_owner owner;

    vk_base_read(snapshots, of->vm_name, CC_TAG_BASE, &base);
    if (base.found.kind != CC_BASE_TAG_BASE)
        return NULL;
    const char *key = vk_base_key(&base);
    bool has_same_encryption = vk_snapshots_keys(snapshots)->mode == CC_ENCRYPTION_ENCRYPT
                                   ? key && cc_snapshot_key_belongs_to(key, of->namespace)
                                   : !key;

    cc_snapshot_owner_parse(&base.found.manifest->annotations, &owner);
    return has_same_encryption && !cc_snapshot_owner_refusal(&owner, user, arena)
               ? vk_base_open(snapshots, &base, of->vm_name, of->vm_name, NULL)
               : NULL;
}

CC_YIELDS static int push(struct upload *upload, const struct vk_snapshot_record *record, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct vk_fork_capture *capture = upload->capture;
    const struct vk_fork_subject *of = &capture->of;
    struct vk_snapshots *snapshots = capture->provider->options.snapshots;
    struct cc_strmap annotations = {0};
    struct cc_snapshot_owner owner;
    const struct cc_push_fence fence = {before_manifest, upload};
    const struct vk_push_target target = {.snapshot = capture->name,
                                          .vm_name = of->vm_name,
                                          .tag = of->tag,
                                          .base_image = of->image,
                                          .fence = &fence,
                                          .annotations = &annotations,
                                          .namespace = of->namespace};
    const struct vk_pushed_image image = {of->namespace,  capture->name,
                                          record->image,  cc_text_equal_fold(of->mode, "run") ? of->image : "",
                                          record->mounts, of->image};

    cc_strmap_copy(&annotations, &arena, &of->annotations);
    cc_snapshot_owner_parse(&of->annotations, &owner);
    if (vk_pushed_image_confirm(capture->provider, &image, &annotations, &arena, err) != 0)
        return err->code;
    return *owner.cluster && *owner.set
               ? vk_snapshots_push_pages(snapshots, &target, open_base(snapshots, of, &owner, &arena), NULL, err)
               : vk_snapshots_push(snapshots, &target, err);
}

int vk_fork_capture_upload(struct vk_fork_capture *capture, bool *ret_may_arrive, struct cc_err *err) {
    struct vk_provider *provider = capture->provider;
    const struct vk_fork_subject *of = &capture->of;
    struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;
    struct vk_space_claim claim cc_cleanup(vk_space_release) = {0};
    int rc = cc_snapshot_check_blobs(vk_registry(provider), of->vm_name, of->tag, err);
    struct upload upload = {capture, .has_tag = rc == CC_PROTOCOL};

    *ret_may_arrive = false;
    if (rc != CC_NOT_FOUND && rc != CC_PROTOCOL)
        return rc;
    if (*of->key_name && vk_snapshots_keys(provider->options.snapshots)->mode == CC_ENCRYPTION_OFF)
        return cc_err_set(
            err, CC_UNAVAILABLE,
            "it was captured with encryption, which is now off on this node; set the chart value encryption.mode");
    rc = vk_fork_capture_verify(provider, of->namespace, of->tag, &record, err);
    if (rc == 0)
        rc = vk_space_check_spool(provider, cc_guest_size_parse(of->size).memory_bytes, err);
    if (rc == 0)
        rc = vk_space_admit_push(provider, record, &claim, err);
    if (rc == 0)
        rc = push(&upload, record, err);
    *ret_may_arrive = rc != 0 && upload.has_tag && cc_write_may_arrive_late(err);
    return rc;
}
