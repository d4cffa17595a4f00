/* The decisions about credentials, on virtual time: when Secrets and the CA are read, what the proxy gets, and when a
 * guest's connections end. */
#include <check.h>

#include "base/alloc.h"
#include "base/text.h"
#include "credentials/budget.h"
#include "credentials/issuer.h"
#include "credentials/secrets.h"
#include "firewall/ticket.h"
#include "meta/credentials.h"
#include "meta/guest_network.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/runner.h"

#define ENTRY(name, secret) "{\"name\":\"" name "\",\"credential\":{\"secretName\":\"" secret "\"}}"
#define LIST(entries) "{\"domains\":[" entries "]}"
#define ONE "b25l" /* in base64 */
#define TWO "dHdv"

static struct cc_arena arena;
static struct fake_kube *server;
static struct cc_kube kube;
static struct vk_secrets *secrets;
static int changes;

CC_NO_YIELD static void count_change(void *ctx CC_UNUSED) {
    changes++;
}

static void put_secret(const char *value) {
    fake_kube_put_text(
        server, cc_arena_printf(&arena,
                                "{'apiVersion':'v1','kind':'Secret','metadata':{'namespace':'team','name':'key'},"
                                "'type':'" CC_SECRET_TYPE_CREDENTIAL "','data':{'domains':'" ONE "','value':'%s'}}",
                                value));
}

static void pass(int64_t ms) {
    ck_assert_int_eq(cc_sleep_ms(ms, NULL), 0);
}

/* expected: the value, or the reason why there is none. */
static void expect_after(int64_t ms, const struct vk_secret *secret, const char *expected) {
    pass(ms);
    ck_assert_str_eq(cc_text_or(vk_secret_state(secret)->credential.value, vk_secret_state(secret)->reason), expected);
}

static void follows_a_secret(void) {
    struct vk_secret *secret = vk_secret_acquire(secrets, "team", "key");

    expect_after(600000, secret, CC_CREDENTIALS_SECRET_NOT_FOUND);
    put_secret(ONE);
    expect_after(VK_SECRET_RETRY_MS + 1, secret, "one");
    put_secret(TWO);
    expect_after(VK_SECRET_POLL_MS, secret, "two");
    fake_kube_forget_requests(server);
    expect_after(600000, secret, "two");
    ck_assert_uint_eq(fake_kube_requests(server, NULL, NULL), 10);
    ck_assert_int_eq(changes, 3);
    put_secret("");
    expect_after(VK_SECRET_POLL_MS, secret, CC_CREDENTIALS_INVALID_SECRET);
    put_secret(ONE);
    uint64_t request = vk_secret_request(secret);

    ck_assert(!vk_secret_is_read(secret, request));
    expect_after(1, secret, "one");
    ck_assert(vk_secret_is_read(secret, request));
    fake_kube_fail(server, &(struct fake_kube_fault){.kind = FAKE_KUBE_STATUS, .status = 403, .count = -1});
    expect_after(VK_SECRET_POLL_MS, secret, CC_CREDENTIALS_FORBIDDEN);
    vk_secret_release(secret);
    fake_kube_forget_requests(server);
    pass(600000);
    ck_assert_uint_eq(fake_kube_requests(server, NULL, NULL), 0);
}

static void keeps_a_value_for_five_minutes(void) {
    struct vk_secret *secret = vk_secret_acquire(secrets, "team", "key");

    put_secret(ONE);
    pass(1);
    fake_kube_fail(server, &(struct fake_kube_fault){.kind = FAKE_KUBE_HANG, .count = -1});
    expect_after(VK_SECRET_KEEP_MS - 2, secret, "one");
    expect_after(VK_SECRET_RETRY_MS + VK_SECRET_READ_MS, secret, CC_CREDENTIALS_UNAVAILABLE);
    fake_kube_heal(server);
    expect_after(VK_SECRET_RETRY_MS + VK_SECRET_READ_MS, secret, "one");
    vk_secret_release(secret);
}

static void a_namespace_delays_only_itself(void) {
    struct vk_secret *many[100];

    put_secret(ONE);
    fake_kube_fail(server, &(struct fake_kube_fault){.kind = FAKE_KUBE_HANG, .path = "/busy/", .count = -1});
    for (size_t i = 0; i < CC_ARRAY_LENGTH(many); i++)
        many[i] = vk_secret_acquire(secrets, "busy", cc_arena_printf(&arena, "key%zu", i));
    struct vk_secret *secret = vk_secret_acquire(secrets, "team", "key");

    expect_after(1, secret, "one");
    ck_assert_uint_eq(fake_kube_requests(server, NULL, "/busy/"), VK_SECRET_READS_PER_NAMESPACE);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(many); i++)
        vk_secret_release(many[i]);
    vk_secret_release(secret);
    vk_secret_release(vk_secret_acquire(secrets, "team", "key"));
}

static const char *version_after(int64_t ms, struct vk_issuer *issuer) {
    pass(ms);
    ck_assert(vk_issuer_refresh(issuer) && issuer->ca && !vk_issuer_refresh(issuer));
    return vk_issuer_version(issuer, cc_now_wall(), &arena);
}

static void reissues_weekly_and_for_a_new_ca(void) {
    static const char empty[] = "{'apiVersion':'v1','kind':'Secret','metadata':{'namespace':'system','name':'ca'},"
                                "'type':'" CC_SECRET_TYPE_EGRESS_CA "'}";
    struct vk_issuer issuer cc_cleanup(vk_issuer_done) = {.kube = &kube, .namespace = "system", .name = "ca"};

    ck_assert(vk_issuer_refresh(&issuer) && !issuer.ca && issuer.failure.code == CC_NOT_FOUND);
    fake_kube_put_text(server, empty);
    const char *first = version_after(VK_ISSUER_RETRY_MS, &issuer);

    ck_assert_str_eq(version_after(VK_ISSUER_POLL_MS, &issuer), first);
    fake_kube_drop(server, "secrets", "system", "ca");
    ck_assert_str_eq(version_after(VK_ISSUER_POLL_MS, &issuer), first);
    fake_kube_put_text(server, empty);
    const char *second = version_after(VK_ISSUER_POLL_MS, &issuer);

    ck_assert_str_ne(second, first);
    ck_assert_str_ne(version_after(INT64_C(86400000) * VK_ISSUER_REISSUE_DAYS, &issuer), second);
}

static void plans_only_what_the_secret_allows(void) {
    struct vk_secret_state good = {CC_CREDENTIALS_READY, "", {.header = "api-key", .value = "one"}}, cookie;
    struct vk_proxy_plan plan cc_cleanup(vk_proxy_plan_done) = {0};
    struct cc_strlist headers = {0};
    struct cc_egress egress;

    cc_strlist_add(&headers, &arena, "api-key");
    cc_strlist_add(&good.credential.domains, &arena, "a.test");
    cc_strlist_add(&good.credential.domains, &arena, "b.test");
    cookie = good;
    cookie.credential.header = "cookie";
    const char *list =
        LIST(ENTRY("own.test", "good") "," ENTRY("a.test", "good") ",{\"name\":\"a.test\"}," ENTRY("b.test", "cookie"));

    ck_assert_int_eq(cc_egress_parse(list, &arena, &egress, NULL), 0);
    struct vk_credentials_report report = vk_proxy_plan_add(
        &plan, &(struct vk_plan_guest){7, "team", "uid", NULL, &egress, {&good, &good, &cookie}}, &headers, "1");

    ck_assert_str_eq(report.reason, CC_CREDENTIALS_INVALID_SECRET);
    ck_assert(cc_text_starts_with(report.message, "Secret good for own.test: "));
    ck_assert_uint_eq(plan.tables[VK_PROXY_CREDENTIALS].count, 1);
    ck_assert_str_eq(cc_strmap_text(&plan.tables[VK_PROXY_CREDENTIALS], "7:team:uid/a.test"), "api-key:" ONE ":*");
    ck_assert_str_eq(cc_strmap_text(&plan.tables[VK_PROXY_NAMES], "7:team:uid/a.test"), "terminate");
}

static const struct cc_addresses *range(uint32_t first, uint32_t last) {
    struct cc_address_builder builder = {0};

    cc_addresses_add(&builder, first, last);
    return cc_addresses_finish(&builder);
}

static void revokes_a_ticket_when_connections_must_end(void) {
    static const struct {
        const char *uid, *list;
        uint32_t address, first_peer; /* peers end at 99, and are private below 10 */
        uint16_t port;
        bool is_kept;
    } steps[] = {
        {"1", LIST(ENTRY("a", "x")), 1, 20, 443, false},
        {"1", LIST(ENTRY("a", "y") ",{\"name\":\"b\"}"), 1, 20, 443, true},
        {"1", LIST(ENTRY("a", "y") "," ENTRY("b", "y")), 1, 20, 443, false},
        {"1", LIST(ENTRY("a", "y")), 1, 20, 443, false},
        {"2", LIST(ENTRY("a", "y")), 1, 20, 443, false},
        {"2", LIST(ENTRY("a", "y")), 2, 20, 443, false},
        {"2", LIST(ENTRY("a", "y")), 2, 5, 443, true},
        {"2", LIST(ENTRY("a", "y")), 2, 10, 443, true},
        {"2", LIST(ENTRY("a", "y")), 2, 11, 443, false},
        {"2", LIST(ENTRY("a", "y")), 2, 11, 80, false},
        {"2", LIST(""), 2, 11, 80, false},
    };
    const struct cc_addresses *private cc_cleanup(cc_addresses_unref_p) = range(0, 9);
    struct vk_ticket ticket cc_cleanup(vk_ticket_done) = {0};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(steps); i++) {
        const struct cc_addresses *own cc_cleanup(cc_addresses_unref_p) = range(steps[i].address, steps[i].address);
        const struct cc_addresses *peers cc_cleanup(cc_addresses_unref_p) = range(steps[i].first_peer, 99);
        struct cc_rule rule = {peers, CC_IP_TCP, steps[i].port, steps[i].port};
        struct cc_pod *pod = CC_NEW(struct cc_pod);

        pod->base.references = 1;
        pod->base.meta.uid = steps[i].uid;
        cc_strmap_set(&pod->base.meta.annotations, &arena, CC_KEY_EGRESS, steps[i].list);
        ticket.is_admitted = true;
        vk_ticket_set_pod(&ticket, pod);
        vk_ticket_set_policy(&ticket, &(struct cc_direction_rules){true, {&rule, 1, 1}}, private);
        vk_ticket_set_addresses(&ticket, own);
        cc_pod_unref(pod);
        ck_assert_msg(ticket.is_admitted == steps[i].is_kept, "step %zu", i);
    }
}

static void resets_the_fullest_sockets_of_the_heaviest_peer(void) {
    struct vk_socket_use sockets[] = {{.id.idiag_dst = {1}, .receive_bytes = 150},
                                      {.id.idiag_dst = {2}},
                                      {.id.idiag_dst = {2}, .send_bytes = 20},
                                      {.id.idiag_dst = {2}, .send_bytes = 30}};

    ck_assert_uint_eq(vk_budget_choose(sockets, 4, 350), 0);
    ck_assert_uint_eq(vk_budget_choose(sockets, 4, 349), 1);
    ck_assert_uint_eq(sockets[0].send_bytes, 30);
    ck_assert_uint_eq(vk_budget_choose(sockets, 4, 100), 2);
    ck_assert_uint_eq(sockets[1].receive_bytes, 150);
    ck_assert_uint_eq(vk_budget_choose(sockets, 4, 0), 3);
}

static void (*const cases[])(void) = {follows_a_secret,
                                      keeps_a_value_for_five_minutes,
                                      a_namespace_delays_only_itself,
                                      reissues_weekly_and_for_a_new_ca,
                                      plans_only_what_the_secret_allows,
                                      revokes_a_ticket_when_connections_must_end,
                                      resets_the_fullest_sockets_of_the_heaviest_peer};

static void run_case(void *index) {
    server = fake_kube_new(NULL);
    kube.transport = fake_kube_transport(server);
    secrets = vk_secrets_new(cc_loop_current(), &kube, count_change, NULL);
    cases[*(int *)index]();
    vk_secrets_free(secrets);
    fake_kube_free(server);
    cc_arena_done(&arena);
}

START_TEST(credentials__cases) {
    cc_test_run_virtual(run_case, &_i);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("credentials");

    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, credentials__cases, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("credentials", tests);
}
