/* The list of domain names that a guest may reach. */
#include "meta/egress.h"
#include "support/runner.h"

#include <check.h>

static const struct {
    const char *name;
    bool is_allowed;
} names[] = {
    {"api.example.com", true},
    {"a.example.org", true},
    {"_x._tcp.example.org", true},
    {"x.api.example.com", false},
    {"example.org", false},
    {"badexample.org", false},
    {"bad\\.example.org", false},
    {".example.org", false},
    {"*.example.org", false},
    {"a.example.org.test", false},
    {"", false},
};

START_TEST(egress__matches_whole_labels) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *text =
        "{\"domains\":[{\"name\":\"api.example.com\"},{\"name\":\"*.example.org\",\"ports\":[80,65535]}]}";
    struct cc_egress list;

    ck_assert_int_eq(cc_egress_parse(text, &arena, &list, NULL), 0);
    ck_assert_int_eq(cc_egress_allows(&list, names[_i].name), names[_i].is_allowed);
    ck_assert_int_eq(list.domains[0].ports[0], 443);
    ck_assert_int_eq(list.domains[1].ports[1], 65535);
}
END_TEST

#define CREDENTIAL "\"credential\":{\"secretName\":\"key\"}"

static const char *const bad_entries[] = {
    "7",
    "{}",
    "{\"name\":\"*\"}",
    "{\"name\":\"a.*.b\"}",
    "{\"name\":\"A.b\"}",
    "{\"name\":\"a.\"}",
    "{\"name\":\"a\",\"ports\":[]}",
    "{\"name\":\"a\",\"ports\":[0]}",
    "{\"name\":\"a\",\"ports\":[65979]}",
    "{\"name\":\"a\",\"ports\":[\"443\"]}",
    "{\"name\":\"a\",\"path\":\"/\"}",
    "{\"name\":\"a\",\"ports\":[1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17]}",
    ("{\"name\":\"*.a\"," CREDENTIAL "}"),
    ("{\"name\":\"a\",\"ports\":[80]," CREDENTIAL "}"),
    "{\"name\":\"a\",\"credential\":null}",
    "{\"name\":\"a\",\"credential\":{\"secretName\":\"../key\"}}",
    "{\"name\":\"a\",\"credential\":{\"secretName\":\"key\",\"path\":\"/\"}}",
};

START_TEST(egress__an_invalid_entry_is_left_out) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *text = cc_arena_printf(&arena, "{\"domains\":[%s,{\"name\":\"good\"}]}", bad_entries[_i]);
    struct cc_egress list;

    ck_assert_int_eq(cc_egress_parse(text, &arena, &list, NULL), CC_INVALID);
    ck_assert_uint_eq(list.count, 1);
    ck_assert_str_eq(list.domains[0].name, "good");
    ck_assert(!cc_egress_has_credentials(text));
}
END_TEST

static const struct {
    const char *text;
    int code;
} empty_lists[] = {
    {"{}", 0},          {"{\"domains\":[]}", 0},         {"", CC_INVALID},
    {"[]", CC_INVALID}, {"{\"domains\":7}", CC_INVALID}, {"{\"domains\":[{\"name\":\"a\"}],\"except\":[]}", CC_INVALID},
};

START_TEST(egress__an_empty_or_unreadable_list_allows_nothing) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_egress list;

    ck_assert_int_eq(cc_egress_parse(empty_lists[_i].text, &arena, &list, NULL), empty_lists[_i].code);
    ck_assert_uint_eq(list.count, 0);
}
END_TEST

START_TEST(egress__the_list_is_bounded) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *entries = "{\"name\":\"a\"}";
    struct cc_egress list;

    for (size_t count = 1; count <= CC_EGRESS_DOMAINS_MAX + 1; count++) {
        int rc = cc_egress_parse(cc_arena_printf(&arena, "{\"domains\":[%s]}", entries), &arena, &list, NULL);
        ck_assert_int_eq(rc, count <= CC_EGRESS_DOMAINS_MAX ? 0 : CC_LIMIT);
        ck_assert_uint_eq(list.count, rc == 0 ? count : 0);
        entries = cc_arena_printf(&arena, "%s,{\"name\":\"a\"}", entries);
    }
}
END_TEST

/* _i: all entries have one name. */
START_TEST(egress__credentials_are_bounded_and_for_exact_names) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *text = "{\"domains\":[{\"name\":\"*.n0\"}";
    struct cc_egress list;

    for (int i = 0; i <= CC_EGRESS_CREDENTIALS_MAX; i++)
        text = cc_arena_printf(&arena, "%s,{\"name\":\"n%d\",\"ports\":[80,443]," CREDENTIAL "}", text, _i ? 0 : i);
    text = cc_arena_printf(&arena, "%s]}", text);
    ck_assert_int_eq(cc_egress_parse(text, &arena, &list, NULL), CC_INVALID);
    ck_assert_uint_eq(list.count, _i ? 2 : 1 + CC_EGRESS_CREDENTIALS_MAX);
    ck_assert_pstr_eq(cc_egress_secret_of(&list, "n0"), "key");
    ck_assert_ptr_null(cc_egress_secret_of(&list, "sub.n0"));
    ck_assert(cc_egress_has_credentials(text) && !cc_egress_has_credentials(NULL));
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_add_loop_test(tcase, egress__matches_whole_labels, 0, CC_ARRAY_LENGTH(names));
    tcase_add_loop_test(tcase, egress__an_invalid_entry_is_left_out, 0, CC_ARRAY_LENGTH(bad_entries));
    tcase_add_loop_test(tcase, egress__an_empty_or_unreadable_list_allows_nothing, 0, CC_ARRAY_LENGTH(empty_lists));
    tcase_add_test(tcase, egress__the_list_is_bounded);
    tcase_add_loop_test(tcase, egress__credentials_are_bounded_and_for_exact_names, 0, 2);
    return cc_test_main("egress", tcase);
}
