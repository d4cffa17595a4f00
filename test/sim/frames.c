/* Objects of the API server that were parsed before.
 *
 * Each version of an object goes out many times, byte for byte the same: in a frame of every watch, and in the answer
 * to whoever wrote or read it; and the next version has most of its members unchanged. Parsing was the larger half of
 * the processor time of a run. So the linker puts this in front of the parser (Makefile): the text of an object or of a
 * member that was seen lately gives the tree it gave then. Such trees are read, never changed. Each text goes through
 * the parser once, and everything else of the way from bytes to structs is done for each reader. Bodies of requests are
 * not remembered, since the server makes its objects of them. With a sanitizer nothing is remembered, and every reader
 * has a tree of its own. */
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "sim.h"

#define TEXTS_KEPT 4096 /* a power of two; more than are on their way at once */
#define SPLIT_BYTES 128 /* smaller objects are parsed faster than split */
#define FRAME_BEGIN "{\"type\":\""
#define FRAME_OBJECT "\",\"object\":"
#define FRAME_HEAD_MAX 64

struct known {
    uint64_t hash;
    size_t count;
    char *bytes;
    json_t *tree;
};
struct sim_frames {
    struct known kept[TEXTS_KEPT];
};

int __real_cc_json_parse(const char *bytes, size_t count, size_t limit, json_t **ret, struct cc_err *err);
int __wrap_cc_json_parse(const char *bytes, size_t count, size_t limit, json_t **ret, struct cc_err *err);

/* Of the world that runs: the parser's callers do not know it. One world at a time. */
static struct sim_frames *current;

/* Versions of an object differ in their resourceVersion, so a fast hash is good enough; equality is what counts. */
static uint64_t hash(const char *bytes, size_t count) {
    uint64_t value = count * UINT64_C(0x9e3779b97f4a7c15), word;

    for (; count >= sizeof word; bytes += sizeof word, count -= sizeof word) {
        memcpy(&word, bytes, sizeof word);
        value = (value ^ word) * UINT64_C(0xff51afd7ed558ccd);
        value ^= value >> 32;
    }
    for (; count > 0; bytes++, count--)
        value = (value ^ (unsigned char)*bytes) * UINT64_C(0x100000001b3);
    return value ^ value >> 29;
}

static void drop(struct known *known) {
    json_decref(known->tree);
    free(known->bytes);
    *known = (struct known){0};
}

static int parse_known(const char *bytes, size_t count, size_t limit, json_t **ret, struct cc_err *err);

/* The comma behind the value that begins here, or `end`. Whether it is a value at all is for the parser to say. */
static const char *end_of_value(const char *at, const char *end) {
    for (int depth = 0; at < end && (depth > 0 || *at != ','); at++) {
        depth += (*at == '{' || *at == '[') - (*at == '}' || *at == ']');
        for (bool is_in_text = *at == '"'; is_in_text; is_in_text = at[-1] == '\\') {
            at = memchr(at + 1, '"', (size_t)(end - at - 1));
            if (!at)
                return end;
        }
    }
    return at;
}

/* Puts an object together from its members, as the server writes them: no blanks, no escapes in their names. False: the
 * parser shall look at the whole. */
static bool parse_members(const char *bytes, size_t count, json_t **ret) {
    json_t *object cc_cleanup(cc_json_decref_p) = json_object();
    const char *at = bytes, *end = bytes + count - 1;

    if (*at != '{' || *end != '}')
        return false;
    while (at < end) {
        const char *name = at + 2, *quote = at[1] == '"' ? memchr(name, '"', (size_t)(end - name)) : NULL;
        json_t *member;

        if (!quote || quote[1] != ':' || memchr(name, '\\', (size_t)(quote - name)))
            return false;
        at = end_of_value(quote + 2, end);
        if (parse_known(quote + 2, (size_t)(at - quote - 2), count, &member, NULL) != 0 ||
            json_object_setn_new_nocheck(object, name, (size_t)(quote - name), member) != 0)
            return false;
    }
    *ret = cc_take(object);
    return true;
}

static int parse_known(const char *bytes, size_t count, size_t limit, json_t **ret, struct cc_err *err) {
    uint64_t value = hash(bytes, count);
    struct known *known = &current->kept[value % TEXTS_KEPT];

    if (known->tree && known->hash == value && known->count == count && memcmp(known->bytes, bytes, count) == 0) {
        *ret = json_incref(known->tree);
        return 0;
    }
    if (count < SPLIT_BYTES || !parse_members(bytes, count, ret)) {
        int rc = __real_cc_json_parse(bytes, count, limit, ret, err);
        if (rc != 0)
            return rc;
    }
    drop(known);
    *known = (struct known){value, count, cc_xmalloc(count), json_incref(*ret)};
    memcpy(known->bytes, bytes, count);
    return 0;
}

/* {"type":"MODIFIED","object":{...}}. What is around the object is parsed without it, and there are few of those.
 * False: it is no such frame, or malformed. */
static bool parse_frame(const char *bytes, size_t count, size_t limit, json_t **ret) {
    static const char tail[] = "null}";
    char frame[FRAME_HEAD_MAX + sizeof tail];
    json_t *around cc_cleanup(cc_json_decref_p) = NULL;
    json_t *object = NULL;
    const char *found =
        memmem(bytes, count < FRAME_HEAD_MAX ? count : FRAME_HEAD_MAX, FRAME_OBJECT, sizeof FRAME_OBJECT - 1);

    if (!found || bytes[count - 1] != '}')
        return false;
    size_t head = (size_t)(found - bytes) + sizeof FRAME_OBJECT - 1;
    memcpy(frame, bytes, head);
    memcpy(frame + head, tail, sizeof tail);
    if (parse_known(frame, head + sizeof tail - 1, limit, &around, NULL) != 0 ||
        parse_known(bytes + head, count - head - 1, limit, &object, NULL) != 0)
        return false;
    *ret = json_copy(around);
    cc_json_set_new(*ret, "object", object);
    return true;
}

static bool is_frame(const char *bytes, size_t count) {
    return count > sizeof FRAME_BEGIN && memcmp(bytes, FRAME_BEGIN, sizeof FRAME_BEGIN - 1) == 0;
}

/* The server ends its answers with a line feed; the bodies of requests have none. */
static bool is_answer(const char *bytes, size_t count) {
    return count > 2 && bytes[0] == '{' && bytes[count - 2] == '}' && bytes[count - 1] == '\n';
}

/* Of a list. Daemons send no object back that counts generations: they patch those. */
static bool is_item(const char *bytes, size_t count) {
    static const char made[] = "Z\",\"generation\":";
    return memmem(bytes, count, made, sizeof made - 1) && memmem(bytes, count, "\"uid\"", strlen("\"uid\""));
}

int __wrap_cc_json_parse(const char *bytes, size_t count, size_t limit, json_t **ret, struct cc_err *err) {
    if (current && count <= limit) {
        if (is_frame(bytes, count) && parse_frame(bytes, count, limit, ret))
            return 0;
        if (is_answer(bytes, count))
            return parse_known(bytes, count - 1, limit, ret, err);
        if (is_item(bytes, count))
            return parse_known(bytes, count, limit, ret, err);
    }
    return __real_cc_json_parse(bytes, count, limit, ret, err);
}

void sim_frames_begin(void) {
#ifndef CC_ASAN
    current = CC_NEW(struct sim_frames);
#endif
}

void sim_frames_end(void) {
    for (size_t i = 0; current && i < TEXTS_KEPT; i++)
        drop(&current->kept[i]);
    free(current);
    current = NULL;
}
