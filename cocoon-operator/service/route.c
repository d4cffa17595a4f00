#include "service/route.h"

#include <arpa/inet.h>

#include "base/text.h"
#include "meta/vm_spec.h"
#include "pods/live.h"

bool op_pod_is_endpoint(const struct cc_pod *pod) {
    struct in_addr address;
    return cc_pod_is_ready(pod) && !cc_object_is_deleting(&pod->base.meta) &&
           inet_pton(AF_INET, pod->pod_ip, &address) == 1;
}

static bool has_expired(const struct cc_cocoonset *set, struct cc_wall now) {
    return cc_text_equal(set->activity.suspend_reason, CC_SUSPEND_EXPIRED) ||
           (cc_wall_is_set(set->expiry.time) && set->expiry.time.ns <= now.ns);
}

enum op_route op_route_of(const struct cc_cocoonset *set, const struct cc_pod *main, struct cc_wall now) {
    if (set->suspend || has_expired(set, now) || cc_object_is_deleting(&set->base.meta))
        return OP_ROUTE_REFUSE;
    const struct cc_owner_reference *owner = main ? cc_object_controller(&main->base.meta) : NULL;
    bool is_up =
        owner && cc_text_equal(owner->uid, set->base.meta.uid) && op_pod_is_endpoint(main) && op_pod_is_awake(main);
    return is_up && !cc_cocoonset_is_suspended(set) ? OP_ROUTE_GUEST : OP_ROUTE_HOLD;
}

const struct cc_pod *op_cached_main(const struct cc_cache *pods, const struct cc_cocoonset *set) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    return cc_pod_of(cc_cache_get(pods, set->base.meta.namespace, cc_agent_pod_name(set->base.meta.name, 0, &arena)));
}
