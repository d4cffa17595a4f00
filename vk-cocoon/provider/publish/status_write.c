#include "provider/publish/status_write.h"

#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "provider/host/address.h"
#include "provider/publish/confirmation.h"
#include "provider/publish/credentials.h"
#include "provider/publish/endpoint.h"
#include "provider/publish/enforcement.h"
#include "provider/publish/patch.h"
#include "provider/publish/status.h"
#include "provider/state/network_rules.h"
#include "runtime/image_name.h"

/* Only a prepared image's name is published. That of another may be a private URL from a shared snapshot,
 * and says nothing about its content. */
static const char *image_id_of(const struct vk_entry *entry) {
    const struct cc_container *container = cc_pod_agent_container(entry->pod);

    if (entry->vm && vk_prepared_parse(entry->vm->image, NULL))
        return entry->vm->image;
    if (entry->vm && cc_digest_is_valid(entry->vm->image_digest))
        return entry->vm->image_digest;
    return cc_text_or(cc_pod_annotation(entry->pod, CC_KEY_IMAGE), container ? container->image : NULL);
}

static void build(struct vk_entry *entry, struct vk_status *ret) {
    vk_status_remember_restarts(&entry->published.times, vk_entry_newest(entry, entry->pod));
    vk_status_build(&(struct vk_status_input){.pod = entry->pod,
                                              .has_vm = entry->vm != NULL,
                                              .wants_sleep = vk_entry_wants_hibernate(entry),
                                              .stop = entry->space.stop,
                                              .eviction_request = entry->victim.request,
                                              .ip = vk_address_of(entry),
                                              .image_id = image_id_of(entry),
                                              .lifecycle = vk_phase_name(entry->state.phase),
                                              .probe_ready = entry->probe.result == VK_PROBE_READY,
                                              .probe_message = entry->probe.message,
                                              .program = vk_program_judge(entry),
                                              .before = &entry->published.times,
                                              .now = cc_now_wall()},
                    ret);
    entry->published.times = ret->times;
}

static struct vk_enforcement enforcement_of(const struct vk_entry *entry) {
    const struct vk_isolation *isolation = vk_entry_isolation(entry);
    const struct cc_pod *pod = vk_entry_newest(entry, entry->pod);

    if (isolation)
        return isolation->ops->enforcement(isolation->ctx, vk_entry_annotation(entry, CC_KEY_VM_NAME), pod);
    return (struct vk_enforcement){VK_ENFORCEMENT_UNKNOWN, NULL};
}

void vk_status_note_watched(struct vk_entry *entry, const struct cc_pod *pod) {
    const struct cc_pod *written = entry->published.unwatched;

    if (written &&
        (!pod || !cc_resource_version_is_newer(written->base.meta.resource_version, pod->base.meta.resource_version)))
        cc_pod_unref(cc_take(entry->published.unwatched));
}

/* A watch that lags still delivers versions from before the last write. To write again for each would add load just
 * when the API server is busy. */
static const struct cc_pod *stored_pod(const struct vk_entry *entry) {
    const struct cc_pod *written = entry->published.unwatched;

    return written && entry->observed &&
                   cc_resource_version_is_newer(written->base.meta.resource_version,
                                                entry->observed->base.meta.resource_version)
               ? written
               : entry->observed;
}

static void note_response(struct vk_entry *entry, const struct cc_pod *pod) {
    if (!vk_entry_is(entry, pod->base.meta.uid))
        return;
    cc_pod_unref(entry->published.unwatched);
    entry->published.unwatched = cc_pod_ref(pod);
    vk_entry_observe_unless_older(entry, pod);
}

static int write_once(struct vk_entry *entry, bool is_forced, struct cc_err *err) {
    const char *node_ip = entry->provider->options.node_ip;
    json_t *body cc_cleanup(cc_json_decref_p) = NULL;
    json_t *response cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *newest = NULL;
    struct vk_status status;

    if (!entry->pod || vk_pod_is_over(entry->observed))
        return 0;
    build(entry, &status);
    json_t *enforcement = vk_enforcement_patch(enforcement_of(entry), stored_pod(entry), cc_now_wall());
    json_t *credentials = vk_credentials_patch(entry, stored_pod(entry), cc_now_wall());
    json_t *confirmation = vk_confirmation_patch(entry, stored_pod(entry), cc_now_wall());

    if (!is_forced && !enforcement && !credentials && !confirmation &&
        !vk_status_differs(&status, stored_pod(entry), node_ip))
        return 0;
    body = vk_status_patch(&status, entry->pod->base.meta.uid, stored_pod(entry), node_ip);
    if (enforcement)
        cc_json_append_new(cc_json_path(body, "status", "conditions", NULL), enforcement);
    if (credentials)
        cc_json_append_new(cc_json_path(body, "status", "conditions", NULL), credentials);
    if (confirmation)
        cc_json_append_new(cc_json_path(body, "status", "conditions", NULL), confirmation);
    int rc = vk_endpoint_patch_status(entry, body, &response, err);

    if (rc == 0 && response && cc_pod_decode(response, &newest, NULL) == 0)
        note_response(entry, cc_pod_of(newest));
    cc_object_unref(newest);
    return rc;
}

int vk_status_write(struct vk_entry *entry, const void *force, struct cc_err *err) {
    const char *node_ip = entry->provider->options.node_ip;
    bool has_other_host = entry->observed && !cc_text_is_empty(node_ip) &&
                          !cc_text_is_empty(entry->observed->host_ip) &&
                          !cc_text_equal(entry->observed->host_ip, node_ip);
    int rc = write_once(entry, force != NULL, err);

    /* One patch removes another hostIP, and the next sets ours. */
    return rc == 0 && has_other_host ? write_once(entry, false, err) : rc;
}

static int write_body(struct vk_entry *entry, const void *body, struct cc_err *err) {
    return vk_patch_pod(entry, "status", body, NULL, err);
}

void vk_status_write_final(struct vk_entry *entry, const struct cc_pod *pod, const char *phase, const char *reason,
                           const char *message, int exit_code) {
    struct vk_status status;

    vk_status_terminal(pod, phase, reason, message, exit_code, cc_now_wall(), &status);
    /* hostIP stays as it is: nobody reads it any more. */
    json_t *body cc_cleanup(cc_json_decref_p) = vk_status_patch(&status, pod->base.meta.uid, NULL, "");

    cc_ignore(vk_publish(entry, "final status", 1, write_body, body), "the pod is about to be deleted");
}
