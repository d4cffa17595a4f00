#include "meta/last_copy.h"

#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"

const char *cc_last_copy_encode(struct cc_wall time, const char *vm_id, struct cc_arena *arena) {
    char text[CC_RFC3339_BYTES];

    return cc_arena_printf(arena, "%s %s", cc_rfc3339_seconds(time, text), vm_id);
}

struct cc_wall cc_pod_last_copy(const struct cc_pod *pod) {
    char *text cc_cleanup(cc_free_p) = cc_xstrdup(cc_pod_annotation(pod, CC_KEY_LAST_COPY));
    char *vm_id = text;
    const char *time = strsep(&vm_id, " ");
    struct cc_wall parsed = {0};

    if (cc_text_is_empty(vm_id) || !cc_text_equal(vm_id, cc_pod_annotation(pod, CC_KEY_VM_ID)) ||
        !cc_rfc3339_parse(time, &parsed))
        return (struct cc_wall){0};
    return parsed;
}

const char *cc_pod_copy_overdue(const struct cc_pod *pod) {
    return *cc_pod_annotation(pod, CC_KEY_VM_ID) ? cc_pod_annotation(pod, CC_KEY_COPY_OVERDUE) : "";
}
