#include "plan/inputs.h"

#include <string.h>

#include "base/codec.h"
#include "base/text.h"
#include "meta/claim.h"
#include "meta/env_report.h"
#include "meta/keys.h"
#include "meta/mounts.h"
#include "meta/vm_spec.h"

#define HEX_DIGITS (CC_SHA256_HEX_BYTES - 1)

/* A node that does not know an image's digest reports its name. */
static bool ends_with_digest(const char *image_id) {
    size_t length = strlen(image_id);

    return length > HEX_DIGITS && strspn(image_id + length - HEX_DIGITS, "0123456789abcdef") == HEX_DIGITS;
}

/* NULL if the node has not reported it for the present VM. */
static const char *variables_of(const struct cc_pod *pod, struct cc_arena *arena) {
    struct cc_env_report report;

    if (!cc_pod_has_variables(pod))
        return "";
    cc_env_report_parse(cc_pod_annotation(pod, CC_KEY_ENVIRONMENT), arena, &report);
    bool is_delivered = cc_text_equal(report.reason, CC_ENV_DELIVERED) &&
                        cc_text_equal(report.vm_id, cc_pod_annotation(pod, CC_KEY_VM_ID));

    return is_delivered && *report.sources ? report.sources : nullptr;
}

struct cc_agent_inputs op_inputs_of(const struct cc_pod *pod, struct cc_arena *arena) {
    const struct cc_agent_inputs unknown = {"", ""};
    const char *image_id = pod->container_status_count > 0 ? cc_text_or(pod->container_statuses[0].image_id, "") : "";
    const char *mounted = cc_pod_annotation(pod, CC_KEY_MOUNTED);
    char digest[CC_DIGEST_BYTES];

    if (!cc_pod_is_ready(pod) || !ends_with_digest(image_id) || (*cc_pod_annotation(pod, CC_KEY_MOUNTS) && !*mounted))
        return unknown;
    /* Whether a host can mount makes no difference to a guest without mounts. */
    const char *images = cc_arena_printf(arena, "%s %s", image_id, *mounted ? mounted : "[]");
    const char *variables = variables_of(pod, arena);

    cc_digest_of(images, strlen(images), digest);
    return variables ? (struct cc_agent_inputs){cc_arena_strdup(arena, digest), variables} : unknown;
}
