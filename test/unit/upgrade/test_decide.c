/* Whether an upgrade would harm the fleet. test/integration/test_upgrade_check.py reads real manifests. */
#include "upgrade/decide.h"

#include <check.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/encryption_mode.h"
#include "meta/guest_network.h"
#include "meta/local_capture.h"
#include "meta/platform.h"
#include "support/runner.h"

#define PREPARED "--guest-range=10.92.0.0/14 VK_GUEST_CIDRS=10.92.0.0/14 "
#define ELSEWHERE "--guest-range=10.60.0.0/16 VK_GUEST_CIDRS=10.60.0.0/16 "
#define ENFORCE "REQUIRE_GUEST_FIREWALL=true "
#define ENCRYPT "REQUIRE_ENCRYPTION=true SNAPSHOT_ENCRYPTION=Encrypt "
#define DECRYPT "SNAPSHOT_ENCRYPTION=DecryptOnly "
#define ALLOW "VK_GUEST_ALLOW="
#define SUBNET(second) (10U << 24 | (second) << 16)

static const struct row {
    const char *installed, *wanted; /* the workloads' settings; NULL = uninstalled */
    /* A letter for each Node: a audits, e enforces, f has no firewall, k has keys, o is old, s is old and silent,
     * q has an old cocoon-qemu and Q a new one, c has an old CLI, and m emulates. n1 may emulate. */
    const char *nodes;
    const char *refusal;          /* a part of the only one; NULL = none */
    const char *values, *runtime; /* runtime: NULL = no Secret */
    uint32_t subnet;
    bool is_systemd;
    const char *release; /* of the installed chart */
} rows[] = {
    {NULL, PREPARED ENFORCE, "", NULL, .values = "hosts.runtime=qemu"},
    {"", "", "aoso", ": n1, n3\"", .values = NULL},
    {"", "", "", "first upgrade to " CC_OLDEST_AGENT, .release = "0.7.0"},
    {"", "", "a", NULL, .release = "0.8.0"},
    {"", ENFORCE, "as", NULL, .values = NULL},
    {"", "", "oooooooooooooooooooooo", "n19 and 2 more", .values = NULL},
    {"", "", "aqQ", "virtual Nodes have: n1\"", .values = NULL},
    {"", "", "ac", "`vm hibernate`: n1\"", .values = NULL},
    {"", "VK_HIBERNATE_METHOD=save", "c", NULL, .values = NULL},
    {"", "", "mm", "start on these virtual Nodes: n0\"", .values = NULL},
    {"", "VK_REQUIRE_KVM=false", "m", NULL, .values = NULL},
    {"", "", "qcm", NULL, .is_systemd = true},
    {PREPARED, PREPARED, "qcm", NULL, .values = NULL},

    {"", PREPARED, "a", "set hosts.prepare=false", .values = NULL},
    {"", PREPARED, "s", "set hosts.prepare=false", .values = NULL},
    {"", PREPARED, "a", "set hosts.prepare=false", .runtime = "cli"},
    {NULL, PREPARED, "a", "set hosts.prepare=false", .values = NULL},
    {"", PREPARED, "", NULL, .values = NULL},
    {NULL, PREPARED, "a", NULL, .runtime = "cli"},
    {NULL, "", "a", "set hosts.prepare=true", .runtime = "cli"},
    {PREPARED "VK_COCOON_BIN=/tools", "VK_COCOON_BIN=/usr/local/bin/cocoon", "a", "set hosts.prepare=true",
     .values = "node.guestNetwork.cidrs=10.92.0.0/14"},

    {PREPARED, PREPARED, "", "set hosts.runtime=cli", .values = "hosts.runtime=qemu", .runtime = "cli"},
    {PREPARED, PREPARED, "a", NULL, .values = "hosts.runtime=qemu", .runtime = "qemu"},
    {"", "", "a", NULL, .runtime = "qemu"},

    {ELSEWHERE, PREPARED, "a", "cidrs={10.60.0.0/16}", .values = NULL},
    {ELSEWHERE, PREPARED, "a", NULL, .values = "node.guestNetwork.cidrs=10.92.0.0/14"},
    {ELSEWHERE, PREPARED, "", NULL, .values = NULL},
    {"VK_GUEST_CIDRS=10.1.0.0/16,10.2.0.0/16", "", "a", "cidrs={10.1.0.0/16,10.2.0.0/16}", .values = NULL},
    {PREPARED, ELSEWHERE, "a", "10.92.0.0/22", "node.guestNetwork.cidrs=10.60.0.0/16", "cli", .subnet = SUBNET(92)},
    {PREPARED, ELSEWHERE, "", NULL, "node.guestNetwork.cidrs=10.60.0.0/16", "cli", .subnet = SUBNET(92)},
    {NULL, PREPARED, "a", "10.96.0.0/22", .runtime = "cli", .subnet = SUBNET(96)},
    {NULL, PREPARED, "a", NULL, .runtime = "cli", .subnet = SUBNET(95)},
    {PREPARED, PREPARED "--node-cidrs=192.0.1.0/24", "a", "addresses: 192.0.0.1", .runtime = "cli",
     .subnet = SUBNET(92)},
    {PREPARED, PREPARED "--node-cidrs=192.0.1.0/24,192.0.0.0/24", "a", NULL, .runtime = "cli", .subnet = SUBNET(92)},

    {"", ENFORCE, "af", "GuestFirewallReady: n1\"", .values = NULL},
    {"", ENFORCE, "ef", "GuestFirewallReady: n1\"", .values = NULL},
    {"", "", "f", NULL, .values = NULL},
    {NULL, ENFORCE, "af", "GuestFirewallReady: n1\"", .values = NULL},
    /* One host must not get the administrator to stop enforcing. */
    {ENFORCE, ENFORCE, "f", NULL, .values = NULL},
    {NULL, ENFORCE, "ef", NULL, .values = NULL},

    {ENCRYPT, "", "", "set encryption.mode=Encrypt", .values = NULL},
    {ENCRYPT, "", "a", "set encryption.mode=Encrypt", .values = "encryption.mode=Off"},
    {ENCRYPT, DECRYPT, "k", NULL, .values = "encryption.mode=DecryptOnly"},
    {ENCRYPT, "", "k", NULL, .values = "encryption.mode=DecryptOnly", .is_systemd = true},
    {DECRYPT, "", "k", "set encryption.mode=DecryptOnly", .values = NULL},
    {DECRYPT, "", "k", NULL, .values = "encryption.mode=Off"},
    {DECRYPT, "", "ak", "snapshot keys: n1\"", .is_systemd = true},
    {NULL, "", "k", "snapshot keys: n0\"", .values = NULL},
    {NULL, "", "k", NULL, .values = "encryption.mode=Off"},
    /* Nor to give it the keys. */
    {"", "", "k", NULL, .values = NULL},

    {"CLUSTER_ID=east", "", "", "set clusterId=east", .values = NULL},
    {"CLUSTER_ID=east", "CLUSTER_ID=west", "a", NULL, .values = NULL},
    {"", "CLUSTER_ID=west", "a", NULL, .values = NULL},
    {"SNAPSHOT_KEY_NAMESPACE=keys", "SNAPSHOT_KEY_NAMESPACE=cocoon-keys", "", "keyNamespace=keys", .values = NULL},
    {"SNAPSHOT_KEY_NAMESPACE=keys", "", "a", NULL, .values = NULL},
    {"--node-namespace=vms", "--node-namespace=cocoon-node", "a", "set node.namespace=vms", .values = NULL},
    {"COCOON_ROOT_DIR=/data", "COCOON_ROOT_DIR=/var/lib/cocoon", "a", "rootDirectory=/data", .values = NULL},
    {"COCOON_ROOT_DIR=/data", "COCOON_ROOT_DIR=/var/lib/cocoon", "", NULL, .values = NULL},
    {"VK_COCOON_BIN=/opt/c", "VK_COCOON_BIN=/usr/local/bin/cocoon", "a", "cocoonBinary=/opt/c", .values = NULL},

    {ALLOW "10.1.2.3,a=hosts", "", "a", "set node.guestNetwork.allow={10.1.2.3,a=hosts}", .values = NULL},
    {ALLOW "10.1.2.3,a=hosts", ALLOW "a=hosts,10.9.9.9", "a", "allow={a=hosts,10.9.9.9,10.1.2.3}", .values = NULL},
    {ALLOW "10.1.2.3,a=hosts", ALLOW "hosts,10.1.2.3/32", "a", NULL, .values = NULL},
    {ALLOW "a=10.1.2.0/24:80", ALLOW "10.1.0.0/16", "a", NULL, .values = NULL},
    {ALLOW "10.1.0.0/16", ALLOW "10.1.2.0/24", "a", "no longer has 10.1.0.0/16", .values = NULL},
    {ALLOW "10.1.2.3", ALLOW "10.1.2.3:80", "a", "no longer has 10.1.2.3", .values = NULL},
    {ALLOW "10.1.2.3", ALLOW "a=10.1.2.3", "a", "no longer has 10.1.2.3", .values = NULL},
    {ALLOW "namespace/db", ALLOW "namespace/web,hosts", "a", "no longer has namespace/db", .values = NULL},
    {ALLOW "none", "", "a", NULL, .values = NULL},
    {ALLOW "10.1.2.3", "", "", NULL, .values = NULL},
    {ALLOW "10.1.2.3", "", "a", NULL, .is_systemd = true},
    {"VK_GUEST_NODE_CIDRS=192.0.2.0/24 --node-cidrs=192.0.2.0/24", "", "a", "nodeCIDRs={192.0.2.0/24}", .values = NULL},
    {"--node-cidrs=192.0.2.0/24", "", "a", "nodeCIDRs={192.0.2.0/24}", .is_systemd = true},
    {"VK_GUEST_POD_CIDRS=198.18.0.0/16", "", "a", "hosts.podCIDRs={198.18.0.0/16}", .values = NULL},
    {"VK_GUEST_METADATA_CIDRS=192.0.2.1/32", "", "a", "metadataCIDRs={192.0.2.1/32}", .values = NULL},
    {"VK_ALLOWED_NETWORKS=a=x,y", "VK_ALLOWED_NETWORKS=y", "a", "node.allowed.networks={y,a=x}", .values = NULL},
    {"VK_ALLOWED_NETWORKS=a=x,y", "VK_ALLOWED_NETWORKS=y,x", "a", NULL, .values = NULL},
    {"--approve-certificates=*-cocoon", "", "a", "set node.approveCertificates=true", .values = NULL},
    {"--approve-certificates=*-cocoon", "--approve-certificates=*-vm", "a", NULL, .values = NULL},
    {"VK_EGRESS_CA_SECRET=a/b", "", "a", "set node.environmentNamespaces", .values = NULL},
};

/* A container with the words as flags and variables, which is also an object that maps each name to its value. */
static json_t *settings(const char *words, struct cc_arena *arena) {
    json_t *object = json_pack("{s:[], s:[]}", "args", "env");
    char *rest = cc_arena_strdup(arena, cc_text_or(words, ""));

    for (char *word; (word = strsep(&rest, " ")) && *word;) {
        json_array_append_new(json_object_get(object, "args"), json_string(*word == '-' ? word : ""));
        const char *name = strsep(&word, "=");
        json_array_append_new(json_object_get(object, "env"), json_pack("{s:s, s:s}", "name", name, "value", word));
        cc_json_set_text(object, name, word);
    }
    return object;
}

static void add_node(struct cc_upgrade *upgrade, char kind) {
    const char *version = strchr("os", kind) ? "v0.7.0" : "v0.8.0";
    json_t *json cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s, s:{s:s, s:s, s:s*}}, s:{s:{s:s}, s:[{s:s, s:s}, {s:s, s:s, s:s}]}}", "metadata", "name",
                  cc_arena_printf(upgrade->arena, "n%zu", upgrade->nodes.all.count), "labels", CC_RUNTIME_LABEL,
                  strchr("qQ", kind) ? CC_TRAIT_KVM : CC_TRAIT_CLI, CC_KEY_LOCAL_CAPTURES,
                  cc_local_capture_label(version, upgrade->arena), CC_KEY_SNAPSHOT_ENCRYPTION,
                  kind == 'k' ? "true" : NULL, "status", "nodeInfo", "kubeletVersion", version, "conditions", "type",
                  "Ready", "status", kind == 's' ? "Unknown" : "True", "type", CC_NODE_CONDITION_GUEST_FIREWALL,
                  "status", strchr("fs", kind) ? "False" : "True", "reason", kind == 'e' ? "Enforce" : "Audit");
    struct cc_object *node;

    if (strchr("cm", kind))
        json_array_append_new(cc_json_path(json, "status", "conditions", NULL),
                              json_pack("{s:s, s:s}", "type", kind == 'c' ? "VMHibernateAvailable" : "VMHostReady",
                                        "reason", kind == 'c' ? "CocoonLacksHibernate" : "Emulated"));
    ck_assert_int_eq(cc_node_decode(json, &node, NULL), 0);
    cc_upgrade_add_node(upgrade, cc_node_of(node), kind == 'Q' ? "cocoon://v0.8.0-g1234567" : "cocoon://v0.7.0");
    cc_object_unref(node);
}

START_TEST(decide__refuses_only_what_would_harm_the_fleet) {
    const struct row *row = &rows[_i];
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *installed cc_cleanup(cc_json_decref_p) = row->installed ? settings(row->installed, &arena) : NULL;
    json_t *wanted cc_cleanup(cc_json_decref_p) = settings(row->wanted, &arena);
    json_t *values cc_cleanup(cc_json_decref_p) = settings(row->values, &arena);
    struct cc_host_table network = {
        .entries = &(struct cc_host_entry){.subnet = row->subnet, .address = 192U << 24 | 1}, .count = 1};
    struct cc_upgrade upgrade = {.arena = &arena,
                                 .installed = {installed, row->is_systemd ? NULL : installed},
                                 .wanted = {wanted, row->is_systemd ? NULL : wanted},
                                 .installed_release = row->release,
                                 .values = values,
                                 .network = row->runtime ? &network : NULL,
                                 .recorded_runtime = row->runtime};

    cc_strlist_add(&upgrade.may_emulate, &arena, "n1");
    for (const char *kind = row->nodes; *kind; kind++)
        add_node(&upgrade, *kind);
    json_t *refusals cc_cleanup(cc_json_decref_p) = cc_upgrade_decide(&upgrade);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(refusals);

    ck_assert_msg(json_array_size(refusals) == (row->refusal != NULL) && (!row->refusal || strstr(text, row->refusal)),
                  "want %s; have %s", cc_text_or(row->refusal, "none"), text);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("decide");

    tcase_add_loop_test(tcase, decide__refuses_only_what_would_harm_the_fleet, 0, CC_ARRAY_LENGTH(rows));
    return cc_test_main("upgrade", tcase);
}
