/* The Secret of an egress credential. No error may quote its data, which the tests mark with "k3y". */
#include "meta/credential_secret.h"

#include <check.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/credentials.h"
#include "meta/egress.h"
#include "support/runner.h"

struct data {
    const char *domains, *header, *value, *username, *password;
};

static json_t *encoded(const char *text) {
    char *base64 cc_cleanup(cc_free_p) = text ? cc_base64_encode(text, strlen(text)) : NULL;

    return base64 ? json_string(base64) : NULL;
}

static json_t *secret_of(struct data data) {
    return json_pack("{s:s, s:{s:o*, s:o*, s:o*, s:o*, s:o*}}", "type", CC_SECRET_TYPE_CREDENTIAL, "data", "domains",
                     encoded(data.domains), "header", encoded(data.header), "value", encoded(data.value), "username",
                     encoded(data.username), "password", encoded(data.password));
}

/* "LAST-DOMAIN HEADER: VALUE", or the error. */
static const char *parse(json_t *take_secret, struct cc_arena *arena) {
    struct cc_credential parsed;
    struct cc_err err = {0};
    int rc = cc_credential_parse(take_secret, arena, &parsed, &err);

    json_decref(take_secret);
    if (rc == 0)
        return cc_arena_printf(arena, "%s %s: %s", parsed.domains.items[parsed.domains.count - 1], parsed.header,
                               parsed.value);
    ck_assert_int_eq(rc, CC_INVALID);
    ck_assert(!cc_text_contains(err.msg, "k3y"));
    return cc_arena_strdup(arena, err.msg);
}

static const struct {
    struct data data;
    const char *text;
} VALID[] =
    {
        {{"a.example", .value = "Bearer k3y"}, "a.example authorization: Bearer k3y"},
        {{"a, b\r\n\tC.Example,\n", "X-Api-Key\n", .value = "\xef\xbb\xbfk3y\r\n"}, "c.example x-api-key: k3y"},
        {{"a", "", .username = "u\n", .password = "p:\n"}, "a authorization: Basic dTpwOg=="},
        {{"a", .username = "u", .password = ""}, "a authorization: Basic dTo="},
},
  INVALID[] = {
      {{.value = "k3y"}, "domains is missing"},
      {{" ,", .value = "k3y"}, "domains is missing"},
      {{"a,*.k3y", .value = "k3y"}, "item 2"},
      {{"https://k3y", .value = "k3y"}, "item 1"},
      {{"/k3y", .value = "k3y"}, "not a domain name"},
      {{"a/b,a/c?k3y", .value = "k3y"}, "item 2 of its key domains has a query"},
      {{"a/k3y*", .value = "k3y"}, "last segment"},
      {{"a/*/k3y", .value = "k3y"}, "last segment"},
      {{"a/k3y;b", .value = "k3y"}, "has a character"},
      {{"a/k3y|/", .value = "k3y"}, "has a character"},
      {{"a/k3y%2Fb", .value = "k3y"}, "percent-encodes"},
      {{"a/k3y%2", .value = "k3y"}, "percent-encodes"},
      {{"a/k3y/../*", .value = "k3y"}, "dots"},
      {{"a//k3y", .value = "k3y"}, "empty segment"},
      {{"a/k3y A", .value = "k3y"}, "every path"},
      {{"a A/k3y", .value = "k3y"}, "every path"},
      {{"a", "Authorization: k3y", .value = "k3y"}, "its key header"},
      {{"a", .value = " \n"}, "value is empty"},
      {{"a", .value = "k3y\r\nHost: b"}, "one line"},
      {{"a", .value = "k3y\x7f"}, "one line"},
      {{"a", .value = "k3y\xc3\xa4"}, "one line"},
      {{.domains = "a"}, "either"},
      {{"a", .password = "k3y"}, "either"},
      {{"a", .value = "k3y", .username = "u"}, "either"},
      {{"a", .username = "u:k3y", .password = "k3y"}, "colon"},
};

START_TEST(secret__valid) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    ck_assert_str_eq(parse(secret_of(VALID[_i].data), &arena), VALID[_i].text);
}
END_TEST

START_TEST(secret__invalid) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    ck_assert(cc_text_contains(parse(secret_of(INVALID[_i].data), &arena), INVALID[_i].text));
}
END_TEST

START_TEST(secret__needs_its_type_and_text) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *opaque = secret_of(VALID[0].data), *utf16 = secret_of(VALID[0].data);

    cc_json_set_text(opaque, "type", "Opaque");
    cc_json_set_text(cc_json_member(utf16, "data"), "value", "YQBiAA==");
    ck_assert(cc_text_contains(parse(opaque, &arena), "its type"));
    ck_assert(cc_text_contains(parse(utf16, &arena), "not text"));
}
END_TEST

/* A caller that knows only `domains` must not find a limited name there. */
START_TEST(secret__paths) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *secret cc_cleanup(cc_json_decref_p) = secret_of((struct data){"A/Token,a.b/c\na/.d%20e/*", .value = "k3y"});
    struct cc_credential parsed;

    ck_assert_int_eq(cc_credential_parse(secret, &arena, &parsed, NULL), 0);
    struct cc_strlist paths = cc_credential_paths_of(&parsed, "a", &arena);

    ck_assert_uint_eq(parsed.domains.count, 0);
    ck_assert_uint_eq(paths.count, 2);
    ck_assert(cc_strlist_has(&paths, "/Token") && cc_strlist_has(&paths, "/.d%20e/*"));
}
END_TEST

/* _i: by how much each limit is exceeded. */
START_TEST(secret__limits) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *domains = "", *paths = "a";

    for (int i = 0; i < CC_EGRESS_DOMAINS_MAX + _i; i++)
        domains = cc_arena_printf(&arena, "%s a", domains);
    for (int i = 0; i < CC_CREDENTIAL_PATHS_MAX + _i; i++)
        paths = cc_arena_printf(&arena, "%s b/c", paths);
    const struct data largest[] = {
        {paths, .value = "k3y"},
        {cc_arena_printf(&arena, "a b/c b/%0*d", CC_CREDENTIAL_PATHS_BYTES_MAX - 5 + _i, 0), .value = "k3y"},
        {domains, .value = "k3y"},
        {"a", cc_arena_printf(&arena, "%0*d", CC_CREDENTIAL_HEADER_BYTES_MAX + _i, 0), .value = "k3y"},
        {"a", .value = cc_arena_printf(&arena, "%*s", CC_CREDENTIAL_VALUE_BYTES_MAX + _i, "k3y")},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(largest); i++)
        ck_assert_int_eq(cc_text_ends_with(parse(secret_of(largest[i]), &arena), "k3y"), _i == 0);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_add_loop_test(tcase, secret__valid, 0, CC_ARRAY_LENGTH(VALID));
    tcase_add_loop_test(tcase, secret__invalid, 0, CC_ARRAY_LENGTH(INVALID));
    tcase_add_test(tcase, secret__needs_its_type_and_text);
    tcase_add_test(tcase, secret__paths);
    tcase_add_loop_test(tcase, secret__limits, 0, 2);
    return cc_test_main("credential secret", tcase);
}
