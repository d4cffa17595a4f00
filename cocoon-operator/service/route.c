#include "service/route.h"

#include <arpa/inet.h>

#include "api/conditions.h"
#include "base/alloc.h"
#include "base/text.h"
#include "meta/move.h"
#include "meta/vm_spec.h"
#include "pods/live.h"

bool op_address_is_routable(const char *text) {
    static const struct {
        uint32_t network, bits;
    } refused[] = {
        {0x00000000, 8},  /* this host */
        {0x7f000000, 8},  /* loopback */
        {0xa9fe0000, 16}, /* link-local, where clouds serve credentials */
        {0xe0000000, 4},  /* multicast */
        {0xffffffff, 32}, /* broadcast */
    };
    struct in_addr address;
    if (inet_pton(AF_INET, text, &address) != 1)
        return false;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(refused); i++)
        if ((ntohl(address.s_addr) ^ refused[i].network) >> (32 - refused[i].bits) == 0)
            return false;
    return true;
}

bool op_pod_is_endpoint(const struct cc_pod *pod) {
    return cc_pod_is_ready(pod) && !cc_object_is_deleting(&pod->base.meta) && op_address_is_routable(pod->pod_ip);
}

/* A node copies the address of an unmanaged guest from an annotation, and says so in the status, which users cannot
 * write. Older nodes do not, so the annotation counts too. A pod on the host's network is no guest at all. */
static bool has_guest_address(const struct cc_pod *pod) {
    const struct cc_condition *unmanaged =
        cc_condition_find(pod->conditions, pod->condition_count, CC_CONDITION_UNMANAGED);
    return !(unmanaged && cc_text_equal(unmanaged->status, "True")) && cc_pod_is_managed(pod) &&
           !cc_text_equal(pod->pod_ip, pod->host_ip);
}

static bool has_expired(const struct cc_cocoonset *set, struct cc_wall now) {
    return cc_text_equal(set->activity.suspend_reason, CC_SUSPEND_EXPIRED) ||
           (cc_wall_is_set(set->expiry.time) && set->expiry.time.ns <= now.ns);
}

/* A guest that moves keeps running during its pre-copy. Its node ends `ready` before it stops the guest. */
static bool is_serving(const struct cc_pod *pod) {
    if (!cc_pod_move_target(pod) && !cc_pod_is_drained(pod))
        return op_pod_is_endpoint(pod) && op_pod_is_awake(pod);
    return cc_pod_is_ready(pod) && op_address_is_routable(pod->pod_ip) &&
           cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_READY);
}

enum op_route op_route_of(const struct cc_cocoonset *set, const struct cc_pod *main, struct cc_wall now) {
    if (set->suspend || has_expired(set, now) || cc_object_is_deleting(&set->base.meta))
        return OP_ROUTE_REFUSE;
    const struct cc_owner_reference *owner = main ? cc_object_controller(&main->base.meta) : NULL;
    bool is_up = owner && cc_text_equal(owner->uid, set->base.meta.uid) && is_serving(main) && has_guest_address(main);
    return is_up && !cc_cocoonset_is_suspended(set) ? OP_ROUTE_GUEST : OP_ROUTE_HOLD;
}

const struct cc_pod *op_cached_main(const struct cc_cache *pods, const struct cc_cocoonset *set) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    return cc_pod_of(cc_cache_get(pods, set->base.meta.namespace, cc_agent_pod_name(set->base.meta.name, 0, &arena)));
}
