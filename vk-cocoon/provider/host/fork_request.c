#include "provider/host/fork_request.h"

#include "api/cocoonsnapshot.h"
#include "base/json.h"
#include "base/text.h"

#define CALL_MS 10000

/* The tag has the object's UID, so a later snapshot of that name does not count. */
static enum vk_fork_request request_of(const struct cc_cocoonsnapshot *snapshot, const struct vk_fork_subject *of) {
    const struct cc_cocoonsnapshot_status *status = &snapshot->status;

    if (!cc_text_equal(status->tag, of->tag) || cc_text_equal(status->phase, CC_SNAPSHOT_FAILED))
        return VK_FORK_UNWANTED;
    if (!cc_snapshot_has_local_capture(status))
        return cc_cocoonsnapshot_is_finished(snapshot) ? VK_FORK_UNWANTED : VK_FORK_UNRECORDED;
    if (!cc_text_equal(status->local.id, of->id))
        return VK_FORK_UNWANTED;
    if (cc_cocoonsnapshot_is_ready(snapshot))
        return VK_FORK_DURABLE;
    return status->local.is_upload_requested ? VK_FORK_UPLOAD : VK_FORK_KEEP;
}

int vk_fork_request_read(const struct vk_provider *provider, const struct vk_fork_subject *of,
                         enum vk_fork_request *ret, struct cc_err *err) {
    const struct cc_kube_ref ref = {&cc_cocoonsnapshot_resource, of->namespace, of->object, NULL};
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *snapshot = NULL;
    CC_DEADLINE_MS(CALL_MS);
    int rc =
        cc_name_is_dns1123_subdomain(of->object) ? cc_kube_get(provider->options.kube, &ref, &json, err) : CC_NOT_FOUND;

    *ret = VK_FORK_UNWANTED;
    if (rc == 0)
        rc = cc_cocoonsnapshot_decode(json, &snapshot, err);
    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, "read CocoonSnapshot %s", of->object);
    *ret = request_of(cc_cocoonsnapshot_of(snapshot), of);
    cc_object_unref(snapshot);
    return 0;
}
