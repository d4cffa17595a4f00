/* Transactions and connection tracking on the kernel, in a network namespace of this process. */
#include <arpa/inet.h>
#include <check.h>
#include <sched.h>
#include <stdio.h>

#include "aio/fiber.h"
#include "aio/io.h"
#include "aio/loop.h"
#include "base/alloc.h"
#include "base/text.h"
#include "firewall/batch.h"
#include "firewall/nft.h"
#include "firewall/render.h"
#include "firewall/unused.h"
#include "support/privileges.h"
#include "support/runner.h"

#define SHELL "PATH=$PATH:/usr/sbin:/sbin; "
/* Without what depends on the time, and the types of sets, which nft prints as they were declared. */
#define LIST SHELL "nft list ruleset | sed -E 's/ expires [0-9a-z]+//g; /^\t\ttype(of)? [^;]*$/d'"
#define LOOPBACK 0x7F000100U

static int fds[2];

static char *output_of(const char *command) {
    FILE *pipe = popen(command, "r");
    char *text = NULL;
    ssize_t count = getdelim(&text, &(size_t){0}, '\0', pipe);

    ck_assert_int_eq(pclose(pipe), 0);
    text[count > 0 ? count : 0] = '\0';
    return text;
}

static void apply_with_nft(const char *script) {
    FILE *pipe = popen(SHELL "nft -f -", "w");

    fputs(script, pipe);
    ck_assert_int_eq(pclose(pipe), 0);
}

static void apply(const char *script) {
    struct cc_err err = {0};
    int rc = vk_batch_apply(fds[0], script, &err);

    ck_assert_msg(rc == 0, "%s", err.msg);
}

static void set_up(void) {
    ck_assert_int_eq(unshare(CLONE_NEWNET), 0);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(fds); i++)
        ck_assert_int_eq(vk_netlink_open(NETLINK_NETFILTER, 0, &fds[i], NULL), 0);
}

static void tear_down(void) {
    close(fds[0]);
    close(fds[1]);
}

static const struct cc_addresses *ranges(uint32_t first, uint32_t count, uint32_t length) {
    struct cc_address_builder builder = {0};

    for (uint32_t i = 0; i < count; i++)
        cc_addresses_add(&builder, first + 2 * i * length, first + (2 * i + 1) * length - 1);
    return cc_addresses_finish(&builder);
}

static struct vk_firewall_guest *add_guest(struct vk_model *model, const char *name, uint8_t port) {
    struct vk_firewall_guest *guest = vk_model_add(model, name);

    guest->policy = CC_POLICY_KNOWN;
    guest->bindings = CC_NEW(struct vk_binding);
    guest->bindings->port = port;
    snprintf(guest->bindings->mac, sizeof guest->bindings->mac, "fe:0a:00:09:00:%02x", port);
    vk_model_assign(model, guest->bindings, 0x0A000000U + port);
    return guest;
}

static void add_policies(struct vk_firewall_guest *guest) {
    const struct cc_rule rules[] = {{ranges(0x01000000, 300, 1), CC_IP_TCP, 80, 80},
                                    {ranges(0x02000000, 300, 20), CC_IP_UDP, 1000, 2000},
                                    {ranges(0x03000000, 1, 1), CC_IP_SCTP, 0, UINT16_MAX},
                                    {ranges(0x04000001, 1, 9), CC_IP_ANY, 0, UINT16_MAX}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rules); i++) {
        guest->rules.directions[i % CC_DIRECTIONS].is_isolated = true;
        cc_rule_list_add(&guest->rules.directions[i % CC_DIRECTIONS].allowed, rules[i]);
        cc_addresses_unref(rules[i].peers);
    }
    vk_domains_set_list(&guest->domains, guest->name, "{}");
    vk_domains_add(&guest->domains, (struct vk_resolved){0x05060708, 443}, (struct cc_mono){0}, 300000);
}

static const struct cc_pod *pod_in(const char *namespace) {
    struct cc_pod *pod = CC_NEW(struct cc_pod);

    pod->base.references = 1;
    pod->base.meta.namespace = namespace;
    return pod;
}

/* The whole tables with a closed gate, then changes to sets and chains, then deletions. */
static void render_scripts(bool is_enforced, char *ret[3]) {
    struct vk_destination places[] = {{0xC6336401, 0xC6336409, 0}, {0xC6336420, 0xC6336420, 8080}};
    struct cc_allowance allowed[] = {{.range = {0xC6336420, 0xC6336420}, .port = 8080},
                                     {.from = "team", .kind = CC_ALLOW_HOSTS}};
    const struct vk_guest_network_options settings = {.mode = is_enforced ? VK_GUEST_NETWORK_ENFORCE
                                                                          : VK_GUEST_NETWORK_AUDIT,
                                                      .activator_namespace = "system",
                                                      .metadata = {places, 1},
                                                      .allowed = {allowed, CC_ARRAY_LENGTH(allowed)},
                                                      .cluster_dns = {places + 1, 1}};
    struct vk_link links[] = {{.index = 5, .name = "guests-0", .address = 0x0A000001, .mask = 0xFFFFFF00},
                              {.index = 7, .bridge = 5}};
    struct vk_model model cc_cleanup(vk_model_done) = {
        .settings = &settings, .agent_ports = {10250, 9091, 12501}, .dns_port = 5353, .is_gate_closed = true};
    struct vk_script *script = vk_script_new();
    struct vk_firewall_guest *guest = add_guest(&model, "isolated", 7);

    vk_model_set_hosts(&model, ranges(0xCB007101, 1, 3));
    vk_model_set_links(&model, &(struct vk_links){links, CC_ARRAY_LENGTH(links)});
    cc_strlist_add(&model.gated.names, &model.gated.arena, links[0].name);
    add_policies(guest);
    add_guest(&model, "open", 8);
    guest->pod = pod_in("team");
    guest->ticket = (struct vk_ticket){.pod = pod_in("team"), .number = 1, .is_admitted = true};
    model.can_check_names = is_enforced; /* without a queue, because nft cannot write the iptables target */
    model.can_write_packets = vk_nft_can_write_packets(fds[0]) && !is_enforced;
    ret[0] = vk_render(&model, script, (struct cc_mono){0});
    ck_assert(cc_text_contains(ret[0], "tcp dport 20000-29999"));
    ck_assert(cc_text_contains(ret[0], "tcp window set") == model.can_write_packets);
    ck_assert(cc_text_contains(ret[0], "redirect to :843"));
    ck_assert(cc_text_contains(ret[0], "ct label set") == is_enforced);
    model.is_gate_closed = false;
    vk_model_set_hosts(&model, ranges(0xCB007101, 2, 1));
    vk_domains_add(&guest->domains, (struct vk_resolved){0x05060709, 80}, (struct cc_mono){0}, 200000);
    ret[1] = vk_render(&model, script, (struct cc_mono){0});
    vk_model_remove(&model, guest);
    ret[2] = vk_render(&model, script, (struct cc_mono){0});
    vk_script_free(script);
}

static void expect_same_lines(const char *found, const char *expected) {
    size_t line = 0, at = 0;

    for (; found[at] && found[at] == expected[at]; at++)
        line = found[at] == '\n' ? at + 1 : line;
    ck_assert_msg(found[at] == expected[at], "found:\n%.200s\nexpected:\n%.200s", found + line, expected + line);
}

START_TEST(batch__installs_what_nft_does) {
    char *scripts[3], *expected[3];

    render_scripts(_i, scripts);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(scripts); i++) {
        apply_with_nft(scripts[i]);
        expected[i] = output_of(LIST);
        ck_assert(cc_text_contains(expected[i], "chain port_8"));
        ck_assert(cc_text_contains(expected[i], "prox") == (i < 2));
    }
    for (size_t i = 0; i < CC_ARRAY_LENGTH(scripts); i++) {
        apply(scripts[i]);
        char *found cc_cleanup(cc_free_p) = output_of(LIST);

        expect_same_lines(found, expected[i]);
        free(expected[i]);
        free(scripts[i]);
    }
}
END_TEST

START_TEST(batch__installs_the_queue_of_a_guest_with_a_credential) {
    const struct vk_guest_network_options settings = {.mode = VK_GUEST_NETWORK_ENFORCE};
    struct vk_model model cc_cleanup(vk_model_done) = {
        .settings = &settings, .agent_ports = {10250, 9091, 12501}, .can_check_names = true};
    struct vk_firewall_guest *guest = add_guest(&model, "listed", 7);
    struct vk_script *script = vk_script_new();

    vk_model_set_hosts(&model, NULL);
    vk_domains_set_list(&guest->domains, guest->name, "{}");
    guest->queue = 1;
    ck_assert_int_eq(vk_nft_probe_name_rules(fds[0], &model.uses_xt_queue, &(struct cc_err){0}), 0);
    guest->ticket = (struct vk_ticket){.pod = pod_in("team"), .number = 1, .is_admitted = true};
    char *text cc_cleanup(cc_free_p) = vk_render(&model, script, (struct cc_mono){0});

    ck_assert(cc_text_contains(text, model.uses_xt_queue ? "xt NFQUEUE to 1" : "queue to 1") &&
              cc_text_contains(text, "names_from_proxy"));
    apply(text);
    vk_script_free(script);
}
END_TEST

START_TEST(batch__an_error_applies_nothing) {
    static const struct {
        const char *rule;
        int repeats, code;
    } cases[] = {{"ip ttl 1 accept", 1, CC_INVALID},     {"tcp dport 65536 accept", 1, CC_INVALID},
                 {"ip saddr 1.2.3 drop", 1, CC_INVALID}, {"tcp dport { 1, 2 drop", 1, CC_INVALID},
                 {"ct state != new", 1, CC_INVALID},     {"goto missing", 1, CC_IO},
                 {"goto missing", 1000, CC_IO}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(cases); i++) {
        struct cc_buf script cc_cleanup(cc_buf_done);
        struct cc_err err = {0};

        cc_buf_init(&script, 1 << 20);
        cc_buf_puts(&script, "add table inet t\nadd chain inet t c\n");
        for (int k = 0; k < cases[i].repeats; k++)
            cc_buf_printf(&script, "add rule inet t c %s\n", cases[i].rule);
        ck_assert_int_eq(vk_batch_apply(fds[0], script.data, &err), cases[i].code);
        ck_assert(cc_text_contains(err.msg, "command 3:"));
        apply("add table inet next\n");
    }
    char *tables cc_cleanup(cc_free_p) = output_of(SHELL "nft list tables");

    ck_assert_str_eq(tables, "table inet next\n");
}
END_TEST

static void send_datagram(uint32_t from, uint32_t to) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(LOOPBACK + from)};
    int fd = socket(AF_INET, SOCK_DGRAM, 0);

    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, sizeof address), 0);
    address =
        (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(9), .sin_addr.s_addr = htonl(LOOPBACK + to)};
    ck_assert_int_eq(sendto(fd, "", 1, 0, (struct sockaddr *)&address, sizeof address), 1);
    close(fd);
}

static void scan(struct vk_unused *unused, uint32_t released) {
    const struct cc_addresses *ends cc_cleanup(cc_addresses_unref_p) = ranges(LOOPBACK + released, 1, 1);

    ck_assert_int_eq(vk_unused_scan(unused, fds, (struct vk_connection_filter){.either_end = ends}, NULL), 0);
}

static void check_unused(void *ctx CC_UNUSED) {
    struct vk_unused unused cc_cleanup(vk_unused_done) = {0};

    free(output_of(SHELL "ip link set lo up"));
    ck_assert(!vk_unused_take(&unused, LOOPBACK + 1));
    scan(&unused, 1);
    send_datagram(1, 2);
    send_datagram(3, 4);
    scan(&unused, 1);
    apply_with_nft("flush ruleset\ntable ip nat { chain out { type nat hook output priority -100; "
                   "ip daddr 127.0.1.20 dnat to 127.0.1.8; }; chain post { type nat hook postrouting priority 100; "
                   "ip saddr 127.0.1.7 snat to 127.0.1.21; }; }\n");
    send_datagram(5, 6);
    send_datagram(7, 20);
    for (uint32_t i = 1; i <= 9; i++)
        ck_assert_msg(vk_unused_take(&unused, LOOPBACK + i) == (i < 3 || i > 8), "address %u", i);
    ck_assert(!vk_unused_take(&unused, LOOPBACK + 1));
    ck_assert(!vk_unused_take(&unused, LOOPBACK + VK_UNUSED_BLOCK_SIZE));
    for (uint32_t i = 1; i <= VK_UNUSED_BLOCKS; i++)
        scan(&unused, i * VK_UNUSED_BLOCK_SIZE);
    ck_assert(!vk_unused_take(&unused, LOOPBACK + 9));
    ck_assert(vk_unused_take(&unused, LOOPBACK + VK_UNUSED_BLOCK_SIZE));
}

START_TEST(unused__only_addresses_without_a_connection) {
    struct cc_loop *loop = cc_loop_new();

    cc_fiber_detach(cc_fiber_start(loop, "test", check_unused, NULL));
    cc_loop_run(loop);
    cc_work_shutdown();
    cc_loop_free(loop);
}
END_TEST

static bool gain_capabilities(void) {
    uid_t user = geteuid();

    if (cc_test_can_unshare_network())
        return true;
    FILE *map = unshare(CLONE_NEWUSER) == 0 ? fopen("/proc/self/uid_map", "we") : NULL;

    return map && fprintf(map, "0 %u 1", user) > 0 && fclose(map) == 0 && cc_test_can_unshare_network();
}

int main(void) {
    if (!cc_test_needs(gain_capabilities(), "CAP_SYS_ADMIN and CAP_NET_ADMIN, or a user namespace"))
        return 0;
    TCase *tests = tcase_create("firewall_kernel");

    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, batch__installs_what_nft_does, 0, 2);
    tcase_add_test(tests, batch__installs_the_queue_of_a_guest_with_a_credential);
    tcase_add_test(tests, batch__an_error_applies_nothing);
    tcase_add_test(tests, unused__only_addresses_without_a_connection);
    return cc_test_main("firewall_kernel", tests);
}
