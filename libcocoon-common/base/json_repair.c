#include "base/json_repair.h"

#include <ctype.h>
#include <math.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

#define REPLACEMENT "\xef\xbf\xbd"
#define ESCAPE_BYTES ((size_t)6) /* backslash, 'u' and four digits */

static_assert(CC_JSON_DEPTH_MAX <= 64, "one bit of `arrays` for each level");

struct nesting {
    size_t depth;
    uint64_t arrays; /* bit n: level n + 1 is an array */
};

struct repair {
    const char *at, *end;
    struct cc_buf *into;
    struct nesting open;
    size_t comma; /* offset of the last comma in the output, 0 = none */
    struct nesting open_at_comma;
};

/* --- strings ------------------------------------------------------------------------------------------------------ */

/* Behind the string that opens at `at`; `end` when it is not closed. */
static const char *string_end(const char *at, const char *end) {
    for (at++; at < end; at++) {
        if (*at == '"')
            return at + 1;
        if (*at == '\\' && at + 1 < end)
            at++;
    }
    return end;
}

static bool is_followed_by_colon(const char *at, const char *end) {
    while (at < end && (*at == ' ' || *at == '\t' || *at == '\n' || *at == '\r'))
        at++;
    return at < end && *at == ':';
}

/* The UTF-16 code unit of the escape at `at`; -1 when there is no such escape. */
static long escaped_unit(const char *at, const char *end) {
    char digits[5] = "";

    if ((size_t)(end - at) < ESCAPE_BYTES || at[0] != '\\' || at[1] != 'u')
        return -1;
    memcpy(digits, at + 2, 4);
    return strspn(digits, "0123456789abcdefABCDEF") == 4 ? strtol(digits, NULL, 16) : -1;
}

/* Length of the escape at `at`. */
static size_t measure_escape(const char *at, const char *end, bool is_key, bool *ret_is_refused) {
    long unit = escaped_unit(at, end);

    if (unit < 0)
        return at + 1 < end ? 2 : 1;
    long next = escaped_unit(at + ESCAPE_BYTES, end);
    if (unit >= 0xd800 && unit <= 0xdbff && next >= 0xdc00 && next <= 0xdfff)
        return 2 * ESCAPE_BYTES;
    *ret_is_refused = (unit >= 0xd800 && unit <= 0xdfff) || (unit == 0 && is_key);
    return ESCAPE_BYTES;
}

/* Length of the UTF-8 character at `at`, or 1 for a byte that begins none. */
static size_t measure_character(const char *at, const char *end, bool *ret_is_refused) {
    if ((unsigned char)*at < 0x80)
        return 1;
    for (size_t bytes = 2; bytes <= 4 && bytes <= (size_t)(end - at); bytes++)
        if (cc_utf8_is_valid(at, bytes))
            return bytes;
    *ret_is_refused = true;
    return 1;
}

static void copy_string(struct repair *repair) {
    const char *end = string_end(repair->at, repair->end), *copied = repair->at;
    bool is_key = is_followed_by_colon(end, repair->end);

    for (const char *at = repair->at; at < end;) {
        bool is_refused = false;
        size_t bytes =
            *at == '\\' ? measure_escape(at, end, is_key, &is_refused) : measure_character(at, end, &is_refused);

        if (is_refused) {
            cc_buf_append(repair->into, copied, (size_t)(at - copied));
            cc_buf_puts(repair->into, REPLACEMENT);
            copied = at + bytes;
        }
        at += bytes;
    }
    cc_buf_append(repair->into, copied, (size_t)(end - copied));
    repair->at = end;
}

/* --- numbers and structure ---------------------------------------------------------------------------------------- */

static void copy_number(struct repair *repair) {
    size_t bytes = 0;

    while (repair->at + bytes < repair->end && repair->at[bytes] && strchr("-+.0123456789eE", repair->at[bytes]))
        bytes++;
    char *text cc_cleanup(cc_free_p) = cc_xcalloc(1, bytes + 1);
    char *rest;
    memcpy(text, repair->at, bytes);
    double value = strtod(text, &rest);

    if (isinf(value) && *rest == '\0')
        cc_buf_puts(repair->into, value < 0 ? "-1e308" : "1e308");
    else
        cc_buf_puts(repair->into, text);
    repair->at += bytes;
}

static void replace_too_deep(struct repair *repair) {
    size_t depth = 0;

    do {
        char byte = *repair->at;

        depth += byte == '{' || byte == '[';
        depth -= byte == '}' || byte == ']';
        repair->at = byte == '"' ? string_end(repair->at, repair->end) : repair->at + 1;
    } while (depth > 0 && repair->at < repair->end);
    cc_buf_puts(repair->into, "null");
}

static void copy_byte(struct repair *repair) {
    struct nesting *open = &repair->open;
    char byte = *repair->at++;

    if (byte == '{' || byte == '[') {
        uint64_t level = UINT64_C(1) << open->depth++;
        open->arrays = byte == '[' ? open->arrays | level : open->arrays & ~level;
    } else if ((byte == '}' || byte == ']') && open->depth > 0) {
        open->depth--;
    } else if (byte == ',') {
        repair->comma = repair->into->len;
        repair->open_at_comma = *open;
    }
    cc_buf_putc(repair->into, byte);
}

static struct repair copy_all(const char *bytes, size_t count, struct cc_buf *ret) {
    struct repair repair = {.at = bytes, .end = bytes + count, .into = ret};

    /* No replacement is more than three times as long as what it replaces, so no append fails. */
    cc_buf_init(ret, 3 * count + CC_JSON_DEPTH_MAX);
    while (repair.at < repair.end) {
        char byte = *repair.at;

        if (byte == '"')
            copy_string(&repair);
        else if (byte == '-' || isdigit((unsigned char)byte))
            copy_number(&repair);
        else if ((byte == '{' || byte == '[') && repair.open.depth == CC_JSON_DEPTH_MAX)
            replace_too_deep(&repair);
        else
            copy_byte(&repair);
    }
    return repair;
}

void cc_json_repair(const char *bytes, size_t count, struct cc_buf *ret) {
    copy_all(bytes, count, ret);
}

void cc_json_repair_prefix(const char *bytes, size_t count, struct cc_buf *ret) {
    struct repair repair = copy_all(bytes, count, ret);

    ret->len = repair.comma;
    ret->data[ret->len] = '\0';
    for (size_t level = repair.open_at_comma.depth; level > 0; level--)
        cc_buf_putc(ret, (repair.open_at_comma.arrays >> (level - 1)) & 1 ? ']' : '}');
}
