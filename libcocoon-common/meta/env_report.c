#include "meta/env_report.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"

#define REASON_BYTES 64
#define ID_BYTES 128

static const char *const FILE_NAMES[] = {
    [CC_ENV_FILE_NONE] = "", [CC_ENV_FILE_OWN] = "own", [CC_ENV_FILE_INHERITED] = "inherited"};

static bool is_reason(const char *text) {
    size_t length = text ? strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz") : 0;

    return length > 0 && length <= REASON_BYTES && text[length] == '\0';
}

static const char *bounded(const char *text, size_t limit, struct cc_arena *arena) {
    char *copy cc_cleanup(cc_free_p) = cc_utf8_publishable(cc_text_or(text, ""), limit);

    return cc_arena_strdup(arena, copy);
}

bool cc_env_report_parse(const char *text, struct cc_arena *arena, struct cc_env_report *ret) {
    json_t *object cc_cleanup(cc_json_decref_p) = NULL;

    *ret = (struct cc_env_report){.reason = CC_ENV_PENDING,
                                  .message = "",
                                  .vm_id = "",
                                  .started = "",
                                  .sources = "",
                                  .claim = "",
                                  .ca = "",
                                  .ca_problem = ""};
    if (cc_text_is_empty(text) || cc_json_parse(text, strlen(text), CC_ENV_REPORT_BYTES_MAX, &object, NULL) != 0 ||
        !is_reason(cc_json_text(object, "reason")))
        return false;
    ret->reason = cc_json_text_dup(object, "reason", arena);
    ret->message = bounded(cc_json_text(object, "message"), CC_ENV_MESSAGE_BYTES, arena);
    ret->vm_id = bounded(cc_json_text(object, "vmID"), ID_BYTES, arena);
    ret->started = bounded(cc_json_text(object, "started"), ID_BYTES, arena);
    ret->sources = bounded(cc_json_text(object, "sources"), ID_BYTES, arena);
    ret->claim = bounded(cc_json_text(object, "claim"), ID_BYTES, arena);
    ret->ca = bounded(cc_json_text(object, "ca"), ID_BYTES, arena);
    ret->ca_problem = bounded(cc_json_text(object, "caProblem"), CC_ERR_MESSAGE_BYTES, arena);
    ret->is_expanded = cc_json_bool(object, "expanded");
    for (size_t i = CC_ENV_FILE_OWN; i < CC_ARRAY_LENGTH(FILE_NAMES); i++) {
        if (cc_text_equal(cc_json_text(object, "file"), FILE_NAMES[i]))
            ret->file = (enum cc_env_file)i;
    }
    return true;
}

const char *cc_env_report_encode(const struct cc_env_report *report, struct cc_arena *arena) {
    json_t *object cc_cleanup(cc_json_decref_p) = json_object();

    cc_json_set_text(object, "reason", report->reason);
    cc_json_set_text_nonempty(object, "message", bounded(report->message, CC_ENV_MESSAGE_BYTES, arena));
    cc_json_set_text_nonempty(object, "vmID", bounded(report->vm_id, ID_BYTES, arena));
    cc_json_set_text_nonempty(object, "started", bounded(report->started, ID_BYTES, arena));
    cc_json_set_text_nonempty(object, "file", FILE_NAMES[report->file]);
    cc_json_set_text_nonempty(object, "sources", bounded(report->sources, ID_BYTES, arena));
    cc_json_set_text_nonempty(object, "claim", bounded(report->claim, ID_BYTES, arena));
    cc_json_set_text_nonempty(object, "ca", bounded(report->ca, ID_BYTES, arena));
    cc_json_set_text_nonempty(object, "caProblem", bounded(report->ca_problem, CC_ERR_MESSAGE_BYTES, arena));
    if (report->is_expanded)
        cc_json_set_bool(object, "expanded", true);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(object);

    return cc_arena_strdup(arena, text);
}

bool cc_env_is_declared(const char *env_from, const char *env) {
    return !cc_text_equal(cc_text_or(env_from, "[]"), "[]") || !cc_text_equal(cc_text_or(env, "[]"), "[]");
}

bool cc_env_is_deliverable(const struct cc_pod *pod) {
    return cc_pod_is_managed(pod) && cc_text_equal(cc_text_or(cc_pod_annotation(pod, CC_KEY_OS), "linux"), "linux");
}
