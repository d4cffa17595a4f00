#include "api/ready_condition.h"

#include "api/conditions.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

struct cc_condition cc_ready_condition_decode(const json_t *status, struct cc_arena *arena) {
    struct cc_condition *items;
    size_t count;

    cc_conditions_decode(cc_json_member(status, "conditions"), arena, &items, &count);
    const struct cc_condition *ready = cc_condition_find(items, count, "Ready");
    return ready ? *ready : (struct cc_condition){.type = "Ready", .status = "", .reason = "", .message = ""};
}

void cc_ready_condition_encode(const struct cc_condition *ready, json_t *status) {
    if (!cc_text_is_empty(ready->status))
        cc_json_set_new(status, "conditions", json_pack("[o]", cc_condition_encode(ready)));
}

void cc_ready_condition_set(struct cc_condition *ready, bool is_ready, const char *reason, const char *message,
                            struct cc_wall now, struct cc_arena *arena) {
    char *cut cc_cleanup(cc_free_p) = cc_utf8_publishable(message, CC_READY_MESSAGE_BYTES_MAX);
    const char *status = is_ready ? "True" : "False";

    if (!cc_text_equal(ready->status, status))
        ready->last_transition = now;
    ready->status = status;
    ready->reason = cc_arena_strdup(arena, reason);
    ready->message = cc_arena_strdup(arena, cut);
}
