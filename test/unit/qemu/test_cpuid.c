/* Goal: a guest's topology makes QEMU ask for no feature that the description of its CPU lacks. */
#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/json.h"
#include "machine/cpuid.h"
#include "support/runner.h"

static const struct {
    const char *description, *topology;
} TOPOLOGIES[] = {
    {"{\"vendor\":\"AuthenticAMD\"}", ",cores=1"},
    {"{\"vendor\":\"HygonGenuine\"}", ",cores=1"},
    {"{\"vendor\":\"AuthenticAMD\",\"cmp-legacy\":true}", ""},
    {"{\"vendor\":\"GenuineIntel\"}", ""},
    {"", ""}, /* a guest without a description keeps the topology of 0.6.0 */
};

START_TEST(topology__has_cores_only_if_the_description_allows_them) {
    json_t *description cc_cleanup(cc_json_decref_p) = json_loads(TOPOLOGIES[_i].description, 0, NULL);
    ck_assert_str_eq(cpuid_topology(description), TOPOLOGIES[_i].topology);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_add_loop_test(tests, topology__has_cores_only_if_the_description_allows_them, 0, CC_ARRAY_LENGTH(TOPOLOGIES));
    return cc_test_main("qemu cpuid", tests);
}
