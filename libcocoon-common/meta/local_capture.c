#include "meta/local_capture.h"

#include <string.h>

#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"

#define LABEL_DIGITS 16

const char *cc_local_capture_label(const char *agent_version, struct cc_arena *arena) {
    const char *version = cc_text_or(agent_version, "");
    char digest[CC_DIGEST_BYTES];

    cc_digest_of(version, strlen(version), digest);
    return cc_arena_strndup(arena, digest + strlen("sha256:"), LABEL_DIGITS);
}

bool cc_node_captures_locally(const struct cc_node *node) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    return node && cc_text_equal(cc_strmap_text(&node->base.meta.labels, CC_KEY_LOCAL_CAPTURES),
                                 cc_local_capture_label(node->kubelet_version, &arena));
}

const char *cc_capture_ref_encode(struct cc_capture_ref ref, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%s %s %s", ref.tag, ref.id, ref.vm_name);
}

struct cc_capture_ref cc_capture_ref_parse(const char *text, struct cc_arena *arena) {
    const char *first = strchr(text, ' '), *second = first ? strchr(first + 1, ' ') : NULL;

    if (!second || first == text || second == first + 1 || !second[1] || strchr(second + 1, ' '))
        return (struct cc_capture_ref){"", "", ""};
    return (struct cc_capture_ref){cc_arena_strndup(arena, text, (size_t)(first - text)),
                                   cc_arena_strndup(arena, first + 1, (size_t)(second - first - 1)),
                                   cc_arena_strdup(arena, second + 1)};
}

json_t *cc_capture_report_encode(const struct cc_capture_report *report) {
    json_t *object = json_object();

    cc_json_set_text(object, "id", report->id);
    cc_json_set_text(object, "size", report->size);
    cc_json_set_text_nonempty(object, "error", report->error);
    cc_json_set_bool(object, "encrypted", report->is_encrypted);
    cc_json_set_bool(object, "uploaded", report->is_uploaded);
    cc_json_set_bool(object, "lost", report->is_lost);
    cc_json_set_bool(object, "lacksSpace", report->lacks_space);
    return object;
}

struct cc_capture_report cc_capture_report_of(const struct cc_node *node, const char *tag, struct cc_arena *arena) {
    const char *text = node ? cc_strmap_text(&node->base.meta.annotations, CC_KEY_LOCAL_CAPTURES) : "";
    json_t *all cc_cleanup(cc_json_decref_p) = NULL;

    if (*text)
        cc_ignore(cc_json_parse(text, strlen(text), CC_LOCAL_CAPTURES_BYTES_MAX, &all, NULL), "it lists nothing then");
    const json_t *item = cc_json_member(all, tag);

    return (struct cc_capture_report){.id = cc_json_text_dup(item, "id", arena),
                                      .size = cc_json_text_dup(item, "size", arena),
                                      .error = cc_json_text_dup(item, "error", arena),
                                      .is_encrypted = cc_json_bool(item, "encrypted"),
                                      .is_uploaded = cc_json_bool(item, "uploaded"),
                                      .is_lost = cc_json_bool(item, "lost"),
                                      .lacks_space = cc_json_bool(item, "lacksSpace")};
}
