#include "meta/last_copy.h"

#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"

#define CLAIMED "claimed "

const char *cc_last_copy_encode(struct cc_wall time, const char *vm_id, struct cc_arena *arena) {
    char text[CC_RFC3339_BYTES];

    return cc_arena_printf(arena, "%s %s", cc_rfc3339_seconds(time, text), vm_id);
}

const char *cc_claim_time_encode(struct cc_wall time, const char *vm_id, struct cc_arena *arena) {
    return cc_arena_printf(arena, CLAIMED "%s", cc_last_copy_encode(time, vm_id, arena));
}

static struct cc_wall time_of(const struct cc_pod *pod, const char *value) {
    char *text cc_cleanup(cc_free_p) = cc_xstrdup(value);
    char *vm_id = text;
    const char *time = strsep(&vm_id, " ");
    struct cc_wall parsed = {0};

    if (cc_text_is_empty(vm_id) || !cc_text_equal(vm_id, cc_pod_annotation(pod, CC_KEY_VM_ID)) ||
        !cc_rfc3339_parse(time, &parsed))
        return (struct cc_wall){0};
    return parsed;
}

struct cc_wall cc_pod_last_copy(const struct cc_pod *pod) {
    return time_of(pod, cc_pod_annotation(pod, CC_KEY_LAST_COPY));
}

struct cc_wall cc_pod_claim_time(const struct cc_pod *pod) {
    const char *value = cc_pod_annotation(pod, CC_KEY_LAST_COPY);

    return cc_text_starts_with(value, CLAIMED) ? time_of(pod, value + strlen(CLAIMED)) : (struct cc_wall){0};
}

const char *cc_pod_copy_overdue(const struct cc_pod *pod) {
    return *cc_pod_annotation(pod, CC_KEY_VM_ID) ? cc_pod_annotation(pod, CC_KEY_COPY_OVERDUE) : "";
}
