/* Reads and writes compact JSON in one pass. jansson handles one character at a time, which takes several times as
 * long; it still gets everything unusual. Callers use base/json.h or kube/reader.h. Nothing yields. */
#ifndef CC_BASE_JSON_COMPACT_H
#define CC_BASE_JSON_COMPACT_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/buf.h"

/* True skips the field's value without checking it. `first` is the first byte of the value. *rules holds the rules of
 * the object, and is replaced with those of the value. */
typedef bool (*cc_json_field_filter)(const void **rules, const char *name, size_t length, char first);
/* A new reference; NULL when the text is malformed, is deeper than CC_JSON_DEPTH_MAX, has unusual blanks (with a
 * filter: any before its end), has a field name that is not plain ASCII, or has a number that is no integer of up to 18
 * digits. `skips` may be NULL. */
json_t *cc_json_read_compact(const char *text, size_t count, cc_json_field_filter skips, const void *rules);

/* Appends the same bytes as jansson's JSON_COMPACT. The caller checks the buffer's limit with cc_buf_check. */
void cc_json_write_compact(struct cc_buf *into, const json_t *value);

static inline bool cc_json_is_plain(char byte) {
    return byte != '"' && byte != '\\' && (signed char)byte >= ' ';
}

/* The first quote, backslash, control character or byte outside of ASCII; `end` if there is none. Subtracting n from a
 * byte sets its top bit when the byte is below n, which tests eight bytes at once. */
static inline const char *cc_json_end_of_plain(const char *at, const char *end) {
    const uint64_t each_byte = UINT64_C(0x0101010101010101);

    for (uint64_t word; end - at >= (ptrdiff_t)sizeof word; at += sizeof word) {
        memcpy(&word, at, sizeof word);
        uint64_t quotes = word ^ (each_byte * '"'), backslashes = word ^ (each_byte * '\\');
        uint64_t found =
            (word | (word - each_byte * ' ') | (quotes - each_byte) | (backslashes - each_byte)) & (each_byte * 0x80);
        if (found && __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__)
            return at + __builtin_ctzll(found) / 8;
        if (found)
            break;
    }
    while (at < end && cc_json_is_plain(*at))
        at++;
    return at;
}

#endif
