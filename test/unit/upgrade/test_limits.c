/* Goal: the remedy names the networks and addresses that are in use, and a tenant can neither write other text into it
 * nor crowd out another namespace. test/integration/test_upgrade_check.py covers images, with real registries. */
#include "upgrade/limits.h"

#include <check.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

static struct cc_upgrade_uses uses;

static void use(const char *namespace, const char *network, const char *address) {
    json_t *spec cc_cleanup(cc_json_decref_p) = json_pack("{s{ss} s[{ss ss}]}", "agent", "network", network,
                                                          "toolboxes", "mode", "static", "staticIP", address);

    cc_upgrade_uses_add(&uses, namespace, spec);
}

/* The findings as text, which the caller frees, for agents with that one variable. name NULL: no agents. Ends the uses.
 */
static char *findings_with(const char *name, const char *value) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *agent cc_cleanup(cc_json_decref_p) =
        name ? json_pack("{s[{ss ss}]}", "env", "name", name, "value", value) : NULL;
    json_t *findings cc_cleanup(cc_json_decref_p) = json_array();

    cc_upgrade_check_networks(&(struct cc_upgrade){.arena = &arena, .wanted.agent = agent}, &uses, findings);
    cc_upgrade_uses_done(&uses);
    uses = (struct cc_upgrade_uses){0};
    return cc_json_dump(findings);
}

static const struct {
    const char *network, *address, *variable, *value;
    const char *part; /* of the findings */
} rows[] = {
    {"lab", "", "", "", "node.allowed.networks={a=lab}"},
    {"lab", "", NULL, NULL, "\"warning\":true"},
    {"lab", "", "VK_ALLOWED_NETWORKS", "ab=lab", "={ab=lab,a=lab}"},
    {"lab", "", "VK_ALLOWED_NETWORKS", "x, a=lab", "[]"},
    {"lab", "", "VK_DEFAULT_NETWORK", "lab", "[]"},
    {"cocoon-dhcp", "", "", "", "[]"},
    {"x},b=lab", "10.0.0.1/8", "", "", "[]"},
    {"x\nRemedy: run this", "$(id)", "", "", "[]"},
    {"", "10.0.0.1", "VK_ALLOWED_STATIC_IPS", "a=10.0.1.0/24", "node.allowed.staticIPs={a=10.0.1.0/24,a=10.0.0.1}"},
    {"", "10.0.0.1", "VK_ALLOWED_STATIC_IPS", "10.0.0.0/24", "[]"},
    {"", "fd00::1", "VK_ALLOWED_STATIC_IPS", "0.0.0.0/0", ",a=fd00::1}"},
};

START_TEST(limits__remedies) {
    use("a", rows[_i].network, rows[_i].address);
    char *text cc_cleanup(cc_free_p) = findings_with(rows[_i].variable, rows[_i].value);

    ck_assert_msg(strstr(text, rows[_i].part), "%s", text);
}
END_TEST

START_TEST(limits__one_namespace_leaves_room_for_others) {
    for (int i = 0; i < CC_UPGRADE_USES_MAX; i++) {
        char *network cc_cleanup(cc_free_p) = cc_xasprintf("n%d", i);

        use("greedy", network, "");
    }
    use("modest", "lab", "");
    ck_assert(uses.is_cut);
    char *text cc_cleanup(cc_free_p) = findings_with("", "");

    ck_assert_msg(strstr(text, "check again for 29 more"), "%s", text);
}
END_TEST

#define RANGES "10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10"

static const struct {
    const char *enforces, *before, *after; /* after NULL: the agents are not the chart's */
    const char *part;
    bool is_refused;
    const char *nodes;
} baselines[] = {
    {"true", "", "", "node.guestNetwork.allow={" RANGES "}", true, ""},
    {"true", "hosts", "hosts", "={hosts," RANGES "}", true, ""},
    {"true", "", "a=10.0.0.0/8,172.16.0.0/12:443,192.168.0.0/17", "/17," RANGES "}", true, ""},
    {"true", "192.0.2.1:53", RANGES, "={" RANGES ",192.0.2.1:53}", true, ""},
    {"true", "", RANGES, "write a NetworkPolicy", false, ""},
    {"true", "", "0.0.0.0/0", "write a NetworkPolicy", false, ""},
    {"true", "", NULL, "when you upgrade each agent", false, ""},
    {"true", "", RANGES, "={" RANGES ",203.0.113.0/24}", true, "10.1.0.0/16,203.0.113.0/24"},
    {"true", "", "", "={" RANGES "}", true, "10.1.0.0/16"},
    {"true", "", RANGES ",203.0.113.0/24", "write a NetworkPolicy", false, "203.0.113.0/24"},
    {"true", "", RANGES ",10.0.0.5:99999", "no node agent would start", true, ""},
    {"false", "", "", "[]", false, ""},
};

static json_t *container_with(const char *name, const char *value) {
    return value ? json_pack("{s[{ss ss}]}", "env", "name", name, "value", value) : NULL;
}

START_TEST(limits__baseline) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *manager cc_cleanup(cc_json_decref_p) = container_with("REQUIRE_GUEST_FIREWALL", baselines[_i].enforces);
    json_t *before cc_cleanup(cc_json_decref_p) = container_with("VK_GUEST_ALLOW", baselines[_i].before);
    json_t *after cc_cleanup(cc_json_decref_p) = container_with("VK_GUEST_ALLOW", baselines[_i].after);
    json_t *findings cc_cleanup(cc_json_decref_p) = json_array();

    if (after)
        cc_json_append_new(json_object_get(after, "env"),
                           json_pack("{ss ss}", "name", "VK_GUEST_NODE_CIDRS", "value", baselines[_i].nodes));
    cc_upgrade_check_baseline(
        &(struct cc_upgrade){.arena = &arena, .installed.agent = before, .wanted = {manager, after}}, findings);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(findings);

    ck_assert_msg(strstr(text, baselines[_i].part), "%s", text);
    ck_assert_msg(cc_text_contains(text, "\"warning\":false") == baselines[_i].is_refused, "%s", text);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("upgrade_limits");
    TCase *cases = tcase_create("upgrade_limits");

    tcase_add_loop_test(cases, limits__remedies, 0, CC_ARRAY_LENGTH(rows));
    tcase_add_loop_test(cases, limits__baseline, 0, CC_ARRAY_LENGTH(baselines));
    tcase_add_test(cases, limits__one_namespace_leaves_room_for_others);
    suite_add_tcase(suite, cases);

    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed ? 1 : 0;
}
