#include "kube/scan.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/json.h"
#include "kube/parse.h"

enum state {
    STREAM_VALUE,   /* between values of a stream */
    STREAM_INSIDE,  /* in one */
    LIST_START,     /* before '{' */
    LIST_FIRST_KEY, /* after '{': key or '}' */
    LIST_KEY,       /* after ',': key */
    LIST_KEY_TEXT,
    LIST_COLON,
    LIST_VALUE,
    LIST_VALUE_INSIDE,
    LIST_COMMA,      /* after a member: ',' or '}' */
    LIST_FIRST_ITEM, /* after '[': item or ']' */
    LIST_ITEM,       /* after ',': item */
    LIST_ITEM_INSIDE,
    LIST_ITEM_COMMA, /* after an item: ',' or ']' */
    LIST_DONE,
};

void cc_scan_init(struct cc_scan *scan, enum cc_scan_mode mode, size_t item_bytes_max) {
    *scan = (struct cc_scan){.mode = mode, .state = mode == CC_SCAN_LIST ? LIST_START : STREAM_VALUE};
    cc_buf_init(&scan->value, item_bytes_max);
    scan->head = json_object();
}

void cc_scan_done(struct cc_scan *scan) {
    cc_buf_done(&scan->value);
    json_decref(scan->head);
    free(scan->key);
    *scan = (struct cc_scan){0};
}

void cc_scan_feed(struct cc_scan *scan, const void *bytes, size_t count) {
    cc_assert(scan->next == scan->end);
    scan->next = bytes;
    scan->end = scan->next + count;
}

static bool is_blank(char byte) {
    return byte == ' ' || byte == '\n' || byte == '\r' || byte == '\t';
}

static int malformed(struct cc_err *err, const char *expected, char byte) {
    return cc_err_set(err, CC_PROTOCOL, "malformed JSON: expected %s, got byte 0x%02x", expected,
                      (unsigned)(unsigned char)byte);
}

/* --- one value ---------------------------------------------------------------------------------------------------- */

/* Only the extent is found here; what is between the outer brackets is checked by the parser. */
static int value_begin(struct cc_scan *scan, struct cc_err *err) {
    char byte = *scan->next;

    if (byte == ',' || byte == ':' || byte == ']' || byte == '}')
        return malformed(err, "a value", byte);
    cc_buf_clear(&scan->value);
    scan->depth = 0;
    scan->in_string = scan->escaped = scan->oversized = false;
    scan->scalar = byte != '{' && byte != '[' && byte != '"';
    return 0;
}

/* Behind the quote that ends the text, or at `end`. Most bytes are in texts, and few texts have an escape: so the
 * quotes are looked for, and one counts unless an odd number of backslashes stands before it. */
static const char *skip_text(struct cc_scan *scan, const char *at, const char *end) {
    while (at < end && scan->in_string) {
        at += scan->escaped;
        const char *quote = memchr(at, '"', (size_t)(end - at));
        const char *stop = quote ? quote : end, *backslashes = stop;

        while (backslashes > at && backslashes[-1] == '\\')
            backslashes--;
        scan->escaped = (stop - backslashes) % 2 == 1;
        scan->in_string = !quote || scan->escaped;
        at = scan->in_string ? stop : stop + 1;
    }
    return at;
}

/* A number or a word ends before the next byte of the structure. True: it has ended. */
static bool skip_scalar(struct cc_scan *scan) {
    for (; scan->next < scan->end; scan->next++)
        if (is_blank(*scan->next) || *scan->next == ',' || *scan->next == ']' || *scan->next == '}')
            return true;
    return false;
}

/* A text, an object or an array. True: it has ended. */
static bool skip_enclosed(struct cc_scan *scan) {
    const char *at = scan->next, *end = scan->end;
    bool has_ended = false;

    while (at < end && !has_ended) {
        if (!scan->in_string) {
            char byte = *at++;

            scan->in_string = byte == '"';
            scan->depth += byte == '{' || byte == '[';
            scan->depth -= byte == '}' || byte == ']';
        }
        at = skip_text(scan, at, end);
        has_ended = scan->depth == 0 && !scan->in_string;
    }
    scan->next = at;
    return has_ended;
}

static bool is_in_object_item(const struct cc_scan *scan) {
    return (scan->state == STREAM_INSIDE || scan->state == LIST_ITEM_INSIDE) && scan->value.data[0] == '{';
}

/* Copies up to the end of the value; of an oversized item only its beginning. *ret_complete: it has ended. */
static int value_read(struct cc_scan *scan, bool *ret_complete, struct cc_err *err) {
    const char *start = scan->next;

    *ret_complete = scan->scalar ? skip_scalar(scan) : skip_enclosed(scan);
    size_t count = (size_t)(scan->next - start), space = scan->value.limit - scan->value.len;
    scan->oversized = scan->oversized || count > space;
    cc_buf_append(&scan->value, start, count > space ? space : count);
    if (scan->oversized && !is_in_object_item(scan))
        return cc_err_set(err, CC_LIMIT, "a JSON value of more than %zu bytes", scan->value.limit);
    return 0;
}

static int value_parse(struct cc_scan *scan, const struct cc_kube_unread *unread, json_t **ret, struct cc_err *err) {
    int rc = scan->oversized
                 ? cc_kube_parse_oversized(scan->value.data, scan->value.len, scan->mode == CC_SCAN_STREAM, ret, err)
                 : cc_kube_parse_without(scan->value.data, scan->value.len, unread, ret, err);

    /* One large object must not keep its room for the life of a watch. */
    if (scan->value.capacity > 64 * 1024) {
        size_t limit = scan->value.limit;

        cc_buf_done(&scan->value);
        cc_buf_init(&scan->value, limit);
    }
    return rc;
}

/* --- lists -------------------------------------------------------------------------------------------------------- */

static int key_complete(struct cc_scan *scan, struct cc_err *err) {
    json_t *key = NULL;

    if (scan->value.len > CC_SCAN_KEY_BYTES_MAX)
        return cc_err_set(err, CC_LIMIT, "a field name of more than %d bytes", CC_SCAN_KEY_BYTES_MAX);
    int rc = value_parse(scan, NULL, &key, err);
    if (rc)
        return rc;
    free(scan->key);
    scan->key = cc_xstrdup(json_string_value(key));
    /* As the parser of whole objects: "items\u0000" is not items. */
    bool has_nul = strlen(scan->key) != json_string_length(key);
    json_decref(key);
    scan->state = LIST_COLON;
    return has_nul ? cc_err_set(err, CC_PROTOCOL, "a field name with a NUL") : 0;
}

static int member_complete(struct cc_scan *scan, struct cc_err *err) {
    json_t *value = NULL;
    bool is_items = strcmp(scan->key, "items") == 0;

    scan->head_bytes += scan->value.len + strlen(scan->key);
    if (scan->head_bytes > CC_SCAN_HEAD_BYTES_MAX)
        return cc_err_set(err, CC_LIMIT, "list fields other than items take more than %d bytes",
                          CC_SCAN_HEAD_BYTES_MAX);
    int rc = value_parse(scan, NULL, &value, err);
    if (rc)
        return rc;
    scan->state = LIST_COMMA;
    if (!is_items) {
        cc_json_set_new(scan->head, scan->key, value);
        return 0;
    }
    bool empty = json_is_null(value);
    json_decref(value);
    return empty ? 0 : cc_err_set(err, CC_PROTOCOL, "list field \"items\" is not an array");
}

static int value_starts(struct cc_scan *scan, struct cc_err *err) {
    if (strcmp(scan->key, "items") == 0) {
        if (scan->items_seen)
            return cc_err_set(err, CC_PROTOCOL, "list field \"items\" occurs twice");
        scan->items_seen = true;
        if (*scan->next == '[') {
            scan->next++;
            scan->state = LIST_FIRST_ITEM;
            return 0;
        }
    }
    scan->state = LIST_VALUE_INSIDE;
    return value_begin(scan, err);
}

/* Handles the structural byte at scan->next. */
static int list_byte(struct cc_scan *scan, struct cc_err *err) {
    char byte = *scan->next;

    switch ((enum state)scan->state) {
    case LIST_START:
        if (byte != '{')
            return malformed(err, "a list object", byte);
        scan->state = LIST_FIRST_KEY;
        break;
    case LIST_FIRST_KEY:
    case LIST_KEY:
        if (byte == '}' && scan->state == LIST_FIRST_KEY) {
            scan->state = LIST_DONE;
            break;
        }
        if (byte != '"')
            return malformed(err, "a field name", byte);
        scan->state = LIST_KEY_TEXT;
        return value_begin(scan, err);
    case LIST_COLON:
        if (byte != ':')
            return malformed(err, "':'", byte);
        scan->state = LIST_VALUE;
        break;
    case LIST_VALUE:
        return value_starts(scan, err);
    case LIST_COMMA:
        if (byte != ',' && byte != '}')
            return malformed(err, "',' or '}'", byte);
        scan->state = byte == ',' ? LIST_KEY : LIST_DONE;
        break;
    case LIST_FIRST_ITEM:
    case LIST_ITEM:
        if (byte == ']' && scan->state == LIST_FIRST_ITEM) {
            scan->state = LIST_COMMA;
            break;
        }
        scan->state = LIST_ITEM_INSIDE;
        return value_begin(scan, err);
    case LIST_ITEM_COMMA:
        if (byte != ',' && byte != ']')
            return malformed(err, "',' or ']'", byte);
        scan->state = byte == ',' ? LIST_ITEM : LIST_COMMA;
        break;
    case STREAM_VALUE:
        scan->state = STREAM_INSIDE;
        return value_begin(scan, err);
    case LIST_DONE:
        return malformed(err, "the end of the list", byte);
    case LIST_KEY_TEXT:
    case LIST_VALUE_INSIDE:
    case LIST_ITEM_INSIDE:
    case STREAM_INSIDE:
        cc_assert(false);
    }
    scan->next++;
    return 0;
}

static bool is_inside(const struct cc_scan *scan) {
    return scan->state == STREAM_INSIDE || scan->state == LIST_KEY_TEXT || scan->state == LIST_VALUE_INSIDE ||
           scan->state == LIST_ITEM_INSIDE;
}

/* The value has ended: *ret_item is set when it was an item. */
static int value_complete(struct cc_scan *scan, json_t **ret_item, struct cc_err *err) {
    if (scan->state == LIST_KEY_TEXT)
        return key_complete(scan, err);
    if (scan->state == LIST_VALUE_INSIDE)
        return member_complete(scan, err);
    scan->state = scan->state == STREAM_INSIDE ? STREAM_VALUE : LIST_ITEM_COMMA;
    return value_parse(scan, scan->unread, ret_item, err);
}

/* API servers end each frame with a newline, and most frames arrive whole. Such a frame is parsed where it is, without
 * a scan and a copy. NULL: it is not one of those. */
static json_t *take_whole_frame(struct cc_scan *scan) {
    if (scan->state != STREAM_VALUE || scan->next == scan->end || *scan->next != '{')
        return NULL;
    const char *newline = memchr(scan->next, '\n', (size_t)(scan->end - scan->next));

    if (!newline || (size_t)(newline - scan->next) > scan->value.limit)
        return NULL;
    json_t *frame = cc_kube_read(scan->next, (size_t)(newline - scan->next), scan->unread);
    if (frame)
        scan->next = newline + 1;
    return frame;
}

int cc_scan_next(struct cc_scan *scan, enum cc_scan_event *ret, json_t **ret_item, struct cc_err *err) {
    json_t *item = take_whole_frame(scan);

    while (!item && scan->next < scan->end) {
        int rc = 0;

        if (is_inside(scan)) {
            bool complete;

            rc = value_read(scan, &complete, err);
            if (rc == 0 && complete)
                rc = value_complete(scan, &item, err);
        } else if (is_blank(*scan->next)) {
            scan->next++;
        } else {
            rc = list_byte(scan, err);
        }
        if (rc)
            return rc;
    }
    if (item)
        *ret_item = item;
    *ret = item ? CC_SCAN_ITEM : CC_SCAN_NEED;
    return 0;
}

int cc_scan_finish(const struct cc_scan *scan, struct cc_err *err) {
    if (scan->mode == CC_SCAN_STREAM && scan->state != STREAM_VALUE)
        return cc_err_set(err, CC_PROTOCOL, "the stream ends inside of a value");
    if (scan->mode == CC_SCAN_LIST && scan->state != LIST_DONE)
        return cc_err_set(err, CC_PROTOCOL, "the list ends early");
    if (scan->mode == CC_SCAN_LIST && !scan->items_seen)
        return cc_err_set(err, CC_PROTOCOL, "the response is not a list: it has no items");
    return 0;
}

const json_t *cc_scan_head(const struct cc_scan *scan) {
    return scan->head;
}
