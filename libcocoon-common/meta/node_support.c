#include "meta/node_support.h"

#include <ctype.h>
#include <string.h>

#include "meta/local_capture.h"

bool cc_release_is_before(const char *version, const char *release) {
    const char *number = version + (version[0] == 'v');

    return isdigit((unsigned char)number[0]) && strverscmp(number, release) < 0;
}

bool cc_node_is_supported(const struct cc_node *node) {
    /* Only vk-cocoon writes that label, and it no longer matches once another agent has taken the Node over. */
    return cc_node_captures_locally(node) && !cc_release_is_before(node->kubelet_version, CC_OLDEST_AGENT);
}
