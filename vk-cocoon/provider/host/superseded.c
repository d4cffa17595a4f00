#include "provider/host/superseded.h"

#include "obs/log.h"
#include "oci/kept_tags.h"

int vk_superseded_keep(struct vk_provider *provider, const struct cc_object_meta *pod, const char *vm_name,
                       const char *reference, const char *what, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_event_object object = {
        .resource = &cc_pod_resource, .namespace = pod->namespace, .name = pod->name, .uid = pod->uid};
    const char *tag = NULL;
    int rc = cc_snapshot_keep(vk_registry(provider), vm_name, reference, &arena, &tag, err);

    if (rc != 0)
        return rc;
    if (!tag)
        return cc_err_set(err, CC_NOT_FOUND, "snapshot %s of %s is gone or incomplete", reference, vm_name);
    cc_log_warn("a superseded snapshot is kept", CC_KV("vm", vm_name), CC_KV("tag", tag));
    /* Event SnapshotSuperseded (Warning, Pod): A snapshot that cannot be or stay `:latest` has got a kept tag. */
    cc_event_record(provider->options.events, &object, CC_EVENT_WARNING, "SnapshotSuperseded",
                    "%s is kept as %s:%s; " CC_KEPT_TAG_ADVICE, what, vm_name, tag);
    return 0;
}
