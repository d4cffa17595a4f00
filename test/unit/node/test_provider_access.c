/* Goal: the pure rules of what a pod may name. */
#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/vm_name.h"
#include "meta/vm_name_hash.h"
#include "provider/state/access.h"
#include "provider/state/binding.h"
#include "support/runner.h"

#define HASHED "vk-ns-demo-0-505043" /* of ns/demo-0 */

enum history { NEW, OLDER_AGENT, FINISHED, BOUND, BOUND_TO_ANOTHER };

static struct cc_object *pod_of(const char *namespace, const char *name, const char *vm_name, enum history history) {
    json_t *status = json_pack("{s:s}", "phase", history == FINISHED ? "Succeeded" : "Running");
    json_t *json cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s, s:s, s:s, s:s, s:{s:s}}, s:o}", "metadata", "namespace", namespace, "name", name, "uid",
                  "u", "resourceVersion", "1", "annotations", CC_KEY_VM_NAME, vm_name, "status", status);
    struct cc_object *pod = NULL;

    if (history != NEW)
        cc_json_set_text(status, "startTime", "2026-01-01T00:00:00Z");
    if (history >= BOUND)
        cc_json_set_new(status, "conditions",
                        json_pack("[{s:s, s:s, s:s}]", "type", CC_CONDITION_MANAGED, "status", "True", "message",
                                  history == BOUND ? vm_name : "another"));
    ck_assert_int_eq(cc_pod_decode(json, &pod, NULL), 0);
    return pod;
}

#define NO VK_ACCESS_DENIED
#define UNCLAIMED VK_ACCESS_UNLESS_CLAIMED
#define YES VK_ACCESS_ALLOWED

static const struct {
    const char *namespace, *pod, *vm_name, *granted;
    enum history history;
    enum vk_access as_own, as_source;
} names[] = {
    {"ns", "demo-0", HASHED, "", NEW, YES, YES},
    {"ns", "other", HASHED, "", NEW, YES, YES},
    {"other", "demo-0", HASHED, "", NEW, NO, NO},
    {"other", "demo-0", HASHED, "", OLDER_AGENT, NO, NO},
    {"other", "demo-0", HASHED, "*", NEW, NO, NO},
    {"other", "demo-0", HASHED, "other=" HASHED, NEW, YES, YES},
    {"ns-demo", "0", HASHED, "", NEW, NO, NO},
    /* Pods that are named so that the older form gives another's name. */
    {"ns-demo", "0-505043", HASHED, "", NEW, NO, NO},
    {"ns-demo", "0-505043", HASHED, "", OLDER_AGENT, NO, NO},
    {"ns-demo", "0-505043-capture", HASHED "-capture", "", NEW, NO, NO},
    {"ns-demo", "0-505043-hibernate-import", HASHED "-hibernate-import", "", OLDER_AGENT, NO, NO},
    {"pulled", "0123456789abcdef0123456789abcdef", "vk-pulled-0123456789abcdef0123456789abcdef", "", NEW, NO, NO},
    {"ns", "demo-facade", "vk-ns-demo-facade", "", OLDER_AGENT, YES, NO},
    {"ns", "demo-facade", "vk-ns-demo-facade", "", NEW, UNCLAIMED, NO},
    {"ns", "db-20240101", "vk-ns-db-20240101", "", NEW, UNCLAIMED, NO},
    {"ns", "a-b-c-d-e-f-g-h-facade", "vk-ns-a-b-c-d-e-f-g-h-facade", "", NEW, NO, NO}, /* too many readings to try */
    {"ns", "demo-0", "vk-ns-demo-0", "", NEW, UNCLAIMED, UNCLAIMED},
    {"ns", "demo-0", "vk-ns.demo-0", "", NEW, UNCLAIMED, UNCLAIMED},
    {"ns", "demo-0", "vk-ns-demo-0", "", OLDER_AGENT, YES, UNCLAIMED},
    {"ns", "demo-1", "vk-ns-demo-0", "", NEW, NO, UNCLAIMED},
    {"n", "demo-0", "vk-ns-demo-0", "", NEW, NO, NO},
    {"ns", "p", "golden", "", NEW, NO, NO},
    {"ns", "p", "golden", "", OLDER_AGENT, UNCLAIMED, NO},
    {"ns", "p", "golden", "", FINISHED, NO, NO},
    {"ns", "p", "golden", "", BOUND, YES, NO},
    {"ns", "p", "golden", "", BOUND_TO_ANOTHER, NO, NO},
    {"ns", "p", "golden", "x, ns=gold*", NEW, YES, YES},
    {"ns", "p", "golden", "other=golden,gold,=golden", NEW, NO, NO},
    {"ns", "p", "K7Q", "*", OLDER_AGENT, NO, NO},
    {"ns", "p", "234", "*", OLDER_AGENT, NO, NO},
    {"ns", "p", "9f3a", "*", OLDER_AGENT, NO, NO},
    {"ns", "p", "fork-golden", "*", OLDER_AGENT, NO, NO},
    {"ns", "p", "golden:v1", "*", OLDER_AGENT, NO, NO},
    {"ns", "p", "../golden", "*", OLDER_AGENT, NO, NO},
};

START_TEST(access__names) {
    struct cc_object *pod = pod_of(names[_i].namespace, names[_i].pod, names[_i].vm_name, names[_i].history);
    const struct vk_grants grants = {.vm_names = names[_i].granted};

    ck_assert_int_eq(vk_access_to_own_name(&grants, cc_pod_of(pod)), names[_i].as_own);
    ck_assert_int_eq(vk_access_to_source(&grants, cc_pod_of(pod), names[_i].vm_name), names[_i].as_source);
    cc_object_unref(pod);
}
END_TEST

START_TEST(access__dotted_and_long_names) {
    static const char *const pods[] = {"demo.v1-0", "sb-3f2b8c1e-7a4d-4e5f-9b6a-0c1d2e3f4a5b-0",
                                       "shortened-team-3f2b8c1e-7a4d-4e5f-9b6a-0c1d2e3f-0"};
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *vm_name = cc_vm_name("team-a", pods[_i], &arena);
    struct cc_object *own = pod_of("team-a", pods[_i], vm_name, NEW);
    struct cc_object *other = pod_of("team", vm_name + strlen("vk-team-"), vm_name, NEW);
    const struct vk_grants all = {.vm_names = "*"};

    ck_assert(cc_vm_name_is_shortened(vm_name) == (_i == 2) && cc_text_starts_with(vm_name, "vk-team-"));
    ck_assert_int_eq(vk_access_to_own_name(&(struct vk_grants){0}, cc_pod_of(own)), YES);
    ck_assert_int_eq(vk_access_to_own_name(&all, cc_pod_of(other)), NO);
    ck_assert_int_eq(vk_access_to_source(&all, cc_pod_of(other), vm_name), NO);
    ck_assert_pstr_eq(cc_vm_name_namespace(cc_vm_name("team-a", pods[0], &arena), &arena), "team-a");
    cc_object_unref(own);
    cc_object_unref(other);
}
END_TEST

static bool grants_image(const struct vk_grants *grants, const char *namespace, const char *image) {
    return vk_access_check_image(grants, namespace, image, NULL) == 0;
}

#define IMAGE grants_image
#define ADDRESS vk_access_grants_address
#define DIRECTORY vk_access_grants_directory
#define NETWORK vk_access_grants_network

static const struct {
    bool (*grants)(const struct vk_grants *grants, const char *namespace, const char *value);
    const char *list, *value;
    bool is_granted;
} values[] = {
    {ADDRESS, "", "192.0.2.7", false},
    {ADDRESS, "::/0", "100.100.100.200", false},
    {ADDRESS, "::/0", "192.0.2.7", true},
    {ADDRESS, "::/0", "2001:db8::7", true},
    {ADDRESS, "::/0", "127.0.0.1", false},
    {ADDRESS, "127.0.0.0/8", "127.9.9.9", false},
    {ADDRESS, "::/0", "0.0.0.0", false},
    {ADDRESS, "::/0", "::", false},
    {ADDRESS, "::/0", "::1", false},
    {ADDRESS, "::/0", "::ffff:127.0.0.1", false},
    {ADDRESS, "::/0", "::ffff:7f00:1", false},
    {ADDRESS, "::/0", "64:ff9b::7f00:1", false},
    {ADDRESS, "::/0", "2130706433", false},
    {ADDRESS, "::/0", "0177.0.0.1", false},
    {ADDRESS, "::/0", "127.1", false},
    {ADDRESS, "::/0", "localhost", false},
    {ADDRESS, "::/0", "", false},
    {ADDRESS, "0.0.0.0/0", "169.254.7.7", false},
    {ADDRESS, "::/0", "fe80::1", false},
    {ADDRESS, "::/0", "febf::1%1", false},
    {ADDRESS, "::/0", "224.0.0.1", false},
    {ADDRESS, "::/0", "ff02::1", false},
    {ADDRESS, "::/0", "255.255.255.255", false},
    {ADDRESS, "192.0.2.0/25", "192.0.2.127", true},
    {ADDRESS, "192.0.2.0/25", "192.0.2.128", false},
    {ADDRESS, "other=192.0.2.0/24,ns=192.0.2.7", "192.0.2.7", true},
    {ADDRESS, "other=192.0.2.0/24,ns=192.0.2.7", "192.0.2.8", false},
    {ADDRESS, "0.0.0.0/0", "2001:db8::7", false},
    {ADDRESS, "2001:db8::/32", "2001:db8::7", true},
    {ADDRESS, "none,192.0.2.0/33,192.0.2.0/", "192.0.2.0", false},
    {DIRECTORY, "", "/srv/a", false},
    {DIRECTORY, "/srv/a", "/srv/a", true},
    {DIRECTORY, "ns=/srv/a/", "/srv/a/b", true},
    {DIRECTORY, "/srv/a", "/srv/ab", false},
    {DIRECTORY, "/srv/a", "/srv", false},
    {DIRECTORY, "other=/srv,ns=", "/srv/a", false},
    {IMAGE, "", "r.example/os:1", true},
    {IMAGE, "", "https://h/a/i", false},
    {IMAGE, "ns=*", "http://h/i", true},
    {IMAGE, "other=*,ns=,https:", "https://h/i", false},
    {IMAGE, "https://h/a/", "https://h/a/i", true},
    {IMAGE, "https://h/a/i", "https://h/a/i", true},
    {IMAGE, "https://h", "https://h.example/i", false},
    {IMAGE, "https://h", "https://h@x/i", false},
    {IMAGE, "https://h/a", "https://h/a/../b", false},
    {IMAGE, "https://h/a", "https://h/a/.%2E/b", false},
    {NETWORK, "", "any", false},
    {NETWORK, "", "auto", false},
    {NETWORK, "", "cocoon-dhcp", true},
    {NETWORK, "blue", "", true},
    {NETWORK, "ns=blue,other=red", "blue", true},
    {NETWORK, "ns=blue,other=red", "red", false},
};

START_TEST(access__lists) {
    const char *list = values[_i].list;
    const struct vk_grants grants = {
        .directories = list, .image_urls = list, .networks = list, .addresses = list, .default_network = "auto"};

    ck_assert_msg(values[_i].grants(&grants, "ns", values[_i].value) == values[_i].is_granted, "%s", values[_i].value);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("access");

    tcase_add_loop_test(tcase, access__names, 0, CC_ARRAY_LENGTH(names));
    tcase_add_loop_test(tcase, access__dotted_and_long_names, 0, 3);
    tcase_add_loop_test(tcase, access__lists, 0, CC_ARRAY_LENGTH(values));
    return cc_test_main("provider access", tcase);
}
