#include "provider/publish/condition.h"

#include "base/json.h"
#include "base/text.h"

json_t *vk_condition_patch(const struct cc_condition *wanted, const struct cc_pod *server, struct cc_wall now) {
    const struct cc_condition *present =
        server ? cc_condition_find(server->conditions, server->condition_count, wanted->type) : NULL;
    char time[CC_RFC3339_BYTES];

    if (present ? cc_text_equal(present->reason, wanted->reason) && cc_text_equal(present->message, wanted->message)
                : !wanted->reason)
        return NULL;
    json_t *condition = json_object();

    cc_json_set_text(condition, "type", wanted->type);
    if (!wanted->reason) {
        cc_json_set_text(condition, "$patch", "delete");
        return condition;
    }
    cc_json_set_text(condition, "status", wanted->status);
    cc_json_set_text(condition, "reason", wanted->reason);
    cc_json_set_text(condition, "message", wanted->message);
    if (!present || !cc_text_equal(present->status, wanted->status))
        cc_json_set_text(condition, "lastTransitionTime", cc_rfc3339_seconds(now, time));
    return condition;
}
