#include "policy/selector.h"

#include <stdlib.h>

#include "base/text.h"
#include "policy/fields.h"

struct cc_selector_term {
    const char *key;
    const char **values; /* sorted; none = any value */
    size_t count;
    bool is_negated;
};

static int compare_strings(const void *a, const void *b) {
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static int add_value(struct cc_selector_term *term, const json_t *value, struct cc_arena *arena, struct cc_err *err) {
    if (!json_is_string(value))
        return cc_err_set(err, CC_INVALID, "a value of label \"%s\" is not a string", term->key);
    term->values[term->count++] = cc_arena_strdup(arena, json_string_value(value));
    return 0;
}

static int decode_expression(const json_t *json, struct cc_arena *arena, struct cc_selector_term *ret,
                             struct cc_err *err) {
    static const struct cc_field fields[] = {
        {"key", CC_FIELD_STRING}, {"operator", CC_FIELD_STRING}, {"values", CC_FIELD_ARRAY}, {0}};
    const char *name = cc_text_or(cc_json_text(json, "operator"), "");
    const json_t *values = cc_json_member(json, "values");
    size_t count = json_array_size(values);

    int rc = cc_fields_check(json, "a selector's expression", fields, err);
    if (rc != 0)
        return rc;
    ret->key = cc_json_text_dup(json, "key", arena);
    ret->is_negated = cc_text_equal(name, count > 0 ? "NotIn" : "DoesNotExist");
    if (!*ret->key || (!ret->is_negated && !cc_text_equal(name, count > 0 ? "In" : "Exists")))
        return cc_err_set(err, CC_INVALID, "operator \"%s\" with key \"%s\" and %zu values is not supported", name,
                          ret->key, count);
    ret->values = CC_ARENA_ARRAY(arena, const char *, count);
    for (size_t i = 0; rc == 0 && i < count; i++)
        rc = add_value(ret, json_array_get(values, i), arena, err);
    qsort(ret->values, ret->count, sizeof *ret->values, compare_strings);
    return rc;
}

int cc_selector_decode(const json_t *json, struct cc_arena *arena, struct cc_selector *ret, struct cc_err *err) {
    static const struct cc_field fields[] = {
        {"matchLabels", CC_FIELD_OBJECT}, {"matchExpressions", CC_FIELD_ARRAY}, {0}};
    json_t *labels = cc_json_member(json, "matchLabels"), *expressions = cc_json_member(json, "matchExpressions"),
           *value;
    size_t count = json_object_size(labels) + json_array_size(expressions);
    struct cc_selector selector = {.terms = CC_ARENA_ARRAY(arena, struct cc_selector_term, count)};
    int rc = json ? cc_fields_check(json, "a selector", fields, err) : 0;
    const char *key;

    json_object_foreach (labels, key, value) {
        struct cc_selector_term *term = &selector.terms[selector.count++];
        term->key = cc_arena_strdup(arena, key);
        term->values = CC_ARENA_NEW(arena, const char *);
        if (rc == 0)
            rc = add_value(term, value, arena, err);
    }
    for (size_t i = 0; rc == 0 && i < json_array_size(expressions); i++)
        rc = decode_expression(json_array_get(expressions, i), arena, &selector.terms[selector.count++], err);
    if (rc == 0)
        *ret = selector;
    return rc;
}

bool cc_selector_matches(const struct cc_selector *selector, const struct cc_strmap *labels) {
    if (!labels)
        return selector->count == 0;
    for (size_t i = 0; i < selector->count; i++) {
        const struct cc_selector_term *term = &selector->terms[i];
        const char *value = cc_strmap_get(labels, term->key);
        bool is_found =
            value && (term->count == 0 || bsearch(&value, term->values, term->count, sizeof value, compare_strings));
        if (is_found == term->is_negated)
            return false;
    }
    return true;
}
