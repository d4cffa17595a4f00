#include "kube/parse.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/json_repair.h"
#include "base/text.h"
#include "kube/object.h"
#include "kube/trim.h"

int cc_kube_parse_without(char *text, size_t count, const struct cc_kube_unread *unread, json_t **ret,
                          struct cc_err *err) {
    struct cc_buf repaired cc_cleanup(cc_buf_done) = {0};
    json_t *value = cc_kube_read(text, count, unread);

    if (value) {
        *ret = value;
        return 0;
    }
    count = cc_kube_trim(text, count);
    if (cc_json_parse(text, count, count, ret, NULL) == 0)
        return 0;
    cc_json_repair(text, count, &repaired);
    return cc_json_parse(repaired.data, repaired.len, repaired.len, ret, err);
}

/* NULL when the object is not identified. The server writes the namespace before the uid, so with a uid an absent
 * namespace was not cut off. */
static json_t *placeholder_of(const json_t *object, size_t limit) {
    static const char *const required[] = {"name", "uid", "resourceVersion"};
    const json_t *metadata = cc_json_member(object, "metadata");
    json_t *identity cc_cleanup(cc_json_decref_p) = json_object();

    for (size_t i = 0; i < CC_ARRAY_LENGTH(required); i++) {
        if (cc_text_is_empty(cc_json_text(metadata, required[i])))
            return NULL;
        cc_json_set_text(identity, required[i], cc_json_text(metadata, required[i]));
    }
    cc_json_set_text_nonempty(identity, "namespace", cc_json_text(metadata, "namespace"));

    char *reason cc_cleanup(cc_free_p) = cc_xasprintf("the object is larger than %zu bytes", limit);
    json_t *placeholder = json_object();
    cc_json_set_new(placeholder, "metadata", cc_take(identity));
    cc_json_set_text(placeholder, CC_OBJECT_UNREADABLE, reason);
    return placeholder;
}

int cc_kube_parse_oversized(const char *text, size_t count, bool is_frame, json_t **ret, struct cc_err *err) {
    struct cc_buf closed cc_cleanup(cc_buf_done);
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;

    cc_json_repair_prefix(text, count, &closed);
    cc_ignore(cc_json_parse(closed.data, closed.len, closed.len, &root, NULL), "it identifies nothing then");
    json_t *placeholder = placeholder_of(is_frame ? cc_json_member(root, "object") : root, count);
    if (!placeholder)
        return cc_err_set(err, CC_LIMIT, "a JSON value of more than %zu bytes", count);
    if (is_frame)
        cc_json_set_new(root, "object", placeholder);
    *ret = is_frame ? cc_take(root) : placeholder;
    return 0;
}
