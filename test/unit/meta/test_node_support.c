/* Which agents this release works with. */
#include "meta/node_support.h"

#include <check.h>

#include "base/alloc.h"
#include "base/json.h"
#include "meta/local_capture.h"
#include "support/runner.h"

static const struct {
    const char *version, *labelled_by; /* labelled_by: the version of the last vk-cocoon on the Node */
    bool is_supported;
} agents[] = {
    {"v0.8.0", "v0.8.0", true},
    {"v0.8.0-g84b05be", "v0.8.0-g84b05be", true},
    {"v0.8.0-g84b05be-dirty", "v0.8.0-g84b05be-dirty", true},
    {"v0.10.0", "v0.10.0", true},
    {"v1.0.0", "v1.0.0", true},
    {"prod", "prod", true},
    {"v0.7.0-g4c5856f", "v0.7.0-g4c5856f", false},
    {"v0.6.12", "v0.6.12", false},
    {"v0.5.0", NULL, false},
    {"v0.5.0", "v0.8.0", false},
    {"v1.35.0", NULL, false},
    {"v1.35.0", "v0.8.0", false},
    {"", NULL, false},
};

START_TEST(node_support__follows_the_version_and_the_label) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *label = agents[_i].labelled_by ? cc_local_capture_label(agents[_i].labelled_by, &arena) : NULL;
    json_t *json cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s,s:{s:s*}},s:{s:{s:s}}}", "metadata", "name", "a", "labels", CC_KEY_LOCAL_CAPTURES, label,
                  "status", "nodeInfo", "kubeletVersion", agents[_i].version);
    struct cc_object *node;

    ck_assert_int_eq(cc_node_decode(json, &node, NULL), 0);
    ck_assert_int_eq(cc_node_is_supported(cc_node_of(node)), agents[_i].is_supported);
    ck_assert(!cc_node_is_supported(NULL));
    cc_object_unref(node);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("node_support");

    tcase_add_loop_test(tcase, node_support__follows_the_version_and_the_label, 0, CC_ARRAY_LENGTH(agents));
    return cc_test_main("node_support", tcase);
}
