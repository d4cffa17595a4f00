#include "meta/node_support.h"

#include <ctype.h>
#include <string.h>

#include "meta/local_capture.h"

bool cc_node_is_supported(const struct cc_node *node) {
    /* Only vk-cocoon writes that label, and it no longer matches once another agent has taken the Node over. */
    if (!cc_node_captures_locally(node))
        return false;
    const char *number = node->kubelet_version + (node->kubelet_version[0] == 'v');

    return !isdigit((unsigned char)number[0]) || strverscmp(number, CC_OLDEST_AGENT) >= 0;
}
