/* Where a guest's query goes, and what is taken from the response. */
#include <check.h>

#include "dns/route.h"
#include "support/runner.h"

#define BYTES(literal) literal, sizeof(literal) - 1
/* The response with ID 7 to a query for the addresses of "x". */
#define HEAD(answers) "\0\7\x81\x80\0\1\0" answers "\0\0\0\0\1x\0\0\1\0\1"
#define ADDRESS(owner, last) "\1" owner "\0\0\1\0\1\0\0\1\0\0\4\xcb\0\x71" last
#define ALIAS(owner, target) "\1" owner "\0\0\5\0\1\0\0\0\3\0\3\1" target "\0"

static const struct vk_dns_query ASKED = {.id = 7, .type = ns_t_a, .name = "x", .spelling = "X"};

START_TEST(dns__only_the_end_of_the_chain_counts) {
    static const char message[] = HEAD("\4") ADDRESS("z", "\1") ALIAS("y", "Z") ADDRESS("w", "\2") ALIAS("x", "y");
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_dns_response response;

    ck_assert(vk_dns_response_parse(BYTES(message), &ASKED, &arena, &response));
    ck_assert_uint_eq(response.count, 3);
    vk_dns_response_flatten(&response, &ASKED, 10);
    ck_assert_uint_eq(response.count, 1);
    ck_assert_uint_eq(vk_dns_record_address(&response.records[0]), 0xCB007101);
    ck_assert_str_eq(response.records[0].owner, "x");
    ck_assert_uint_eq(response.records[0].ttl_s, 3);
}
END_TEST

static const struct {
    const char *bytes;
    size_t count;
} bad_responses[] = {
    {BYTES(HEAD("\2") ALIAS("x", "y") ALIAS("y", "x"))},  {BYTES(HEAD("\2") ADDRESS("x", "\1"))},
    {BYTES(HEAD("\1") "\1x\0\0\1\0\1\0\0\1\0\0\1\1")},    /* an address of one byte */
    {BYTES("\0\6\x81\x80\0\1\0\0\0\0\0\0\1x\0\0\1\0\1")}, /* another ID */
    {BYTES("\0\7\x81\x80\0\1\0\0\0\0\0\0\1y\0\0\1\0\1")}, /* another name */
    {BYTES("\0\7\x81\x80\0\1\0\0\0\0\0\0\1x\0\0\2\0\1")}, /* another type */
    {BYTES("\0\7\x01\x00\0\1\0\0\0\0\0\0\1x\0\0\1\0\1")}, /* a query */
};

START_TEST(dns__a_bad_response_is_rejected) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_dns_response response;

    ck_assert(!vk_dns_response_parse(bad_responses[_i].bytes, bad_responses[_i].count, &ASKED, &arena, &response));
}
END_TEST

START_TEST(dns__names_in_records_are_expanded) {
    static const char message[] =
        "\0\7\x81\x80\0\1\0\1\0\0\0\0\1x\0\0\17\0\1\xc0\14\0\17\0\1\0\0\0\1\0\6\0\5\1m\xc0\14";
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_dns_query query = {.id = 7, .type = ns_t_mx, .name = "x"};
    struct vk_dns_response response;

    ck_assert(vk_dns_response_parse(BYTES(message), &query, &arena, &response));
    ck_assert_uint_eq(response.records[0].bytes, 7);
    ck_assert_mem_eq(response.records[0].data, "\0\5\1m\1x", 7);
}
END_TEST

static const struct {
    const char *name;
    bool has_list, policies_allow;
    enum vk_dns_action otherwise;
    const char *cluster_names;
} routes[] = {
    {"example.com", true, true, VK_DNS_FORWARD_AND_OPEN, ""},
    {"example.com", true, false, VK_DNS_DENY_BY_POLICY, ""},
    {"web", true, true, VK_DNS_DENY_UNLISTED, " web.team.svc.k.local"},
    {"web.b", false, true, VK_DNS_FORWARD, " web.b.team.svc.k.local web.b.svc.k.local web.b.corp.example"},
    {"web", false, false, VK_DNS_DENY_BY_POLICY, " web.team.svc.k.local"},
    {"a.b.c.d.e.f", false, false, VK_DNS_DENY_BY_POLICY, ""},
    {"web.b.svc", true, false, VK_DNS_NO_SUCH_NAME, " web.b.svc.k.local"},
    {"web.b.svc.k.local", false, true, VK_DNS_NO_SUCH_NAME, " web.b.svc.k.local"},
    {"secret\\.k.local", true, true, VK_DNS_DENY_UNLISTED, ""},
    {"1.0.0.10.in-addr.arpa", true, true, VK_DNS_NO_SUCH_NAME, ""},
    {"1.0.0.10.in-addr.arpa", false, true, VK_DNS_FORWARD, " 1.0.0.10.in-addr.arpa"},
};

START_TEST(dns__routes) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_egress list = {&(struct cc_egress_domain){.name = "example.com"}, 1};
    struct vk_dns_rights rights = {.list = routes[_i].has_list ? &list : NULL,
                                   .policies_allow = routes[_i].policies_allow,
                                   .may_resolve_services = true,
                                   .namespace = "team",
                                   .cluster_domain = "k.local"};

    cc_strlist_add(&rights.search, &arena, "corp.example");
    struct vk_dns_query query = {.name = routes[_i].name, .type = ns_t_a};
    struct vk_dns_route route = vk_dns_route_of(&rights, &query, &arena);
    const char *names = "";

    for (size_t i = 0; i < route.cluster_names.count; i++)
        names = cc_arena_printf(&arena, "%s %s", names, route.cluster_names.items[i]);
    ck_assert_str_eq(names, routes[_i].cluster_names);
    ck_assert_int_eq(route.otherwise, routes[_i].otherwise);
    rights.may_resolve_services = false;
    ck_assert_uint_eq(vk_dns_route_of(&rights, &query, &arena).cluster_names.count, 0);
    rights.may_resolve_services = true;
    rights.cluster_domain = NULL;
    ck_assert_uint_eq(vk_dns_route_of(&rights, &query, &arena).cluster_names.count, 0);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("dns");
    TCase *tcase = tcase_create("all");

    tcase_add_test(tcase, dns__only_the_end_of_the_chain_counts);
    tcase_add_loop_test(tcase, dns__a_bad_response_is_rejected, 0, CC_ARRAY_LENGTH(bad_responses));
    tcase_add_test(tcase, dns__names_in_records_are_expanded);
    tcase_add_loop_test(tcase, dns__routes, 0, CC_ARRAY_LENGTH(routes));
    suite_add_tcase(suite, tcase);
    return cc_test_suite_main(suite);
}
