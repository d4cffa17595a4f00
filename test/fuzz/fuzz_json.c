/* Whatever is accepted can be written and read back, and is not deeper than promised. */
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/json_repair.h"
#include "base/text.h"
#include "fuzz/fuzz.h"

#define LIMIT ((size_t)1024 * 1024)

static size_t depth_of(const json_t *value) {
    size_t deepest = 0, i;
    const char *key;
    json_t *member;
    json_object_foreach ((json_t *)(uintptr_t)value, key, member) {
        size_t depth = depth_of(member);
        deepest = depth > deepest ? depth : deepest;
    }
    json_array_foreach (value, i, member) {
        size_t depth = depth_of(member);
        deepest = depth > deepest ? depth : deepest;
    }
    return deepest + (json_is_object(value) || json_is_array(value));
}

static void check_dump(const json_t *value, char *(*dump)(const json_t *value)) {
    char *text cc_cleanup(cc_free_p) = dump(value);
    fuzz_require(cc_utf8_is_valid(text, strlen(text)));
    json_t *again cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err err;
    fuzz_require(cc_json_parse(text, strlen(text), SIZE_MAX, &again, &err) == 0);
    fuzz_require(json_equal(value, again));
    char *second cc_cleanup(cc_free_p) = dump(again);
    fuzz_require(strcmp(text, second) == 0);
}

/* Integers beyond 64 bits are all that we accept and jansson does not. */
static void check_against_jansson(const char *bytes, size_t size, const json_t *value) {
    json_error_t why;
    json_t *expected cc_cleanup(cc_json_decref_p) = json_loadb(bytes, size, JSON_DECODE_ANY | JSON_ALLOW_NUL, &why);
    fuzz_require(expected || json_error_code(&why) == json_error_numeric_overflow);
    char *ours cc_cleanup(cc_free_p) = cc_json_dump(value);
    char *theirs cc_cleanup(cc_free_p) = json_dumps(expected ? expected : value, JSON_COMPACT | JSON_ENCODE_ANY);
    fuzz_require(strcmp(ours, theirs) == 0);
}

/* A repair leaves an acceptable document alone, and any beginning of one can be closed. */
static void check_repair(const char *bytes, size_t size, bool is_accepted) {
    struct cc_buf whole cc_cleanup(cc_buf_done), prefix cc_cleanup(cc_buf_done);
    json_t *value cc_cleanup(cc_json_decref_p) = NULL, *closed cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err err = {0};

    cc_json_repair(bytes, size, &whole);
    cc_json_repair_prefix(bytes, size / 2, &prefix);
    fuzz_require(!whole.overflown && !prefix.overflown);
    if (is_accepted) {
        fuzz_require(whole.len == size && memcmp(whole.data, bytes, size) == 0);
        fuzz_require(prefix.len == 0 || cc_json_parse(prefix.data, prefix.len, SIZE_MAX, &closed, &err) == 0);
    } else if (cc_json_parse(whole.data, whole.len, SIZE_MAX, &value, &err) == 0) {
        fuzz_require(depth_of(value) <= CC_JSON_DEPTH_MAX && cc_utf8_is_valid(whole.data, whole.len));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    json_t *value cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err err = {0};
    int rc = cc_json_parse((const char *)data, size, LIMIT, &value, &err);
    fuzz_require_error(rc, &err);
    fuzz_require((rc == CC_LIMIT) == (size > LIMIT));
    check_repair((const char *)data, size, rc == 0);
    if (rc != 0) {
        fuzz_require(!value && (rc == CC_LIMIT || rc == CC_PROTOCOL));
        return 0;
    }
    fuzz_require(depth_of(value) <= CC_JSON_DEPTH_MAX);
    check_against_jansson((const char *)data, size, value);
    check_dump(value, cc_json_dump);
    check_dump(value, cc_json_dump_sorted);

    struct cc_arena arena = {0};
    struct cc_strmap map;
    cc_json_strmap(value, &arena, &map);
    fuzz_require(map.count <= json_object_size(value));
    for (size_t i = 0; i < map.count; i++) {
        fuzz_require(i == 0 || strcmp(map.items[i - 1].key, map.items[i].key) < 0);
        fuzz_require(fuzz_same_text(cc_json_text(value, map.items[i].key), map.items[i].value));
    }
    cc_arena_done(&arena);
    return 0;
}
