/* Goal: a mistyped setting for the guests' network stops the agent, and never opens more than was written. */
#include "network/guest_options.h"

#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/text.h"
#include "support/runner.h"

struct variable {
    const char *name, *value;
};

static struct cc_arena arena;
static struct vk_guest_network_options options;
static struct cc_err err;

static void tear_down(void) {
    cc_arena_done(&arena);
}

static const char *value_of(const void *ctx, const char *name) {
    const struct variable *variable = ctx;

    if (cc_text_equal(variable->name, name))
        return variable->value;
    return cc_text_equal(name, "VK_GUEST_CIDRS") ? "10.92.0.0/14" : "";
}

static int read_with(const char *name, const char *value) {
    return vk_guest_network_options_read(value_of, &(struct variable){name, value}, &arena, &options, &err);
}

static void expect_destination(struct vk_destination have, uint32_t first, uint32_t last, uint16_t port) {
    ck_assert_uint_eq(have.first, first);
    ck_assert_uint_eq(have.last, last);
    ck_assert_uint_eq(have.port, port);
}

static void expect_range(struct cc_allowance have, uint32_t first, uint32_t last, uint16_t port) {
    ck_assert_int_eq(have.kind, CC_ALLOW_RANGE);
    expect_destination((struct vk_destination){have.range.first, have.range.last, have.port}, first, last, port);
}

START_TEST(guest_options__defaults) {
    ck_assert_int_eq(read_with("", ""), 0);
    ck_assert_int_eq(options.mode, VK_GUEST_NETWORK_ENFORCE);
    ck_assert(options.allowed.count == 1 && cc_allowances_open_namespace(&options.allowed, "a", "kube-system", 53));
    ck_assert(!cc_allowances_open_namespace(&options.allowed, "a", "kube-system", 80));
    expect_destination(options.metadata.items[0], 0xa9fe0000, 0xa9feffff, 0);
    ck_assert(!options.ca_name && cc_strlist_has(&options.credential_headers, "x-goog-api-key"));
}
END_TEST

START_TEST(guest_options__lists) {
    ck_assert_int_eq(read_with("VK_GUEST_ALLOW", "192.0.2.7/24:80, 192.0.2.1,0.0.0.0/0"), 0);
    ck_assert_uint_eq(options.allowed.count, 4);
    expect_range(options.allowed.items[0], 0xc0000200, 0xc00002ff, 80);
    expect_range(options.allowed.items[1], 0xc0000201, 0xc0000201, 0);
    expect_range(options.allowed.items[2], 0, UINT32_MAX, 0);
    ck_assert_int_eq(read_with("COCOON_DNS", "fd00::1, 10.0.0.2"), 0);
    expect_range(options.allowed.items[0], 0x0a000002, 0x0a000002, 53);
    ck_assert_int_eq(read_with("VK_GUEST_CLUSTER_DNS", "192.0.2.1"), 0);
    expect_destination(options.cluster_dns.items[0], 0xc0000201, 0xc0000201, 53);
    ck_assert_int_eq(read_with("VK_GUEST_METADATA_CIDRS", "192.0.2.1"), 0);
    expect_destination(options.metadata.items[0], 0xa9fe0000, 0xa9feffff, 0);
    expect_destination(options.metadata.items[options.metadata.count - 1], 0xc0000201, 0xc0000201, 0);
}
END_TEST

START_TEST(guest_options__a_list_is_bounded) {
    const char *list = "192.0.2.1";

    for (int count = 1; count <= VK_GUEST_DESTINATIONS_MAX; count++) {
        ck_assert_int_eq(read_with("VK_GUEST_CIDRS", list), 0);
        ck_assert_int_eq(read_with("VK_GUEST_ALLOW", list), 0);
        list = cc_arena_printf(&arena, "%s,192.0.2.1", list);
    }
    ck_assert_int_eq(read_with("VK_GUEST_CIDRS", list), CC_INVALID);
    ck_assert_int_eq(read_with("VK_GUEST_ALLOW", list), CC_INVALID);
}
END_TEST

static const struct variable MALFORMED[] = {
    {"VK_GUEST_NETWORK", "Enforced"},
    {"VK_GUEST_CIDRS", ""},
    {"VK_GUEST_ALLOW", "192.0.2.1/"},
    {"VK_GUEST_ALLOW", "192.0.2.1:0"},
    {"VK_GUEST_ALLOW", "192.0.2.1/33"},
    {"VK_GUEST_ALLOW", "192.0.2.1,"},
    {"VK_GUEST_ALLOW", "fd00::1"},
    {"VK_GUEST_ALLOW", "namespace/"},
    {"VK_GUEST_ALLOW", "namespace/*"},
    {"VK_GUEST_ALLOW", "=hosts"},
    {"VK_GUEST_ALLOW", "a=b=hosts"},
    {"VK_GUEST_ALLOW", "team"},
    {"VK_GUEST_CIDRS", "192.0.2.0/24:80"},
    {"VK_GUEST_DNS_UPSTREAMS", "192.0.2.0/24"},
    {"VK_GUEST_DNS_PORT", "65536"},
    {"VK_GUEST_CLUSTER_DOMAIN", "a b"},
    {"VK_EGRESS_CA_SECRET", "name"},
    {"VK_EGRESS_CA_SECRET", "a/b/c"},
    {"VK_CREDENTIAL_HEADERS", "Api-Key, Host"},
    {"VK_CREDENTIAL_HEADERS", "Api-Key,"},
    {"VK_CREDENTIAL_HEADERS", "a\nb"},
};

START_TEST(guest_options__an_error_names_the_variable) {
    ck_assert_int_eq(read_with(MALFORMED[_i].name, MALFORMED[_i].value), CC_INVALID);
    ck_assert_msg(cc_text_contains(err.msg, MALFORMED[_i].name), "%s", err.msg);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("guest options");

    tcase_add_checked_fixture(tcase, NULL, tear_down);
    tcase_add_test(tcase, guest_options__defaults);
    tcase_add_test(tcase, guest_options__lists);
    tcase_add_test(tcase, guest_options__a_list_is_bounded);
    tcase_add_loop_test(tcase, guest_options__an_error_names_the_variable, 0, CC_ARRAY_LENGTH(MALFORMED));
    return cc_test_main("guest options", tcase);
}
