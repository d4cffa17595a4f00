/* vk-cocoon/options.c. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "options.h"
#include "support/runner.h"
#include "support/vectors.h"

/* A process environment for one test: name, value, name, value, NULL. */
static const char *lookup(void *ctx, const char *name) {
    for (const char *const *pair = ctx; *pair; pair += 2)
        if (cc_text_equal(pair[0], name))
            return pair[1];
    return cc_text_equal(name, "VK_GUEST_CIDRS") ? "10.92.0.0/14" : NULL;
}

#define VARIABLES(...) ((const char *[]){__VA_ARGS__, NULL})

static int read_identity(const char **variables, struct vk_options *options, struct cc_err *err) {
    struct vk_environment environment = {lookup, variables};
    *options = (struct vk_options){0};
    *err = (struct cc_err){0};
    return vk_options_read_identity(&environment, options, err);
}

static int read_rest(const char **variables, struct vk_options *options, struct cc_err *err) {
    struct vk_environment environment = {lookup, variables};
    *options = (struct vk_options){0};
    *err = (struct cc_err){0};
    return vk_options_read_rest(&environment, options, err);
}

static void expect_identity_error(const char **variables, const char *part) {
    struct vk_options options;
    struct cc_err err;
    ck_assert_int_eq(read_identity(variables, &options, &err), CC_INVALID);
    ck_assert_msg(strstr(err.msg, part), "\"%s\" lacks \"%s\"", err.msg, part);
    vk_options_done(&options);
}

static void expect_rest_error(const char **variables, const char *part) {
    struct vk_options options;
    struct cc_err err;
    ck_assert_int_eq(read_rest(variables, &options, &err), CC_INVALID);
    ck_assert_msg(strstr(err.msg, part), "\"%s\" lacks \"%s\"", err.msg, part);
    vk_options_done(&options);
}

START_TEST(options__identity_has_the_defaults_of_the_table) {
    struct vk_options options;
    struct cc_err err;
    ck_assert_int_eq(read_identity(VARIABLES("VK_NODE_NAME", "", "VK_METRICS_ADDR", ""), &options, &err), CC_OK);
    ck_assert_str_eq(options.node_name, "cocoon-pool");
    ck_assert_str_eq(options.node_ip, "");
    ck_assert_str_eq(options.node_pool, "default");
    ck_assert_str_eq(options.snapshot_cpu_class, "");
    ck_assert_str_eq(options.provider_id, "");
    ck_assert_str_eq(options.metrics_addr, ":9091");
    ck_assert_str_eq(options.peer_addr, ":12501");
    ck_assert_int_eq(options.peer_port, 12501);
    ck_assert_int_eq(options.kubelet_port, 10250);
    ck_assert_str_eq(options.tls_certificate, "/etc/cocoon/vk/tls/vk-kubelet.crt");
    ck_assert_str_eq(options.tls_key, "/etc/cocoon/vk/tls/vk-kubelet.key");
    vk_options_done(&options);
}
END_TEST

START_TEST(options__rest_has_the_defaults_of_the_table) {
    struct vk_options options;
    struct cc_err err;
    ck_assert_int_eq(
        read_rest(VARIABLES("OCI_REGISTRY", "registry.example.com/team", "COCOON_ROOT_DIR", ""), &options, &err),
        CC_OK);
    ck_assert_int_eq(options.reserve_percent, 20);
    ck_assert_str_eq(options.node_cpu, "");
    ck_assert_str_eq(options.node_pods, "256");
    ck_assert_str_eq(options.restore_mode, "auto");
    ck_assert(options.requires_kvm && options.hibernates_on_shutdown && !options.hibernates_on_any_stop);
    ck_assert(!options.registry_less);
    ck_assert_str_eq(options.registry_base.host, "registry.example.com");
    ck_assert_str_eq(options.registry_base.path, "team");
    ck_assert_int_eq(options.chunk_size_mib, 0);
    ck_assert_int_eq(options.transfer_concurrency, 8);
    ck_assert_int_eq(options.pushes_at_once, 1);
    ck_assert(options.has_default_pushes);
    ck_assert_int_eq(options.pulls_at_once, 2);
    ck_assert_int_eq(options.peer_restores_at_once, 2);
    ck_assert_int_eq(options.pull_budget_mib, 2048);
    ck_assert_str_eq(options.cocoon_binary, "/usr/local/bin/cocoon");
    ck_assert_str_eq(options.cocoon_macos_binary, "/usr/local/bin/cocoon-macos");
    ck_assert_str_eq(options.root_directory, "/var/lib/cocoon");
    ck_assert_str_eq(options.leases_path, "/var/lib/cocoon/net/leases.json");
    ck_assert_str_eq(options.control_socket, "/run/cocoon-net/control.sock");
    ck_assert_str_eq(options.staging_directory, "/var/lib/cocoon/vk-staging");
    ck_assert_str_eq(options.snapshot_directory, "/var/lib/cocoon/snapshot/localfile");
    ck_assert_str_eq(options.cgroup_parent, "cocoon.slice");
    ck_assert(!options.host_namespaces);
    vk_options_done(&options);
}
END_TEST

START_TEST(options__kubelet_port_falls_back_silently) {
    static const struct {
        const char *text;
        int port;
    } rows[] = {{"0", 10250}, {"65536", 10250}, {"-1", 10250}, {"abc", 10250}, {"", 10250}, {"10350", 10350}};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct vk_options options;
        struct cc_err err;
        ck_assert_int_eq(read_identity(VARIABLES("VK_KUBELET_PORT", rows[i].text), &options, &err), CC_OK);
        ck_assert_int_eq(options.kubelet_port, rows[i].port);
        vk_options_done(&options);
    }
}
END_TEST

START_TEST(options__peer_addr_needs_a_port) {
    static const char *const bad[] = {"12501", "host", ":", ":0", ":65536", ":x", "::1:80", "[::1]", "a:b:80", ":+80"};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(bad); i++)
        expect_identity_error(VARIABLES("VK_PEER_ADDR", bad[i]), "VK_PEER_ADDR=\"");
    static const char *const good[] = {":12501", "127.0.0.1:1", "[::1]:65535", "host.example:12501"};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(good); i++) {
        struct vk_options options;
        struct cc_err err;
        ck_assert_int_eq(read_identity(VARIABLES("VK_PEER_ADDR", good[i]), &options, &err), CC_OK);
        vk_options_done(&options);
    }
    expect_identity_error(VARIABLES("VK_SNAPSHOT_CPU_CLASS", "-bad"), "VK_SNAPSHOT_CPU_CLASS=\"-bad\"");
    CC_VECTOR("08-10.2");
}
END_TEST

START_TEST(options__names_and_addresses_are_checked) {
    expect_identity_error(VARIABLES("VK_NODE_NAME", "Upper"), "VK_NODE_NAME=\"Upper\"");
    expect_identity_error(VARIABLES("VK_NODE_NAME", "a_b"), "VK_NODE_NAME=\"a_b\"");
    expect_identity_error(VARIABLES("VK_NODE_POOL", "no blanks"), "VK_NODE_POOL=\"no blanks\"");
    expect_identity_error(VARIABLES("VK_NODE_IP", "host1"), "VK_NODE_IP=\"host1\"");
    struct vk_options options;
    struct cc_err err;
    ck_assert_int_eq(read_identity(VARIABLES("VK_NODE_IP", "fd00::1", "VK_NODE_NAME", "host1.example"), &options, &err),
                     CC_OK);
    ck_assert_str_eq(options.node_ip, "fd00::1");
    vk_options_done(&options);
}
END_TEST

START_TEST(options__vnc_password_is_strict_and_never_shown) {
    static const char *const bad[] = {"123456789", "a b", "a\"b", "a\tb", "a\x7f"};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(bad); i++) {
        struct vk_options options;
        struct cc_err err;
        ck_assert_int_eq(read_identity(VARIABLES("COCOON_MACOS_VNC_PASSWORD", bad[i]), &options, &err), CC_INVALID);
        ck_assert_ptr_nonnull(strstr(err.msg, "COCOON_MACOS_VNC_PASSWORD"));
        ck_assert_ptr_null(strstr(err.msg, bad[i]));
        vk_options_done(&options);
    }
    struct vk_options options;
    struct cc_err err;
    ck_assert_int_eq(read_identity(VARIABLES("COCOON_MACOS_VNC_PASSWORD", "12345678"), &options, &err), CC_OK);
    vk_options_done(&options);
}
END_TEST

START_TEST(options__first_fault_is_reported_in_the_order_of_the_contract) {
    expect_identity_error(VARIABLES("VK_NODE_NAME", "X", "VK_SNAPSHOT_CPU_CLASS", "-", "VK_PEER_ADDR", "x",
                                    "COCOON_MACOS_VNC_PASSWORD", "123456789"),
                          "COCOON_MACOS_VNC_PASSWORD");
    expect_identity_error(VARIABLES("VK_NODE_NAME", "X", "VK_SNAPSHOT_CPU_CLASS", "-", "VK_PEER_ADDR", "x"),
                          "VK_PEER_ADDR");
    expect_identity_error(VARIABLES("VK_NODE_NAME", "X", "VK_SNAPSHOT_CPU_CLASS", "-"), "VK_SNAPSHOT_CPU_CLASS");
    expect_rest_error(VARIABLES("VK_NODE_CPU", "x", "VK_RESTORE_MODE", "x", "OCI_REGISTRY", ""), "VK_NODE_CPU");
    expect_rest_error(VARIABLES("VK_RESTORE_MODE", "x", "OCI_REGISTRY", ""), "VK_RESTORE_MODE");
    expect_rest_error(VARIABLES("VK_HIBERNATE_METHOD", "x", "OCI_REGISTRY", ""), "VK_HIBERNATE_METHOD");
}
END_TEST

START_TEST(options__a_removed_variable_is_refused_by_name) {
    static const char *const rows[][2] = {
        {"VK_ORPHAN_POLICY", "destroy"}, {"VK_ORPHAN_POLICY", "alert"}, {"COCOON_K8S_QPS", "0"},
        {"COCOON_K8S_QPS", "-1"},        {"COCOON_K8S_BURST", "9"},
    };
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        char *text cc_cleanup(cc_free_p) = cc_xasprintf("%s has been removed", rows[i][0]);

        expect_rest_error(VARIABLES("OCI_REGISTRY", "none", rows[i][0], rows[i][1]), text);
    }
    expect_rest_error(VARIABLES("COCOON_K8S_BURST", "9", "COCOON_K8S_QPS", "7"),
                      "unset COCOON_K8S_BURST, COCOON_K8S_QPS");
    CC_VECTOR("08-10.3");
    CC_VECTOR("08-10.7");
    CC_VECTOR("08-10.18");
    CC_VECTOR("08-10.19");
}
END_TEST

START_TEST(options__reserve_percent_is_a_whole_number_from_0_to_100) {
    static const char *const bad[] = {"101", "-1", "x", "1.5", " 5"};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(bad); i++)
        expect_rest_error(VARIABLES("OCI_REGISTRY", "none", "VK_RESERVE_PERCENT", bad[i]), "must be 0-100");
    expect_rest_error(VARIABLES("OCI_REGISTRY", "none", "VK_RESERVE_PERCENT", "x"),
                      "parse VK_RESERVE_PERCENT=\"x\": must be 0-100");
    CC_VECTOR("08-10.4");
}
END_TEST

START_TEST(options__registry_is_required_and_none_is_explicit) {
    expect_rest_error(VARIABLES("OCI_REGISTRY", ""), "OCI_REGISTRY must be set");
    expect_rest_error(VARIABLES(NULL), "OCI_REGISTRY must be set");
    CC_VECTOR("08-10.5");
    struct vk_options options;
    struct cc_err err;
    ck_assert_int_eq(read_rest(VARIABLES("OCI_REGISTRY", "none"), &options, &err), CC_OK);
    ck_assert(options.registry_less);
    ck_assert_str_eq(options.registry, "");
    vk_options_done(&options);
    expect_rest_error(VARIABLES("OCI_REGISTRY", "https://registry.example.com"), "OCI_REGISTRY");
}
END_TEST

START_TEST(options__malformed_numbers_are_fatal_with_their_range) {
    static const char *const names[] = {"SNAPSHOT_CHUNK_SIZE_MIB",   "SNAPSHOT_TRANSFER_CONCURRENCY",
                                        "SNAPSHOT_PULL_BUDGET_MIB",  "SNAPSHOT_PUSH_CONCURRENCY",
                                        "SNAPSHOT_PULL_CONCURRENCY", "SNAPSHOT_PEER_CONCURRENCY"};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(names); i++) {
        expect_rest_error(VARIABLES("OCI_REGISTRY", "none", names[i], "many"), names[i]);
        expect_rest_error(VARIABLES("OCI_REGISTRY", "none", names[i], "-1"), "from 0 to ");
    }
    expect_rest_error(VARIABLES("OCI_REGISTRY", "none", "VK_NODE_MEM", "12 Gi"), "VK_NODE_MEM=\"12 Gi\"");
    expect_rest_error(VARIABLES("OCI_REGISTRY", "none", "VK_NODE_CPU", "-2"), "VK_NODE_CPU=\"-2\"");
    struct vk_options options;
    struct cc_err err;
    ck_assert_int_eq(
        read_rest(VARIABLES("OCI_REGISTRY", "none", "SNAPSHOT_TRANSFER_CONCURRENCY", "0", "SNAPSHOT_PUSH_CONCURRENCY",
                            "3", "SNAPSHOT_PULL_CONCURRENCY", "0", "SNAPSHOT_PEER_CONCURRENCY", "64"),
                  &options, &err),
        CC_OK);
    ck_assert_int_eq(options.pushes_at_once, 3);
    ck_assert(!options.has_default_pushes);
    ck_assert_int_eq(options.pulls_at_once, 2);
    ck_assert_int_eq(options.peer_restores_at_once, 64);
    ck_assert_int_eq(options.transfer_concurrency, 8);
    vk_options_done(&options);
}
END_TEST

START_TEST(options__the_read_back_of_a_base_is_deferred_by_default) {
    struct vk_options options;
    struct cc_err err;
    ck_assert_int_eq(read_rest(VARIABLES("OCI_REGISTRY", "none"), &options, &err), CC_OK);
    ck_assert(options.base_check == CC_BASE_CHECK_DEFERRED && options.cache_mib == 4096);
    ck_assert_int_eq(options.cache_free_percent, 20);
    ck_assert_int_eq(options.copy_interval_s, 3600);
    expect_rest_error(VARIABLES("OCI_REGISTRY", "none", "VK_COPY_INTERVAL_SECONDS", "1h"), "VK_COPY_INTERVAL_SECONDS");
    vk_options_done(&options);
    ck_assert_int_eq(
        read_rest(VARIABLES("OCI_REGISTRY", "none", "SNAPSHOT_BASE_CHECK", "Content", "SNAPSHOT_CACHE_MIB", "0"),
                  &options, &err),
        CC_OK);
    ck_assert(options.base_check == CC_BASE_CHECK_CONTENT && options.cache_mib == 0);
    vk_options_done(&options);
    expect_rest_error(VARIABLES("OCI_REGISTRY", "none", "SNAPSHOT_BASE_CHECK", "size"), "must be deferred or content");
    expect_rest_error(VARIABLES("OCI_REGISTRY", "r.example", "SNAPSHOT_ENCRYPTION", "true"), "must be Off, Encrypt or");
    expect_rest_error(VARIABLES("OCI_REGISTRY", "none", "SNAPSHOT_ENCRYPTION", "Encrypt"), "needs a registry");
}
END_TEST

START_TEST(options__staging_is_not_where_the_guests_are) {
    expect_rest_error(VARIABLES("OCI_REGISTRY", "none", "VK_STAGING_DIR", "/var/lib/cocoon/"),
                      "VK_STAGING_DIR /var/lib/cocoon/ must not be, or contain, COCOON_ROOT_DIR /var/lib/cocoon");
    expect_rest_error(VARIABLES("OCI_REGISTRY", "none", "VK_STAGING_DIR", "/"), "VK_STAGING_DIR");
    expect_rest_error(VARIABLES("OCI_REGISTRY", "none", "VK_STAGING_DIR", "/a", "COCOON_ROOT_DIR", "/a/b"),
                      "COCOON_ROOT_DIR /a/b");
    struct vk_options options;
    struct cc_err err;
    ck_assert_int_eq(read_rest(VARIABLES("OCI_REGISTRY", "none", "VK_STAGING_DIR", "/var/lib/coco"), &options, &err),
                     CC_OK);
    vk_options_done(&options);
}
END_TEST

START_TEST(options__booleans_and_the_control_socket) {
    static const struct {
        const char *text;
        bool value;
    } rows[] = {{"1", true}, {"true", true}, {"0", false}, {"", false}, {"yes", false}};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct vk_options options;
        struct cc_err err;
        ck_assert_int_eq(read_rest(VARIABLES("OCI_REGISTRY", "none", "VK_HOST_NAMESPACES", rows[i].text,
                                             "VK_COCOON_NET_CONTROL_SOCKET", "none"),
                                   &options, &err),
                         CC_OK);
        ck_assert(options.host_namespaces == rows[i].value);
        ck_assert_ptr_null(options.control_socket);
        vk_options_done(&options);
    }
}
END_TEST

START_TEST(options__host_node_shutdown_and_owner_check) {
    struct vk_options options;
    struct cc_err err;
    expect_identity_error(VARIABLES("VK_HOST_NODE_NAME", "Not a name"), "VK_HOST_NODE_NAME");
    expect_identity_error(VARIABLES("VK_HOST_NODE_NAME", "a", "VK_NODE_NAME", "a"), "differs from VK_NODE_NAME");
    ck_assert_int_eq(read_identity(VARIABLES("VK_HOST_NODE_NAME", "metal-1"), &options, &err), CC_OK);
    ck_assert_str_eq(options.host_node_name, "metal-1");
    vk_options_done(&options);
    ck_assert_int_eq(read_rest(VARIABLES("OCI_REGISTRY", "none", "VK_SNAPSHOT_OWNER_CHECK", "no"), &options, &err),
                     CC_OK);
    ck_assert(options.checks_snapshot_owner);
    vk_options_done(&options);
    ck_assert_int_eq(read_rest(VARIABLES("OCI_REGISTRY", "none", "VK_SNAPSHOT_OWNER_CHECK", "false",
                                         "VK_HIBERNATE_ON_SHUTDOWN", "false"),
                               &options, &err),
                     CC_OK);
    ck_assert(!options.checks_snapshot_owner && !options.hibernates_on_shutdown && !options.hibernates_on_any_stop);
    vk_options_done(&options);
    ck_assert_int_eq(read_rest(VARIABLES("OCI_REGISTRY", "none", "VK_HIBERNATE_ON_SHUTDOWN", "always"), &options, &err),
                     CC_OK);
    ck_assert(options.hibernates_on_shutdown && options.hibernates_on_any_stop);
    vk_options_done(&options);
    expect_identity_error(VARIABLES("VK_KUBELET_BIND_ADDRESS", "127.0.0.1:1"), "must be an IPv4 address");
    ck_assert_int_eq(read_identity(VARIABLES("VK_KUBELET_BIND_ADDRESS", "127.0.0.1"), &options, &err), CC_OK);
    ck_assert_str_eq(options.kubelet_host, "127.0.0.1");
    vk_options_done(&options);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("options");
    tcase_add_test(tests, options__identity_has_the_defaults_of_the_table);
    tcase_add_test(tests, options__rest_has_the_defaults_of_the_table);
    tcase_add_test(tests, options__kubelet_port_falls_back_silently);
    tcase_add_test(tests, options__peer_addr_needs_a_port);
    tcase_add_test(tests, options__names_and_addresses_are_checked);
    tcase_add_test(tests, options__vnc_password_is_strict_and_never_shown);
    tcase_add_test(tests, options__first_fault_is_reported_in_the_order_of_the_contract);
    tcase_add_test(tests, options__a_removed_variable_is_refused_by_name);
    tcase_add_test(tests, options__reserve_percent_is_a_whole_number_from_0_to_100);
    tcase_add_test(tests, options__registry_is_required_and_none_is_explicit);
    tcase_add_test(tests, options__malformed_numbers_are_fatal_with_their_range);
    tcase_add_test(tests, options__the_read_back_of_a_base_is_deferred_by_default);
    tcase_add_test(tests, options__staging_is_not_where_the_guests_are);
    tcase_add_test(tests, options__booleans_and_the_control_socket);
    tcase_add_test(tests, options__host_node_shutdown_and_owner_check);
    return cc_test_main("options", tests);
}
