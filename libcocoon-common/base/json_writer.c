#include "base/json_compact.h"

#include "base/assert.h"
#include "base/json.h"

static int append(const char *bytes, size_t count, void *into) {
    cc_buf_append(into, bytes, count);
    return 0;
}

static void write_with_jansson(struct cc_buf *into, const json_t *value) {
    cc_assert(json_dump_callback(value, append, into, JSON_COMPACT | JSON_ENCODE_ANY) == 0);
}

/* Annotations often hold JSON, so quotes and backslashes are escaped here too. */
static void write_string(struct cc_buf *into, const char *text, size_t count) {
    const char *end = text + count;
    size_t start = into->len;

    cc_buf_putc(into, '"');
    for (const char *at = text;;) {
        const char *stop = cc_json_end_of_plain(at, end);

        cc_buf_append(into, at, (size_t)(stop - at));
        if (stop == end) {
            cc_buf_putc(into, '"');
            return;
        }
        if (*stop != '"' && *stop != '\\')
            break;
        cc_buf_putc(into, '\\');
        cc_buf_putc(into, *stop);
        at = stop + 1;
    }
    json_t *string cc_cleanup(cc_json_decref_p) = json_stringn_nocheck(text, count);
    into->len = start;
    write_with_jansson(into, string);
}

static void write_value(struct cc_buf *into, const json_t *value, unsigned depth);

static void write_object(struct cc_buf *into, json_t *object, unsigned depth) {
    cc_buf_putc(into, '{');
    for (void *field = json_object_iter(object); field;) {
        write_string(into, json_object_iter_key(field), json_object_iter_key_len(field));
        cc_buf_putc(into, ':');
        write_value(into, json_object_iter_value(field), depth);
        field = json_object_iter_next(object, field);
        if (field)
            cc_buf_putc(into, ',');
    }
    cc_buf_putc(into, '}');
}

static void write_array(struct cc_buf *into, const json_t *array, unsigned depth) {
    cc_buf_putc(into, '[');
    for (size_t i = 0; i < json_array_size(array); i++) {
        if (i > 0)
            cc_buf_putc(into, ',');
        write_value(into, json_array_get(array, i), depth);
    }
    cc_buf_putc(into, ']');
}

/* jansson gets what is nested too deeply, because it detects a value that contains itself. */
static void write_value(struct cc_buf *into, const json_t *value, unsigned depth) {
    if (json_is_string(value))
        write_string(into, json_string_value(value), json_string_length(value));
    else if (json_is_object(value) && depth < CC_JSON_DEPTH_MAX)
        write_object(into, (json_t *)value, depth + 1);
    else if (json_is_array(value) && depth < CC_JSON_DEPTH_MAX)
        write_array(into, value, depth + 1);
    else
        write_with_jansson(into, value);
}

void cc_json_write_compact(struct cc_buf *into, const json_t *value) {
    write_value(into, value, 0);
}
