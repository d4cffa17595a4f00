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
#include "firewall/saved_domains.h"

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

#define ENTRY(name, ports) "{\"name\":\"" name "\",\"ports\":[" ports "]}"
#define LIST(entries) "{\"domains\":[" entries "]}"
#define TWO_WILDCARDS LIST(ENTRY("*.a.example", "80") "," ENTRY("*.b.example", "80"))
#define PUBLIC 0xCB007100U /* 203.0.113.0 */

static struct cc_mono at_second(int64_t seconds) {
    return cc_mono_add_ms((struct cc_mono){0}, seconds * 1000);
}

static void resolve(struct vk_domains *domains, const char *name, uint32_t host, int64_t second) {
    struct vk_resolution resolution = {name, &(struct vk_resolved){PUBLIC + host, 80}, 1};

    ck_assert_int_eq(vk_domains_add_response(domains, resolution, at_second(second), NULL), 0);
}

/* wanted: HOST:PORT=SECONDS for each pair that is open. */
static void expect_open(const struct vk_domains *domains, int64_t second, const char *wanted) {
    struct cc_buf found cc_cleanup(cc_buf_done);

    cc_buf_init(&found, 4096);
    for (size_t i = 0; i < domains->count; i++) {
        const struct vk_domain_address *known = &domains->addresses[i];
        int64_t left_s = cc_mono_diff_ms(known->expires, at_second(second)) / 1000;

        if (left_s > 0)
            cc_buf_printf(&found, "%u:%u=%d ", known->target.address - PUBLIC, known->target.port, (int)left_s);
    }
    ck_assert_str_eq(found.len > 0 ? found.data : "", wanted);
}

/* Host 1 is shared by both wildcards, host 3 has expired at second 400, and host 4 is from another process. */
static void resolve_examples(struct vk_domains *domains) {
    vk_domains_set_list(domains, "vm", TWO_WILDCARDS);
    resolve(domains, "old.a.example", 3, 50);
    resolve(domains, "x.a.example", 1, 200);
    resolve(domains, "x.b.example", 1, 210);
    resolve(domains, "y.b.example", 2, 300);
    ck_assert(vk_domains_add(domains, (struct vk_resolved){PUBLIC + 4, 80}, at_second(300), 150000));
}

static const struct {
    const char *list, *open;
} edits[] = {
    {TWO_WILDCARDS, "1:80=100 2:80=200 4:80=50 "},
    {LIST(ENTRY("*.a.example", "80") "," ENTRY("*.b.example", "80") "," ENTRY("c.example", "80")),
     "1:80=100 2:80=200 4:80=50 "},
    {LIST(ENTRY("*.a.example", "80")), "1:80=100 "},
    {LIST(ENTRY("y.b.example", "80")), "2:80=200 "},
    {LIST(ENTRY("*.example", "443")), "2:443=200 1:443=110 "},
    {LIST(ENTRY("*.c.example", "80")), ""},
    {"{}", ""},
    {NULL, ""},
};

START_TEST(domains__an_address_stays_while_the_list_allows_its_name) {
    struct vk_domains domains cc_cleanup(vk_domains_done) = {0};

    resolve_examples(&domains);
    vk_domains_set_list(&domains, "vm", edits[_i].list);
    expect_open(&domains, 400, edits[_i].open);
}
END_TEST

/* Each host has a clock of its own. The second move shows that the names have moved too. */
START_TEST(domains__a_snapshot_keeps_the_time_that_was_left) {
    static const int64_t clocks[] = {400, 7, 900000};
    struct vk_domains hosts[3] = {0};

    resolve_examples(&hosts[0]);
    for (size_t i = 1; i < CC_ARRAY_LENGTH(hosts); i++) {
        char *document cc_cleanup(cc_free_p) = vk_domains_save(&hosts[i - 1], at_second(clocks[i - 1]));

        vk_domains_set_list(&hosts[i], "vm", edits[i == 1 ? 0 : _i].list);
        ck_assert_int_eq(vk_domains_restore(&hosts[i], document, NULL, at_second(clocks[i]), NULL), 0);
    }
    expect_open(&hosts[2], clocks[2], edits[_i].open);
    ck_assert_ptr_null(vk_domains_save(&hosts[2], at_second(clocks[2] + 200)));
    for (size_t i = 0; i < CC_ARRAY_LENGTH(hosts); i++)
        vk_domains_done(&hosts[i]);
}
END_TEST

/* 167772161 is 10.0.0.1, and 3405803777 is host 1. The first items have the stored format. */
START_TEST(domains__a_snapshot_opens_only_public_addresses_at_listed_ports) {
    static const char document[] =
        "{\"list\":\"{\\\"domains\\\":[{\\\"name\\\":\\\"*.a.example\\\",\\\"ports\\\":[80]}]}\","
        "\"open\":[[3405803777,80,60],[167772161,80,60],[3405803778,22,60],[3405803778,65616,60],[3405803778,80,301],"
        "[7700771074,80,60],null],"
        "\"names\":[[3405803777,\"x.a.example\",60],[167772161,\"x.a.example\",60],[3405803778,\"x.b.example\",60],"
        "[3405803778,\"*.a.example\",60],[3405803778,\"x.a.example\",301],[3405803778,1,60]]}";
    struct vk_domains domains cc_cleanup(vk_domains_done) = {0};
    struct cc_address_builder builder = {0};

    cc_addresses_add(&builder, 0x0A000000, 0x0AFFFFFF);
    const struct cc_addresses *private cc_cleanup(cc_addresses_unref_p) = cc_addresses_finish(&builder);

    vk_domains_set_list(&domains, "vm", _i ? LIST(ENTRY("*.example", "80")) : TWO_WILDCARDS);
    ck_assert_int_eq(vk_domains_restore(&domains, "{\"open\":[", private, at_second(0), NULL), CC_PROTOCOL);
    ck_assert_int_eq(vk_domains_restore(&domains, document, private, at_second(0), NULL), 0);
    expect_open(&domains, 0, "1:80=60 ");
}
END_TEST

START_TEST(domains__the_most_names_fit_a_snapshot) {
    struct vk_domains before cc_cleanup(vk_domains_done) = {0}, after cc_cleanup(vk_domains_done) = {0};
    char name[CC_EGRESS_NAME_BYTES_MAX + 1];

    vk_domains_set_list(&before, "vm", TWO_WILDCARDS);
    for (uint32_t i = 0; i < 2 * VK_RESOLVED_MAX; i++) {
        snprintf(name, sizeof name, "%063u.%063d.%063d.%051d.a.example", i, 0, 0, 0);
        resolve(&before, name, i, i / 16);
    }
    char *document cc_cleanup(cc_free_p) = vk_domains_save(&before, at_second(200));

    ck_assert_uint_eq(before.name_count, VK_RESOLVED_MAX);
    ck_assert_uint_le(strlen(document) + 2 * (size_t)CC_EGRESS_ANNOTATION_BYTES_MAX, VK_SAVED_DOMAINS_BYTES_MAX);
    vk_domains_set_list(&after, "vm", LIST(ENTRY("*.a.example", "80,443")));
    ck_assert_int_eq(vk_domains_restore(&after, document, NULL, at_second(0), NULL), 0);
    ck_assert_uint_eq(after.count, VK_RESOLVED_MAX);
    ck_assert_uint_eq(after.addresses[0].target.address, PUBLIC + 2 * VK_RESOLVED_MAX - 1);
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
    tcase_add_loop_test(tests, domains__an_address_stays_while_the_list_allows_its_name, 0, CC_ARRAY_LENGTH(edits));
    tcase_add_loop_test(tests, domains__a_snapshot_keeps_the_time_that_was_left, 0, CC_ARRAY_LENGTH(edits));
    tcase_add_loop_test(tests, domains__a_snapshot_opens_only_public_addresses_at_listed_ports, 0, 2);
    tcase_add_test(tests, domains__the_most_names_fit_a_snapshot);
    return cc_test_main("firewall", tests);
}
