/* Which servers the node asks for its guests, and what it does when one fails. The servers are sockets on loopback. */
#include <check.h>
#include <ftw.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "aio/io.h"
#include "base/text.h"
#include "dns/resolver.h"
#include "support/fiber_test.h"
#include "support/runner.h"

#define POD "search cocoon-node.svc.k.local svc.k.local k.local bad..name Corp.Example.\nnameserver 10.96.0.10\n"
#define HOST "#nameserver 192.0.2.9\nnameserver\nnameserver ::1\nnameserver\t 192.0.2.1\r\nnameserver 192.0.2.2 # last"
#define STUB "nameserver 127.0.0.53\n"

static struct cc_arena arena;

static void free_arena(void) {
    cc_arena_done(&arena);
}

static void put(const char *root, const char *path, const char *text) {
    char *whole = cc_arena_printf(&arena, "%s/%s", root, path);

    for (char *slash = strchr(whole + strlen(root), '/'); slash; slash = strchr(slash + 1, '/'))
        mkdir(cc_arena_printf(&arena, "%.*s", (int)(slash - whole), whole), 0700);
    FILE *file = fopen(whole, "w");

    ck_assert(file && fputs(text, file) >= 0 && fclose(file) == 0);
}

static int remove_entry(const char *path, const struct stat *, int, struct FTW *) {
    return remove(path);
}

static const char *describe(struct vk_destinations servers) {
    const char *text = "";

    for (size_t i = 0; i < servers.count; i++)
        text = cc_arena_printf(&arena, "%s %x", text, servers.items[i].first);
    return text;
}

static const struct {
    const char *pod, *host, *resolved; /* the files; NULL = none */
    uint32_t cluster_dns, upstream;    /* the settings; 0 = none */
    const char *cluster, *domain, *others, *for_guests;
    bool asks_cluster_first;
} choices[] = {
    {POD, HOST, NULL, 0, 0, " a60000a", "k.local", " c0000201 c0000202", "10.96.0.10", true},
    {POD, HOST, NULL, 0x0a600063, 0xc0000263, " a600063", "k.local", " c0000263", "192.0.2.99", false},
    {HOST, HOST, NULL, 0, 0, "", NULL, " c0000201 c0000202", "192.0.2.1,192.0.2.2", false},
    {NULL, HOST, NULL, 0x0a600063, 0, " a600063", "cluster.local", " c0000201 c0000202", "10.96.0.99", true},
    {NULL, STUB, HOST, 0, 0, "", NULL, " 7f000035", "192.0.2.1,192.0.2.2", false},
    {NULL, STUB, NULL, 0, 0, "", NULL, " 7f000035", "127.0.0.1", false},
};

START_TEST(dns_servers__all_are_the_administrators) {
    char root[] = "/tmp/cocoon-dns-XXXXXX";
    struct vk_destination cluster = {choices[_i].cluster_dns, choices[_i].cluster_dns, 53};
    struct vk_destination upstream = {choices[_i].upstream, choices[_i].upstream, 53};
    struct vk_guest_network_options options = {.cluster_dns = {&cluster, cluster.first != 0},
                                               .dns_upstreams = {&upstream, upstream.first != 0},
                                               .cluster_domain = ""};

    ck_assert_ptr_nonnull(mkdtemp(root));
    struct vk_dns_roots roots = {root, choices[_i].pod ? cc_arena_printf(&arena, "%s/pod", root) : NULL};

    put(root, "pod/etc/resolv.conf", cc_text_or(choices[_i].pod, POD));
    put(root, "run/systemd/resolve/resolv.conf", cc_text_or(choices[_i].resolved, ""));
    put(root, "etc/real", choices[_i].host);
    ck_assert_int_eq(symlink("/etc/real", cc_arena_printf(&arena, "%s/etc/resolv.conf", root)), 0);
    struct vk_dns_servers servers = vk_dns_servers_find(&options, roots, &arena);
    const char *for_guests = vk_dns_servers_for_guests(&options, roots, &arena);

    struct vk_dns_servers later = vk_dns_servers_find(&options, roots, &arena);

    put(root, "etc/real", "nameserver 192.0.2.7\n");
    vk_dns_servers_refresh(&later, &options, roots);
    put(root, "etc/real", "");
    vk_dns_servers_refresh(&later, &options, roots);
    ck_assert_str_eq(describe(later.others), upstream.first != 0 ? choices[_i].others : " c0000207");
    ck_assert_int_eq(nftw(root, remove_entry, 4, FTW_DEPTH | FTW_PHYS), 0);
    ck_assert_str_eq(describe(servers.cluster), choices[_i].cluster);
    ck_assert_pstr_eq(servers.cluster_domain, choices[_i].domain);
    ck_assert_str_eq(describe(servers.others), choices[_i].others);
    ck_assert_int_eq(servers.asks_cluster_first, choices[_i].asks_cluster_first);
    ck_assert_str_eq(for_guests, choices[_i].for_guests);
    ck_assert_uint_eq(servers.search.count, cc_text_equal(choices[_i].pod, POD));
    ck_assert(servers.search.count == 0 || cc_text_equal(servers.search.items[0], "corp.example"));
}
END_TEST

/* --- failures ----------------------------------------------------------------------------------------------------- */

enum { DOWN = -1, SILENT = -2 };
struct server {
    int fd, code; /* for a name outside the cluster, or DOWN or SILENT */
    size_t asked;
    struct vk_destination address;
    struct cc_fiber *fiber;
};

CC_YIELDS static void serve(void *arg) {
    struct server *server = arg;

    while (cc_io_wait(server->fd, CC_IO_READ, NULL) == 0) {
        uint8_t bytes[VK_DNS_UDP_BYTES_MAX];
        struct sockaddr_in peer;
        struct vk_dns_query query;
        struct cc_buf response cc_cleanup(cc_buf_done) = {0};
        ssize_t count =
            recvfrom(server->fd, bytes, sizeof bytes, 0, (struct sockaddr *)&peer, &(socklen_t){sizeof peer});

        ck_assert(count > 0 && vk_dns_query_parse(bytes, (size_t)count, &arena, &query));
        bool is_searched = cc_text_ends_with(query.name, ".empty.example");
        bool is_outside = !cc_text_ends_with(query.name, ".k.local");
        int code = is_outside ? server->code : ns_r_nxdomain;

        server->asked += is_outside && !is_searched;
        cc_buf_init(&response, NS_PACKETSZ);
        vk_dns_response_write(&query, &(struct vk_dns_response){.code = is_searched ? ns_r_noerror : code}, &response);
        ck_assert(sendto(server->fd, response.data, response.len, 0, (struct sockaddr *)&peer, sizeof peer) > 0);
    }
}

/* A server that is down is connected to itself, so that its port stays reserved and refuses all others. */
static void start(struct server *server, int code) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

    *server = (struct server){.fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0), .code = code};
    ck_assert(server->fd >= 0 && bind(server->fd, (struct sockaddr *)&address, sizeof address) == 0 &&
              getsockname(server->fd, (struct sockaddr *)&address, &(socklen_t){sizeof address}) == 0);
    ck_assert(code != DOWN || connect(server->fd, (struct sockaddr *)&address, sizeof address) == 0);
    server->address = (struct vk_destination){INADDR_LOOPBACK, INADDR_LOOPBACK, ntohs(address.sin_port)};
    server->fiber = code < 0 ? NULL : cc_fiber_start(cc_loop_current(), "server", serve, server);
}

static void stop(struct server *server) {
    cc_fiber_join_p(&server->fiber);
    close(server->fd);
}

CC_NO_YIELD static bool find_guest([[maybe_unused]] void *ctx, [[maybe_unused]] uint32_t source,
                                   struct vk_firewall_client *ret) {
    *ret = (struct vk_firewall_client){.namespace = "team", .may_use_dns = true, .may_resolve_services = true};
    return true;
}

static const struct failure {
    int cluster, host, result;
    size_t asked_of_host;
} failures[] = {
    {ns_r_noerror, ns_r_nxdomain, ns_r_noerror, 0},  {ns_r_nxdomain, ns_r_noerror, ns_r_nxdomain, 0},
    {ns_r_servfail, ns_r_noerror, ns_r_servfail, 0}, {DOWN, ns_r_noerror, ns_r_noerror, 1},
    {DOWN, ns_r_nxdomain, ns_r_servfail, 1},         {DOWN, DOWN, ns_r_servfail, 0},
};

CC_YIELDS static void resolve(void *arg) {
    static const struct vk_dns_guests_ops ops = {.find = find_guest};
    const struct failure *row = arg;
    struct server cluster, host;

    start(&cluster, row->cluster);
    start(&host, row->host);
    struct vk_dns_resolver resolver = {
        .clients = {.loop = cc_loop_current(), .guests = {&ops, NULL}},
        .servers = &(struct vk_dns_servers){.cluster_domain = "k.local", .asks_cluster_first = true},
        .cluster.servers = &(struct vk_destinations){&cluster.address, 1},
        .others.servers = &(struct vk_destinations){&host.address, 1}};
    struct vk_dns_query query = {.name = "wiki.corp.example", .type = ns_t_a};

    ck_assert_int_eq(vk_dns_resolve(&resolver, vk_dns_clients_find(&resolver.clients, 1), &query, &arena).code,
                     row->result);
    ck_assert_uint_eq(host.asked, row->asked_of_host);
    vk_dns_clients_done(&resolver.clients);
    stop(&cluster);
    stop(&host);
}

START_TEST(dns_servers__the_hosts_stand_in_only_for_a_silent_cluster) {
    cc_test_run(resolve, (void *)&failures[_i]);
}
END_TEST

/* A zone of the search list has no record for any name, and never says that one does not exist. */
CC_YIELDS static void resolve_with_an_empty_zone([[maybe_unused]] void *arg) {
    static const struct vk_dns_guests_ops ops = {.find = find_guest};
    struct vk_dns_servers servers = {.cluster_domain = "k.local", .asks_cluster_first = true};
    struct server cluster;

    cc_strlist_add(&servers.search, &arena, "empty.example");
    start(&cluster, ns_r_nxdomain);
    struct vk_dns_resolver resolver = {.clients = {.loop = cc_loop_current(), .guests = {&ops, NULL}},
                                       .servers = &servers,
                                       .cluster.servers = &(struct vk_destinations){&cluster.address, 1}};
    struct vk_dns_query query = {.name = "example.com", .type = ns_t_a};

    ck_assert_int_eq(vk_dns_resolve(&resolver, vk_dns_clients_find(&resolver.clients, 1), &query, &arena).code,
                     ns_r_noerror);
    ck_assert_uint_eq(cluster.asked, 1);
    vk_dns_clients_done(&resolver.clients);
    stop(&cluster);
}

START_TEST(dns_servers__the_search_passes_an_empty_response) {
    cc_test_run(resolve_with_an_empty_zone, NULL);
}
END_TEST

/* Another lookup is waiting for the check of the cluster's DNS, which has been silent. */
CC_YIELDS static void resolve_beside_a_check([[maybe_unused]] void *arg) {
    static const struct vk_dns_guests_ops ops = {.find = find_guest};
    struct server cluster, host;

    start(&cluster, SILENT);
    start(&host, ns_r_noerror);
    struct vk_dns_resolver resolver = {
        .clients = {.loop = cc_loop_current(), .guests = {&ops, NULL}},
        .servers = &(struct vk_dns_servers){.cluster_domain = "k.local", .asks_cluster_first = true},
        .cluster.servers = &(struct vk_destinations){&cluster.address, 1},
        .others.servers = &(struct vk_destinations){&host.address, 1},
        .is_cluster_suspect = true,
        .is_cluster_probed = true,
        .is_cluster_silent = true};
    struct vk_dns_query query = {.name = "example.com", .type = ns_t_a};
    const struct vk_dns_client *client = vk_dns_clients_find(&resolver.clients, 1);

    ck_assert_int_eq(vk_dns_resolve(&resolver, client, &query, &arena).code, ns_r_noerror);
    ck_assert_int_eq(recv(cluster.fd, &(char){0}, 1, 0), -1);

    cluster.code = ns_r_nxdomain;
    cluster.fiber = cc_fiber_start(cc_loop_current(), "server", serve, &cluster);
    resolver.is_cluster_probed = false;
    ck_assert_int_eq(vk_dns_resolve(&resolver, client, &query, &arena).code, ns_r_nxdomain);
    ck_assert(!resolver.is_cluster_suspect && host.asked == 1);
    vk_dns_clients_done(&resolver.clients);
    stop(&cluster);
    stop(&host);
}

START_TEST(dns_servers__a_silent_cluster_is_passed_over_until_it_responds) {
    cc_test_run(resolve_beside_a_check, NULL);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("dns_servers");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, NULL, free_arena);
    tcase_add_loop_test(tcase, dns_servers__all_are_the_administrators, 0, CC_ARRAY_LENGTH(choices));
    tcase_add_loop_test(tcase, dns_servers__the_hosts_stand_in_only_for_a_silent_cluster, 0, CC_ARRAY_LENGTH(failures));
    tcase_add_test(tcase, dns_servers__the_search_passes_an_empty_response);
    tcase_add_test(tcase, dns_servers__a_silent_cluster_is_passed_over_until_it_responds);
    suite_add_tcase(suite, tcase);
    return cc_test_suite_main(suite);
}
