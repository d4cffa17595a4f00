/* The lifecycle reason of a pod, as this release and older nodes report it. */
#include <check.h>
#include <string.h>

#include "meta/pod_reason.h"
#include "support/runner.h"

static struct cc_pod pod;

static void annotate(const char *key, const char *value) {
    cc_strmap_set(&pod.base.meta.annotations, &pod.base.arena, key, value);
}

static void set_up(void) {
    pod = (struct cc_pod){0};
    annotate(CC_KEY_VM_NAME, "vk-ns-demo-0");
    annotate(CC_KEY_IMAGE, "ubuntu");
}

static void tear_down(void) {
    cc_arena_done(&pod.base.arena);
}

/* NONE leaves the annotation as it is, as an older node does. */
static void report(const char *state, enum cc_pod_reason reason, const char *message) {
    struct cc_lifecycle lifecycle = {state, 1, message};

    cc_lifecycle_apply(&lifecycle, &pod.base.meta.annotations, &pod.base.arena);
    if (reason != CC_POD_REASON_NONE)
        annotate(CC_KEY_LIFECYCLE_REASON, cc_pod_reason_encode(reason, &lifecycle, &pod.base.arena));
}

START_TEST(reason__wins_over_the_message) {
    report("failed", (enum cc_pod_reason)_i, "image explicit clone source: not found");
    ck_assert_int_eq(cc_pod_reason(&pod), _i);
}
END_TEST

START_TEST(reason__of_a_later_release_is_an_error) {
    report("failed", CC_POD_REASON_NO_LEASE, CC_MESSAGE_BOOT_DEFERRED);
    annotate(CC_KEY_LIFECYCLE_REASON, cc_pod_annotation(&pod, CC_KEY_LIFECYCLE_REASON) + strlen("No"));
    ck_assert_int_eq(cc_pod_reason(&pod), CC_POD_REASON_ERROR);
}
END_TEST

static const struct {
    const char *state, *message;
    enum cc_pod_reason reason;
} older[] = {
    {"ready", "", CC_POD_REASON_NONE},
    {"hibernating", "in progress: pushing", CC_POD_REASON_PROGRESSING},
    {"failed", "", CC_POD_REASON_ERROR},
    {"failed", "the first boot waits until the CocoonSet is resumed", CC_POD_REASON_BOOT_DEFERRED},
    {"failed", "ensure image ubuntu: 404", CC_POD_REASON_SOURCE_UNAVAILABLE},
    {"failed", "pull snapshot ubuntu:latest: 404", CC_POD_REASON_SOURCE_UNAVAILABLE},
    {"failed", "clone vm vk-ns-demo-0 from snapshot ubuntu:latest: killed", CC_POD_REASON_ERROR},
    {"failed", "vm vk-ns-demo-0 has hibernated state but the pod names an explicit clone source",
     CC_POD_REASON_SOURCE_CONFLICT},
    {"failed", "hibernate tag of vk-ns-demo-0 is unknown, refusing fresh boot: 503", CC_POD_REASON_SNAPSHOT_UNKNOWN},
    {"failed", "vm inspect did not resolve within budget", CC_POD_REASON_VM_UNKNOWN},
    {"failed", "wake vk-ns-demo-0: dhcp lease not observed within 45s", CC_POD_REASON_NO_LEASE},
};

START_TEST(reason__of_an_older_node_also_after_a_downgrade) {
    report(older[_i].state, CC_POD_REASON_NONE, older[_i].message);
    ck_assert_int_eq(cc_pod_reason(&pod), older[_i].reason);
    report("failed", CC_POD_REASON_SOURCE_UNAVAILABLE, "no such image");
    report(older[_i].state, CC_POD_REASON_NONE, older[_i].message);
    ck_assert_int_eq(cc_pod_reason(&pod), older[_i].reason);
}
END_TEST

START_TEST(reason__of_an_older_node_lasts_through_a_retry) {
    report("creating", CC_POD_REASON_NONE, "");
    pod.reason = "ProviderFailed";
    pod.message = "ensure image ubuntu: 404";
    ck_assert_int_eq(cc_pod_reason(&pod), CC_POD_REASON_SOURCE_UNAVAILABLE);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, reason__wins_over_the_message, CC_POD_REASON_NONE + 1, CC_POD_REASON_COUNT);
    tcase_add_test(tests, reason__of_a_later_release_is_an_error);
    tcase_add_loop_test(tests, reason__of_an_older_node_also_after_a_downgrade, 0, sizeof older / sizeof *older);
    tcase_add_test(tests, reason__of_an_older_node_lasts_through_a_retry);
    return cc_test_main("meta pod reason", tests);
}
