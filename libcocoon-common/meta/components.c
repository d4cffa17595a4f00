#include "meta/components.h"

#include "base/json.h"
#include "base/text.h"

bool cc_component_pod_is_live(const json_t *pod) {
    const char *phase = cc_json_text(cc_json_member(pod, "status"), "phase");

    return !cc_json_path(pod, "metadata", "deletionTimestamp", NULL) && !cc_text_equal(phase, "Succeeded") &&
           !cc_text_equal(phase, "Failed");
}
