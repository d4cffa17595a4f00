#include "meta/drain_target.h"

#include "base/text.h"

const char *cc_pod_drain_target(const struct cc_pod *pod) {
    const char *node = cc_pod_annotation(pod, CC_KEY_MOVE_TO);

    return cc_pod_is_drained(pod) && cc_name_is_dns1123_subdomain(node) ? node : NULL;
}

const char *cc_pod_destination(const struct cc_pod *pod) {
    return cc_pod_is_drained(pod) ? cc_pod_drain_target(pod) : cc_pod_move_target(pod);
}
