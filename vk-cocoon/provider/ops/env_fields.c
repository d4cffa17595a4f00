#include "provider/ops/env_fields.h"

#include <string.h>

#include "base/alloc.h"
#include "base/text.h"

static const char *item_of(const struct cc_strmap *map, const char *prefix, const char *path) {
    if (!cc_text_starts_with(path, prefix) || !cc_text_ends_with(path + strlen(prefix), "']"))
        return NULL;
    char *key cc_cleanup(cc_free_p) = cc_xstrndup(path + strlen(prefix), strlen(path) - strlen(prefix) - strlen("']"));

    return cc_strmap_text(map, key);
}

const char *vk_env_field(const struct vk_env_subject *subject, const char *path) {
    const struct cc_object_meta *meta = &subject->pod->base.meta;
    const struct cc_pair fields[] = {
        {"metadata.name", meta->name},
        {"metadata.namespace", meta->namespace},
        {"metadata.uid", meta->uid},
        {"spec.nodeName", subject->pod->node_name},
        {"spec.serviceAccountName", subject->pod->service_account},
        {"status.hostIP", subject->host_ip},
        {"status.hostIPs", subject->host_ip},
        {"status.podIP", subject->pod_ip},
        {"status.podIPs", subject->pod_ip},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(fields); i++)
        if (cc_text_equal(path, fields[i].key))
            return cc_text_or(fields[i].value, "");
    const char *label = item_of(&meta->labels, "metadata.labels['", path);

    return label ? label : item_of(&meta->annotations, "metadata.annotations['", path);
}
