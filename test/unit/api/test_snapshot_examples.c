/* The examples that need a running set are valid by the chart's schemas, and refer to each other correctly. */
#include <check.h>
#include <stdlib.h>

#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "base/alloc.h"
#include "base/yaml.h"
#include "support/fake_kube.h"
#include "support/runner.h"

static void create(struct fake_kube *server, const char *plural, const char *file) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("/apis/cocoonset.cocoonstack.io/v1/namespaces/ns/%s", plural);
    json_t *object cc_cleanup(cc_json_decref_p) = NULL, *stored cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_buf text cc_cleanup(cc_buf_done);
    struct cc_err err = {0};
    const char *key;
    json_t *value;

    cc_buf_init(&text, CC_YAML_BYTES_MAX);
    ck_assert_msg(cc_file_read(file, &text, &err) == 0 && cc_yaml_parse(text.data, text.len, &object, &err) == 0, "%s",
                  err.msg);
    ck_assert_int_eq(fake_kube_request(server, "POST", path, NULL, object, &stored), 201);
    json_object_foreach (json_object_get(object, "spec"), key, value)
        ck_assert_msg(cc_json_path(stored, "spec", key, NULL), "%s: spec.%s is pruned", file, key);
}

START_TEST(examples__fork_the_snapshot_of_the_minimal_set) {
    struct fake_kube *server = fake_kube_new(NULL);

    fake_kube_admit(server);
    create(server, "cocoonsets", "examples/minimal.yaml");
    create(server, "cocoonsnapshots", "examples/snapshots/snapshot.yaml");
    create(server, "cocoonsets", "examples/snapshots/fork.yaml");
    const char *snapshot = cc_text_or(fake_kube_text(server, "cocoonsets", "ns", "fork", "spec/fromSnapshot"), "");

    ck_assert_pstr_eq(fake_kube_text(server, "cocoonsnapshots", "ns", snapshot, "spec/source/name"), "minimal");
    ck_assert_str_eq(fake_kube_text(server, "cocoonsets", "ns", "fork", "spec/agent/image"),
                     fake_kube_text(server, "cocoonsets", "ns", "minimal", "spec/agent/image"));
    fake_kube_free(server);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, examples__fork_the_snapshot_of_the_minimal_set);
    return cc_test_main("snapshot examples", tcase);
}
