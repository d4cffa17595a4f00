#include "meta/state_loss.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"

#define CAUSE_BYTES_MAX 64
#define VM_ID_BYTES_MAX 128

const char *cc_state_loss_encode(const struct cc_state_loss *loss, struct cc_arena *arena) {
    json_t *object cc_cleanup(cc_json_decref_p) = json_object();
    char *message cc_cleanup(cc_free_p) = cc_utf8_publishable(loss->message, CC_STATE_LOSS_MESSAGE_BYTES);
    char time[CC_RFC3339_BYTES];

    cc_json_set_text(object, "time", cc_rfc3339_seconds(loss->time, time));
    cc_json_set_text(object, "cause", loss->cause);
    cc_json_set_text(object, "message", message);
    cc_json_set_text(object, "vmID", cc_text_or(loss->vm_id, ""));
    char *text cc_cleanup(cc_free_p) = cc_json_dump(object);

    return cc_arena_strdup(arena, text);
}

/* The cause becomes a metric label and a part of the set's status. */
static bool is_word(const char *text) {
    size_t letters = strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz");

    return letters > 0 && letters <= CAUSE_BYTES_MAX && text[letters] == '\0';
}

static const char *vm_id_of_older_node(const char *message, struct cc_arena *arena) {
    const char *id = cc_text_starts_with(message, "vm ") ? message + strlen("vm ") : "";

    return cc_arena_strndup(arena, id, strcspn(id, ", "));
}

bool cc_state_loss_parse(const char *text, struct cc_arena *arena, struct cc_state_loss *ret) {
    json_t *object cc_cleanup(cc_json_decref_p) = NULL;

    if (cc_text_is_empty(text) || cc_json_parse(text, strlen(text), CC_STATE_LOSS_BYTES_MAX, &object, NULL) != 0)
        return false;
    char *message cc_cleanup(cc_free_p) =
        cc_utf8_publishable(cc_text_or(cc_json_text(object, "message"), ""), CC_STATE_LOSS_MESSAGE_BYTES);

    ret->cause = cc_arena_strdup(arena, cc_text_or(cc_json_text(object, "cause"), ""));
    ret->message = cc_arena_strdup(arena, message);
    const char *vm_id = json_string_value(json_object_get(object, "vmID"));

    ret->vm_id = vm_id ? cc_arena_strdup(arena, vm_id) : vm_id_of_older_node(message, arena);
    if (strlen(ret->vm_id) > VM_ID_BYTES_MAX)
        ret->vm_id = "";
    return is_word(ret->cause) && cc_rfc3339_parse(cc_text_or(cc_json_text(object, "time"), ""), &ret->time);
}

bool cc_state_loss_is_vm_gone(const char *cause, const char *message, const char *vm_id) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    return !cc_text_is_empty(vm_id) && cc_text_equal(cause, CC_LOSS_VM_GONE) &&
           cc_text_equal(vm_id_of_older_node(message, &arena), vm_id);
}

bool cc_pod_has_id_of_lost_vm(const struct cc_pod *pod) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_state_loss loss;
    return cc_state_loss_parse(cc_pod_annotation(pod, CC_KEY_STATE_LOSS), &arena, &loss) &&
           cc_text_equal(loss.cause, CC_LOSS_VM_GONE) && *loss.vm_id &&
           cc_text_equal(loss.vm_id, cc_pod_annotation(pod, CC_KEY_VM_ID));
}
