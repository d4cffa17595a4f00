#include "provider/publish/enforcement.h"

#include "base/json.h"
#include "base/text.h"
#include "meta/guest_network.h"

static const char *const reasons[] = {[VK_ENFORCEMENT_ON] = "Enforced",
                                      [VK_ENFORCEMENT_AUDIT] = CC_GUEST_NETWORK_AUDIT,
                                      [VK_ENFORCEMENT_PENDING] = "Pending",
                                      [VK_ENFORCEMENT_FAILED] = "NotEnforced"};

json_t *vk_enforcement_patch(struct vk_enforcement enforcement, const struct cc_pod *server, struct cc_wall now) {
    const struct cc_condition *present =
        server ? cc_condition_find(server->conditions, server->condition_count, CC_POD_CONDITION_NETWORK_POLICY) : NULL;
    const char *reason = reasons[enforcement.state],
               *status = enforcement.state == VK_ENFORCEMENT_ON ? "True" : "False";
    char time[CC_RFC3339_BYTES];

    if (enforcement.state == VK_ENFORCEMENT_UNKNOWN ||
        (present ? cc_text_equal(present->reason, reason) && cc_text_equal(present->message, enforcement.message)
                 : !reason))
        return NULL;
    json_t *condition = json_object();

    cc_json_set_text(condition, "type", CC_POD_CONDITION_NETWORK_POLICY);
    if (!reason) {
        cc_json_set_text(condition, "$patch", "delete");
        return condition;
    }
    cc_json_set_text(condition, "status", status);
    cc_json_set_text(condition, "reason", reason);
    cc_json_set_text(condition, "message", enforcement.message);
    if (!present || !cc_text_equal(present->status, status))
        cc_json_set_text(condition, "lastTransitionTime", cc_rfc3339_seconds(now, time));
    return condition;
}
