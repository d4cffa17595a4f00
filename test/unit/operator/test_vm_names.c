/* Goal: no choice of a set's name opens the repository of another namespace's VM. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "meta/vm_name.h"
#include "store/vm_names.h"
#include "support/runner.h"

static const struct {
    const char *namespace, *set, *other_namespace, *other_set;
} pairs[] = {
    {"team-a", "demo", "team", "a-demo-0"},
    {"team", "a-demo", "team-a", "demo-0"},
    {"team-a", "demo.v1", "team", "a-demo-v1-0"},
    {"team-a", "b-c-d-e-f-g-h.i", "team", "a-b-c-d-e-f-g-h-i-0"},
};

/* Names with a hash need no cache. */
static bool is_of(const char *namespace, const char *name, const char *vm_name) {
    struct cc_toolbox_spec toolbox = {.name = strrchr(vm_name, '-') + 1};
    const struct cc_cocoonset set = {.base.meta.name = name, .toolboxes = &toolbox, .toolbox_count = 1};

    return op_is_vm_of_set(&(struct op_tenant){.namespace = namespace}, &set, vm_name);
}

START_TEST(hash__is_no_toolbox_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *vm_name = cc_agent_vm_name(pairs[_i].namespace, pairs[_i].set, 0, &arena);

    ck_assert(is_of(pairs[_i].namespace, pairs[_i].set, vm_name));
    ck_assert(!is_of(pairs[_i].other_namespace, pairs[_i].other_set, vm_name));
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("names");

    tcase_add_loop_test(tcase, hash__is_no_toolbox_name, 0, CC_ARRAY_LENGTH(pairs));
    return cc_test_main("operator VM names", tcase);
}
