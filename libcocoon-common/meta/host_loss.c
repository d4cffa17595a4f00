#include "meta/host_loss.h"

#include "base/text.h"

static const struct cc_condition *ready_condition_with(const struct cc_node *node, const char *status) {
    const struct cc_condition *ready =
        node ? cc_condition_find(node->conditions, node->condition_count, "Ready") : NULL;
    return ready && cc_text_equal(ready->status, status) ? ready : NULL;
}

bool cc_node_is_ready(const struct cc_node *node) {
    return ready_condition_with(node, "True") != NULL;
}

bool cc_node_is_silent(const struct cc_node *node) {
    return ready_condition_with(node, "Unknown") != NULL;
}

const char *cc_node_outage(const struct cc_node *node, char buffer[CC_RFC3339_BYTES]) {
    const struct cc_condition *ready = ready_condition_with(node, "Unknown");
    return ready ? cc_rfc3339_seconds(ready->last_transition, buffer) : "";
}

bool cc_node_is_marked_lost(const struct cc_node *node) {
    char buffer[CC_RFC3339_BYTES];
    const char *outage = cc_node_outage(node, buffer);
    return *outage && cc_text_equal(outage, cc_strmap_text(&node->base.meta.annotations, CC_KEY_HOST_LOST));
}
