#include "kube/reader.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/json_arena.h"
#include "support/runner.h"

static const struct cc_kube_unread item[] = {{"b", NULL}, {NULL, NULL}};
static const struct cc_kube_unread unread[] = {{"gone", NULL}, {"items", item}, {NULL, NULL}};

/* tree NULL = left to jansson; "=" = the text itself. */
static const struct {
    const char *text, *tree;
} cases[] = {
    {"{}", "="},
    {"[[],{},null,true,false,0,-1,999999999999999999]\n", "="},
    {"{\"a\":\"a text that is longer than one word\",\"\":\"\"}", "="},
    {"[\"{\\\"a\\\":1}\",\"\\\\\",\"\\\\\\\"\",\"\\u003c\\n\",\"\\u0000\",\"gr\xc3\xbcn and more than a word\"]", "="},
    {"{\"a\":1,\"a\":2}", "{\"a\":2}"},
    {"{\"a\":1,\"managedFields\":[{\"f\":\"]\\\"}\"}],\"b\":2}", "{\"a\":1,\"b\":2}"},
    {"{\"managedFields\":\"a label\"}", "="},
    {"{\"gone\":{\"a\":[\"}\"]},\"gone2\":1,\"gon\":2,\"items\":[{\"a\":1,\"b\":2},3],\"b\":{\"gone\":4}}",
     "{\"gone2\":1,\"gon\":2,\"items\":[{\"a\":1},3],\"b\":{\"gone\":4}}"},
    {"", NULL},
    {"{\"a\": 1}", NULL},
    {"[1.5]", NULL},
    {"[01]", NULL},
    {"[-]", NULL},
    {"[1000000000000000000]", NULL},
    {"[1,]", NULL},
    {"[tru]", NULL},
    {"{}x", NULL},
    {"{\"a\\n\":1}", NULL},
    {"[\"\xff\"]", NULL},
    {"[\"a\nb\"]", NULL},
    {"[\"\\", NULL},
    {"{\"gone\":[1", NULL},
};

/* From a buffer of the exact size, so that the sanitizers see a byte too far. */
static json_t *read_text(const char *text) {
    size_t count = strlen(text);
    char *exact cc_cleanup(cc_free_p) = cc_xmalloc(count);

    for (size_t i = 0; i < count; i++)
        exact[i] = text[i];
    return cc_kube_read(exact, count, unread);
}

START_TEST(reader__agrees_with_jansson) {
    const char *tree = cases[_i].tree && strcmp(cases[_i].tree, "=") == 0 ? cases[_i].text : cases[_i].tree;
    json_t *found cc_cleanup(cc_json_decref_p) = read_text(cases[_i].text);
    json_t *expected cc_cleanup(cc_json_decref_p) = tree ? json_loads(tree, JSON_ALLOW_NUL, NULL) : NULL;

    ck_assert(tree ? json_equal(found, expected) : !found);
}
END_TEST

START_TEST(reader__bounds_the_depth) {
    for (size_t depth = CC_JSON_DEPTH_MAX; depth <= CC_JSON_DEPTH_MAX + 1; depth++) {
        char text[2 * CC_JSON_DEPTH_MAX + 3] = {0};

        memset(text, '[', depth);
        memset(text + depth, ']', depth);
        json_t *found cc_cleanup(cc_json_decref_p) = read_text(text);
        ck_assert((found != NULL) == (depth == CC_JSON_DEPTH_MAX));
    }
}
END_TEST

/* More documents than the arena holds, released in another order, while a few stay throughout. */
START_TEST(reader__values_outlive_later_documents_in_the_arena) {
    enum { DOCUMENTS = CC_JSON_ARENA_BLOCKS * 4, KEPT_EVERY = 7, ROUNDS = 4 };
    json_t *documents[DOCUMENTS] = {0};
    char *texts[DOCUMENTS] = {0};

    cc_json_arena_set_up();
    for (int step = 0; step < DOCUMENTS * ROUNDS; step++) {
        int at = step * 5 % DOCUMENTS;

        if (documents[at] && at % KEPT_EVERY == 0)
            continue;
        json_decref(documents[at]);
        free(texts[at]);
        texts[at] = cc_xasprintf("{\"step\":%d,\"list\":[\"%0*d\",{\"a\":[]}]}", step, step * 13 % 3000, step);
        documents[at] = read_text(texts[at]);
    }
    for (int at = 0; at < DOCUMENTS; at++) {
        char *dumped cc_cleanup(cc_free_p) = cc_json_dump(documents[at]);

        ck_assert_str_eq(dumped, texts[at]);
        json_decref(documents[at]);
        free(texts[at]);
    }
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("reader");

    tcase_add_loop_test(tcase, reader__agrees_with_jansson, 0, CC_ARRAY_LENGTH(cases));
    tcase_add_test(tcase, reader__bounds_the_depth);
    tcase_add_test(tcase, reader__values_outlive_later_documents_in_the_arena);
    return cc_test_main("kube/reader", tcase);
}
