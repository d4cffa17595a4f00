/* Goal: only a guest that may run VMs of its own counts as such, since a save cannot track all of its writes. */
#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/json.h"
#include "machine/platform.h"
#include "store/store.h"
#include "support/runner.h"

static const struct {
    const char *hypervisor;
    struct hardware hardware;
    bool may_nest;
} GUESTS[] = {
    {HYPERVISOR_KVM, {.machine = "pc-q35-7.2"}, true},
    {HYPERVISOR_KVM, {.hides_virtualization = true}, false},
    /* The snapshots of these three do not say that they hide it. */
    {HYPERVISOR_KVM, {.is_pinned = true}, false},
    {HYPERVISOR_KVM, {.cpu_model = "EPYC-v1"}, false},
    {HYPERVISOR_TCG, {.machine = "pc-q35-7.2"}, false},
};

START_TEST(guest__may_nest_only_with_the_whole_cpu_of_its_host) {
    json_t *vm cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s,s:{}}", "hypervisor", GUESTS[_i].hypervisor, store_name());
    platform_record(vm, &GUESTS[_i].hardware);
    ck_assert_int_eq(platform_may_nest(vm), GUESTS[_i].may_nest);
}
END_TEST

int main(void) {
    store_init("qemu");
    TCase *tests = tcase_create("all");
    tcase_add_loop_test(tests, guest__may_nest_only_with_the_whole_cpu_of_its_host, 0, CC_ARRAY_LENGTH(GUESTS));
    return cc_test_main("qemu platform", tests);
}
