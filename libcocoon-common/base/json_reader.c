#include "base/json_compact.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "base/json.h"

#define DIGITS_MAX 18     /* fit into 64 bits */
#define UNQUOTED_MAX 1024 /* a longer string with escapes goes to jansson */

struct reader {
    const char *at, *end;
    unsigned depth;
    cc_json_field_filter skips;
};

static json_t *read_value(struct reader *reader, const void *rules);

static bool take(struct reader *reader, char byte) {
    if (reader->at == reader->end || *reader->at != byte)
        return false;
    reader->at++;
    return true;
}

/* Manifests are indented. skip_value expects compact text, so blanks are accepted only without a filter. */
static void skip_blanks(struct reader *reader) {
    while (!reader->skips && reader->at < reader->end && (*reader->at == ' ' || *reader->at == '\n'))
        reader->at++;
}

static bool take_token(struct reader *reader, char byte) {
    skip_blanks(reader);
    return take(reader, byte);
}

/* --- strings ------------------------------------------------------------------------------------------------------ */

/* The closing quote of the string that `at` is in; NULL if there is none. */
static const char *closing_quote(const char *at, const char *end) {
    while ((at = cc_json_end_of_plain(at, end)) < end) {
        if (*at == '"')
            return at;
        at += *at == '\\' && at + 1 < end ? 2 : 1;
    }
    return NULL;
}

/* Annotations often hold JSON, whose only escapes are those of quotes. NULL: the string has something else. */
static json_t *unquote(const char *at, const char *quote) {
    char bytes[UNQUOTED_MAX];
    size_t count = 0;

    if (quote - at > UNQUOTED_MAX)
        return NULL;
    for (; at < quote; at++) {
        if (*at == '\\' && at[1] == '"')
            at++;
        else if (!cc_json_is_plain(*at))
            return NULL;
        bytes[count++] = *at;
    }
    return json_stringn_nocheck(bytes, count);
}

/* After the opening quote. */
static json_t *read_string(struct reader *reader) {
    const char *begin = reader->at, *stop = cc_json_end_of_plain(begin, reader->end);
    const char *quote = stop < reader->end && *stop == '"' ? stop : closing_quote(stop, reader->end);

    if (!quote)
        return NULL;
    reader->at = quote + 1;
    json_t *string = quote == stop ? json_stringn_nocheck(begin, (size_t)(quote - begin)) : unquote(begin, quote);
    return string ? string : json_loadb(begin - 1, (size_t)(quote - begin) + 2, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
}

/* --- other values ------------------------------------------------------------------------------------------------- */

static json_t *read_integer(struct reader *reader) {
    bool is_negative = take(reader, '-');
    const char *begin = reader->at;
    json_int_t value = 0;

    while (reader->at < reader->end && reader->at - begin < DIGITS_MAX && *reader->at >= '0' && *reader->at <= '9')
        value = value * 10 + (*reader->at++ - '0');
    if (reader->at == begin || (*begin == '0' && reader->at - begin > 1))
        return NULL;
    return json_integer(is_negative ? -value : value);
}

static json_t *read_word(struct reader *reader, const char *word, json_t *value) {
    size_t length = strlen(word);

    if ((size_t)(reader->end - reader->at) < length || memcmp(reader->at, word, length) != 0)
        return NULL;
    reader->at += length;
    return value;
}

/* Up to the comma or brace that follows a field's value. */
static bool skip_value(struct reader *reader) {
    size_t depth = 0;

    for (const char *at = reader->at; at < reader->end; at++) {
        if (*at == '"') {
            at = closing_quote(at + 1, reader->end);
            if (!at)
                return false;
        } else if (*at == '{' || *at == '[') {
            depth++;
        } else if (depth == 0 && (*at == ',' || *at == '}' || *at == ']')) {
            reader->at = at;
            return true;
        } else if (*at == '}' || *at == ']') {
            depth--;
        }
    }
    return false;
}

static bool read_field(struct reader *reader, const void *rules, json_t *object) {
    if (!take_token(reader, '"'))
        return false;
    const char *name = reader->at;
    reader->at = cc_json_end_of_plain(name, reader->end);
    size_t length = (size_t)(reader->at - name);
    if (!take(reader, '"') || !take(reader, ':'))
        return false;
    if (reader->skips && reader->at < reader->end && reader->skips(&rules, name, length, *reader->at))
        return skip_value(reader);
    json_t *value = read_value(reader, rules);
    return value && json_object_setn_new_nocheck(object, name, length, value) == 0;
}

static bool read_item(struct reader *reader, const void *rules, json_t *array) {
    json_t *value = read_value(reader, rules);

    return value && json_array_append_new(array, value) == 0;
}

/* After the opening bracket. */
static json_t *read_container(struct reader *reader, const void *rules, char closing) {
    json_t *container = closing == '}' ? json_object() : json_array();
    bool is_valid = ++reader->depth <= CC_JSON_DEPTH_MAX;

    if (is_valid && !take_token(reader, closing)) {
        do
            is_valid = closing == '}' ? read_field(reader, rules, container) : read_item(reader, rules, container);
        while (is_valid && take(reader, ','));
        is_valid = is_valid && take_token(reader, closing);
    }
    reader->depth--;
    if (is_valid)
        return container;
    json_decref(container);
    return NULL;
}

static json_t *read_value(struct reader *reader, const void *rules) {
    if (take_token(reader, '"'))
        return read_string(reader);
    if (take(reader, '{'))
        return read_container(reader, rules, '}');
    if (take(reader, '['))
        return read_container(reader, rules, ']');
    switch (reader->at < reader->end ? *reader->at : '\0') {
    case 't':
        return read_word(reader, "true", json_true());
    case 'f':
        return read_word(reader, "false", json_false());
    case 'n':
        return read_word(reader, "null", json_null());
    default:
        return read_integer(reader);
    }
}

json_t *cc_json_read_compact(const char *text, size_t count, cc_json_field_filter skips, const void *rules) {
    struct reader reader = {.at = text, .end = text + count, .skips = skips};

    json_t *value = read_value(&reader, rules);

    take(&reader, '\n');
    if (reader.at == reader.end)
        return value;
    json_decref(value);
    return NULL;
}
