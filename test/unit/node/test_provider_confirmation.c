/* Goal: the node confirms a domain list only when the firewall has it, and no older version of the pod can follow. */
#include <check.h>

#include "api/conditions.h"
#include "base/text.h"
#include "meta/guest_network.h"
#include "provider/publish/refresh.h"
#include "provider/state/entry.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

static enum vk_enforcement_state of_firewall;

static void attach(void *ctx CC_UNUSED, const struct cc_pod *pod CC_UNUSED, const struct vk_vm *vm CC_UNUSED) {}

static bool is_address_pending(void *ctx CC_UNUSED, const char *name CC_UNUSED, const char *ip CC_UNUSED) {
    return false;
}

static void await_address(void *ctx CC_UNUSED, const char *name CC_UNUSED, const char *ip CC_UNUSED) {}

static struct vk_enforcement enforcement(void *ctx CC_UNUSED, const char *name CC_UNUSED,
                                         const struct cc_pod *pod CC_UNUSED) {
    return (struct vk_enforcement){VK_ENFORCEMENT_UNKNOWN, NULL};
}

static enum vk_enforcement_state confirmation(void *ctx CC_UNUSED, const char *name CC_UNUSED,
                                              const struct cc_pod *pod CC_UNUSED) {
    return of_firewall;
}

/* Annotates the pod. Its new version reaches the node through the watch, or else only in a response. */
static void change(struct provider_bench *bench, const char *annotation, bool is_watched) {
    struct vk_entry *entry = vk_entry_find(bench->provider, "ns", "demo-0");

    provider_bench_annotate(bench, "demo-0", annotation);
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    if (is_watched) {
        vk_provider_observe(bench->provider, pod);
    } else {
        vk_entry_observe_unless_older(entry, pod);
        vk_refresh(entry);
    }
    cc_pod_unref(pod);
    provider_bench_sleep(100);
}

/* A status of NULL expects that the pod has no such condition. */
static void expect_report(struct provider_bench *bench, const char *status, const char *number) {
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");
    const struct cc_condition *found =
        cc_condition_find(pod->conditions, pod->condition_count, CC_POD_CONDITION_EGRESS_CONFIRMED);

    ck_assert_pstr_eq(found ? found->status : NULL, status);
    ck_assert_pstr_eq(found ? found->message : NULL, number);
    cc_pod_unref(pod);
}

static void follows_the_firewall_and_the_watch(struct provider_bench *bench) {
    static const struct vk_isolation_ops ops = {.attach = attach,
                                                .is_address_pending = is_address_pending,
                                                .await_address = await_address,
                                                .enforcement = enforcement,
                                                .confirmation = confirmation};

    provider_bench_make(bench, "demo-0", RUN_POD);
    provider_bench_sleep(1000);
    bench->provider->options.isolation.ops = &ops;
    of_firewall = VK_ENFORCEMENT_ON;
    change(bench, "other=1", true);
    expect_report(bench, NULL, NULL);
    change(bench, CC_KEY_EGRESS_GENERATION "=2", true);
    expect_report(bench, "True", "2");

    change(bench, CC_KEY_EGRESS_GENERATION "=3", false);
    expect_report(bench, "True", "2");
    change(bench, "other=2", true);
    expect_report(bench, "True", "3");

    of_firewall = VK_ENFORCEMENT_UNKNOWN;
    change(bench, CC_KEY_EGRESS_GENERATION "=4", true);
    expect_report(bench, "True", "3");
    of_firewall = VK_ENFORCEMENT_FAILED;
    change(bench, CC_KEY_EGRESS_GENERATION "=5", true);
    expect_report(bench, "False", "5");
    change(bench, CC_KEY_EGRESS_GENERATION, true);
    expect_report(bench, NULL, NULL);
    bench->provider->options.isolation.ops = NULL;
}

START_TEST(confirmation__follows_the_firewall_and_the_watch) {
    provider_bench_run(&(struct provider_bench_options){0}, follows_the_firewall_and_the_watch);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("confirmation");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, confirmation__follows_the_firewall_and_the_watch);
    return cc_test_main("provider_confirmation", tcase);
}
