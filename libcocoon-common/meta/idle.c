#include "meta/idle.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/vm_spec.h"

#define WORD_BYTES 40
#define REPORT_PREFIX "idle "

/* Copies the text up to the next space, and returns what follows that. NULL when the word is too long. */
static const char *take_word(const char *text, char ret[WORD_BYTES]) {
    size_t length = strcspn(text, " ");

    if (length >= WORD_BYTES)
        return NULL;
    snprintf(ret, WORD_BYTES, "%.*s", (int)length, text);
    return text + length + (text[length] ? 1 : 0);
}

const char *cc_idle_policy_encode(const struct cc_idle_spec *idle, struct cc_arena *arena) {
    return idle->suspend_after_s == 0
               ? ""
               : cc_arena_printf(arena, "%lld %lld %lld", (long long)idle->suspend_after_s, (long long)idle->cpu_millis,
                                 (long long)idle->network_bytes_per_s);
}

bool cc_idle_policy_parse(const char *text, struct cc_idle_spec *ret) {
    int64_t *numbers[] = {&ret->suspend_after_s, &ret->cpu_millis, &ret->network_bytes_per_s};
    char word[WORD_BYTES];

    for (size_t i = 0; i < CC_ARRAY_LENGTH(numbers); i++) {
        text = text ? take_word(text, word) : NULL;
        if (!text || !cc_parse_int64(word, i == 0, i == 0 ? CC_DURATION_SECONDS_MAX : INT64_MAX, numbers[i]))
            return false;
    }
    return *text == '\0';
}

char *cc_idle_report_new(struct cc_wall since, const char *vm_id) {
    char text[CC_RFC3339_BYTES];

    return cc_xasprintf(REPORT_PREFIX "%s %s", cc_rfc3339_seconds(since, text), vm_id);
}

bool cc_idle_report_parse(const char *text, const char *vm_id, struct cc_wall *ret_since) {
    char word[WORD_BYTES];
    struct cc_wall since;
    const char *id = cc_text_starts_with(text, REPORT_PREFIX) ? take_word(text + strlen(REPORT_PREFIX), word) : NULL;

    return !cc_text_is_empty(id) && cc_text_equal(id, vm_id) && cc_rfc3339_parse(word, ret_since ? ret_since : &since);
}

bool cc_pod_hibernates_if_idle(const struct cc_pod *pod) {
    return cc_pod_is_hibernating(pod) && !cc_object_is_deleting(&pod->base.meta) &&
           cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_HIBERNATE_IF_IDLE);
}
