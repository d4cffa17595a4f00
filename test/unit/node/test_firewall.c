/* The pure parts of vk-cocoon/firewall. test/integration/test_network.py sends packets through the rules. */
#include <check.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/text.h"
#include "firewall/name_checks.h"
#include "firewall/render.h"
#include "firewall/report.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/runner.h"

#define FIRST 0x0A000002U
#define SECOND 0x0A000003U
#define LIFETIME_MS 300000

static const struct vk_guest_network_options enforce = {.mode = VK_GUEST_NETWORK_ENFORCE};
static struct vk_model model;
static struct vk_script *script;
static char *text;

static void set_up(void) {
    model = (struct vk_model){.settings = &enforce, .agent_ports = {1, 2, 3}};
    vk_model_set_hosts(&model, NULL);
    script = vk_script_new();
}

static void tear_down(void) {
    vk_model_done(&model);
    vk_script_free(script);
    free(cc_take(text));
}

static void render(void) {
    free(text);
    text = vk_render(&model, script, (struct cc_mono){0});
}

static struct vk_firewall_guest *add_isolated(const char *name, uint8_t port, uint32_t address) {
    struct vk_firewall_guest *guest = vk_model_add(&model, name);

    guest->policy = CC_POLICY_KNOWN;
    guest->rules.directions[CC_INGRESS].is_isolated = true;
    guest->bindings = CC_NEW(struct vk_binding);
    guest->bindings->port = port;
    snprintf(guest->bindings->mac, sizeof guest->bindings->mac, "02:00:00:00:00:%02x", port);
    vk_model_assign(&model, guest->bindings, address);
    return guest;
}

START_TEST(render__only_differences_are_written) {
    add_isolated("a; flush ruleset", 7, FIRST);
    render();
    char *whole cc_cleanup(cc_free_p) = cc_xstrdup(text);

    ck_assert(cc_text_starts_with(whole, vk_script_removal));
    ck_assert(!cc_text_contains(whole, "ruleset"));
    render();
    ck_assert_str_eq(text, "");
    vk_script_reset(script);
    render();
    ck_assert_str_eq(text, whole);
}
END_TEST

START_TEST(render__a_shared_chain_goes_with_its_last_guest) {
    struct vk_firewall_guest *first = add_isolated("a", 7, FIRST);

    render();
    struct vk_firewall_guest *second = add_isolated("b", 8, SECOND);

    render();
    ck_assert(cc_text_contains(text, "ingress { 10.0.0.3 : jump policy_"));
    ck_assert(!cc_text_contains(text, "chain inet"));
    vk_model_remove(&model, first);
    render();
    ck_assert(cc_text_contains(text, "delete element inet cocoon ingress { 10.0.0.2 }"));
    ck_assert(!cc_text_contains(text, "chain inet"));
    vk_model_remove(&model, second);
    render();
    ck_assert(cc_text_contains(strstr(text, "ingress { 10.0.0.3 }"), "delete chain inet cocoon policy_"));
}
END_TEST

static void note_status(void *ret, bool is_ready, const char *reason, const char *message CC_UNUSED) {
    *(const char **)ret = is_ready ? "ready" : reason;
}

static void ignore_clients(void *ctx CC_UNUSED, const struct vk_proxy_client *clients CC_UNUSED,
                           size_t count CC_UNUSED) {}

/* Without a socket, the probe fails as on a kernel without the modules. */
static void a_host_without_the_name_check_says_so(void *arg CC_UNUSED) {
    struct fake_kube *server = fake_kube_new(cc_loop_current());
    struct cc_kube kube = {.transport = fake_kube_transport(server)};
    const char *status = NULL;
    struct vk_firewall firewall = {
        .model = model,
        .nft_fd = -1,
        .options = {.on_status = note_status, .on_proxy_clients = ignore_clients, .ctx = &status},
        .source = cc_policy_source_new(cc_loop_current(), &(struct cc_policy_source_options){.kube = &kube})};
    struct vk_firewall_guest *listed = vk_model_find(&model, "listed"), *plain = vk_model_find(&model, "plain");

    vk_domains_set_list(&listed->domains, listed->name, "{}");
    vk_name_checks_update(&firewall);
    vk_report_changes(&firewall);
    ck_assert_str_eq(status, CC_GUEST_NETWORK_NO_NAME_CHECK);
    ck_assert_int_eq(vk_report_enforcement(&firewall, listed).state, VK_ENFORCEMENT_CUT_OFF);
    ck_assert(cc_text_contains(vk_report_enforcement(&firewall, listed).message, "nfnetlink_queue"));
    ck_assert_int_eq(vk_report_enforcement(&firewall, plain).state, VK_ENFORCEMENT_ON);
    ck_assert_msg(!vk_problem_of(&firewall, listed), "a stored guest would not resume");

    vk_domains_set_list(&listed->domains, listed->name, NULL);
    vk_name_checks_update(&firewall);
    vk_report_changes(&firewall);
    ck_assert_str_eq(status, "ready");
    vk_name_checks_free(&firewall);
    cc_policy_source_free(firewall.source);
    fake_kube_free(server);
}

START_TEST(report__a_host_without_the_name_check_says_so) {
    add_isolated("listed", 7, FIRST);
    add_isolated("plain", 8, SECOND);
    cc_test_run_virtual(a_host_without_the_name_check_says_so, NULL);
}
END_TEST

START_TEST(model__an_address_belongs_to_its_newest_binding) {
    struct vk_firewall_guest *old = add_isolated("a", 7, FIRST), *new = add_isolated("b", 8, FIRST);

    vk_model_assign(&model, old->bindings, FIRST);
    ck_assert_ptr_eq(vk_model_guest_at(&model, FIRST), new);
    vk_model_assign(&model, new->bindings, 0);
    ck_assert_ptr_eq(vk_model_guest_at(&model, FIRST), new);
    ck_assert_ptr_null(vk_model_guest_at(&model, 0));
    vk_model_remove(&model, new);
    vk_model_assign(&model, old->bindings, FIRST);
    ck_assert_ptr_eq(vk_model_guest_at(&model, FIRST), old);
}
END_TEST

START_TEST(domains__only_a_narrower_list_discards_addresses) {
    static const struct {
        const char *list;
        enum vk_domains_change change;
        size_t count;
    } steps[] = {
        {"{\"domains\":[{\"name\":\"a.example\"}]}", VK_DOMAINS_NARROWER, 0},
        {"{\"domains\":[{\"name\":\"a.example\"}]}", VK_DOMAINS_SAME, 1},
        {"{\"domains\":[{\"name\":\"a.example\",\"ports\":[80,443]}]}", VK_DOMAINS_WIDER, 1},
        {"{\"domains\":[{\"name\":\"a.example\",\"ports\":[80]}]}", VK_DOMAINS_NARROWER, 0},
        {"", VK_DOMAINS_NARROWER, 0},
        {NULL, VK_DOMAINS_WIDER, 0},
    };
    struct vk_domains domains cc_cleanup(vk_domains_done) = {0};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(steps); i++) {
        ck_assert_int_eq(vk_domains_set_list(&domains, "vm", steps[i].list), steps[i].change);
        ck_assert_uint_eq(domains.count, steps[i].count);
        ck_assert(vk_domains_add(&domains, (struct vk_resolved){FIRST, 443}, (struct cc_mono){0}, LIFETIME_MS));
    }
}
END_TEST

START_TEST(domains__addresses_are_limited_until_they_expire) {
    struct vk_domains domains cc_cleanup(vk_domains_done) = {0};
    struct vk_resolved known = {FIRST, 443}, further = {FIRST, 80};
    struct cc_mono now = {0};

    for (uint32_t i = 0; i < VK_RESOLVED_MAX; i++)
        ck_assert(vk_domains_add(&domains, (struct vk_resolved){FIRST + i, 443}, now, LIFETIME_MS));
    uint64_t version = domains.version;

    ck_assert(!vk_domains_add(&domains, further, now, LIFETIME_MS));
    ck_assert(vk_domains_add(&domains, known, cc_mono_add_ms(now, 1000), LIFETIME_MS));
    ck_assert_uint_eq(domains.version, version);
    ck_assert(vk_domains_add(&domains, (struct vk_resolved){FIRST - 2, 443}, cc_mono_add_ms(now, 2000), LIFETIME_MS));
    ck_assert_uint_eq(domains.addresses[0].target.address, known.address);
    ck_assert_uint_eq(domains.addresses[1].target.address, FIRST - 2);
    version = domains.version;
    ck_assert(vk_domains_add(&domains, known, cc_mono_add_ms(now, LIFETIME_MS - 1000), LIFETIME_MS));
    ck_assert_uint_gt(domains.version, version);
    ck_assert(vk_domains_add(&domains, further, cc_mono_add_ms(now, LIFETIME_MS), LIFETIME_MS));
    ck_assert_uint_eq(domains.count, VK_RESOLVED_MAX);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("firewall");

    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, render__only_differences_are_written);
    tcase_add_test(tests, render__a_shared_chain_goes_with_its_last_guest);
    tcase_add_test(tests, report__a_host_without_the_name_check_says_so);
    tcase_add_test(tests, model__an_address_belongs_to_its_newest_binding);
    tcase_add_test(tests, domains__only_a_narrower_list_discards_addresses);
    tcase_add_test(tests, domains__addresses_are_limited_until_they_expire);
    return cc_test_main("firewall", tests);
}
