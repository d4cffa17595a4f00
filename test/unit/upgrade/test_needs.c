/* Which snapshots a new registry must have. test/integration/test_manual.py moves guests between real registries. */
#include "upgrade/needs.h"

#include <check.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/epoch.h"
#include "meta/keys.h"
#include "meta/vm_name.h"
#include "oci/empty_artifact.h"
#include "oci/manifest.h"
#include "oci/media_types.h"
#include "oci/reference.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/memory_registry.h"
#include "support/runner.h"

#define METADATA(more) "'metadata':{'namespace':'ns','name':'a'" more "}"
#define OBJECT(kind, metadata, rest)                                                                                   \
    "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'" kind "'," METADATA(metadata) "," rest "}"
#define SET(metadata, spec, status) OBJECT("CocoonSet", metadata, "'spec':{" spec "},'status':{" status "}")
#define SNAPSHOT(phase)                                                                                                \
    OBJECT("CocoonSnapshot", "", "'status':{'phase':'" phase "','tag':'t','members':[{'vmName':'x'},{'vmName':'y'}]}")
#define POD(metadata, state)                                                                                           \
    "{'apiVersion':'v1','kind':'Pod'," METADATA(metadata ",'annotations':{'" CC_KEY_VM_NAME                            \
                                                         "':'x','" CC_KEY_LIFECYCLE_STATE "':'" state "'}") "}"
#define RUN "'agent':{'mode':'run','image':'busybox'}"
#define TOOLBOXES ",'toolboxes':[{'name':'run','image':'i'},{'name':'clone','mode':'clone','image':'g:v1'}]"
#define RUNNING "'guests':[{'podName':'a-0'}]"
#define PAUSED "'guests':[{'podName':'a-0','hibernated':true}]"
#define COPIED RUNNING ",'agents':[{'vmName':'x','lastCopyTime':'2026-01-01T00:00:00Z'}]"
#define DIGEST "sha256:0000000000000000000000000000000000000000000000000000000000000000"
#define RECORD ",'annotations':{'" CC_KEY_SNAPSHOTS "':'{\\'guests\\':{\\'0\\':\\'pinned 2.1 " DIGEST "\\'}}'}"
#define IMAGES                                                                                                         \
    "\"cocoonstack.snapshot.prepared-image\":\"images:i\",\"cocoonstack.snapshot.prepared-data.0\":\"images:d\""
#define EPOCH(epoch) "\"" CC_ANNOTATION_EPOCH "\":\"" epoch "\""
#define VM "@VM@"
#define KEEPING(phase)                                                                                                 \
    OBJECT("CocoonSnapshot", "",                                                                                       \
           "'status':{'phase':'" phase "','members':[{'vmName':'x','sourceDigest':'" DIGEST "'}]}")
#define FAILS_OVER(snapshot) "'guests':[{'podName':'a-0','hostLost':true,'snapshot':'" snapshot "'}]"
#define BASE_IMAGE "\"" CC_ANNOTATION_BASE_IMAGE "\":\"ubuntu\""
#define CONFIG(type, image) "{\"schemaVersion\":\"v1\",\"imageType\":\"" type "\",\"image\":\"" image "\"}"

static const struct row {
    const char *object;
    const char *tags;        /* that the registry has, with spaces between them */
    const char *missing;     /* joined by '|' */
    const char *annotations; /* of each of its manifests */
    const char *config;      /* likewise; NULL = it is empty */
    bool is_reinstalled;
} rows[] = {
    {SET("", RUN, RUNNING), "", .missing = ""},
    {SET("", RUN, PAUSED), VM ":base", .missing = VM ":hibernate of CocoonSet ns/a"},
    {SET("", RUN, PAUSED), VM ":hibernate", .missing = ""},
    {SET("", "'agent':7", PAUSED), "", .missing = VM ":hibernate of CocoonSet ns/a"},
    {SET(RECORD, RUN, PAUSED), VM ":hibernate", VM ":hibernate of CocoonSet ns/a (it has an older one)",
     .annotations = EPOCH("1.1")},
    {SET(RECORD, RUN, PAUSED), VM ":hibernate", "", .annotations = EPOCH("2.2")},
    {SET("", RUN, PAUSED), VM ":hibernate images:i", "images:d of a snapshot", .annotations = IMAGES},
    {SET("", RUN, PAUSED), VM ":hibernate images:i images:d", "", .annotations = IMAGES},
    {SET("", RUN, PAUSED), VM ":hibernate", "ubuntu:24 of a snapshot", BASE_IMAGE,
     .config = CONFIG("cloudimg", "ubuntu:24")},
    {SET("", RUN, PAUSED), VM ":hibernate ubuntu:24", "", BASE_IMAGE, .config = CONFIG("cloudimg", "ubuntu:24")},
    {SET("", RUN, PAUSED), VM ":hibernate", "", BASE_IMAGE, .config = CONFIG("cloudimg", "ubuntu:24"),
     .is_reinstalled = true},
    {SET("", RUN, PAUSED), "", .missing = VM ":hibernate of CocoonSet ns/a", .is_reinstalled = true},
    {SET("", RUN, FAILS_OVER("")), "", .missing = "", .is_reinstalled = true},
    {SET("", RUN, PAUSED), VM ":hibernate", "", BASE_IMAGE, .config = CONFIG("cloudimg", "https://a.example/u.img")},
    {SET("", RUN, PAUSED), VM ":hibernate", "", BASE_IMAGE, .config = CONFIG("oci", "ubuntu:24")},
    {SET("", RUN, PAUSED), VM ":hibernate", "", .annotations = BASE_IMAGE},
    {SET(RECORD, RUN, ""), "", .missing = VM ":hibernate of CocoonSet ns/a"},
    {SET(RECORD, RUN, ""), VM ":hibernate", "", .annotations = EPOCH("2.2")},
    {SET(RECORD, RUN, RUNNING), "", .missing = ""},

    {SET("", RUN, COPIED), "", .missing = "x of CocoonSet ns/a"},
    {SET("", RUN, COPIED), "x:base", .missing = ""},
    {SET("", RUN, COPIED), "x:base images:d", "images:i of a snapshot", .annotations = IMAGES},
    {SET("", RUN, FAILS_OVER("2.1 " DIGEST)), "", .missing = VM " of CocoonSet ns/a"},
    {SET("", RUN, FAILS_OVER("2.1 " DIGEST)), VM ":base-resumed", .missing = ""},
    {SET("", RUN, FAILS_OVER("given-up 2.1 " DIGEST)), "", .missing = ""},

    {SET("", "'agent':{'image':'golden/g'}", RUNNING), "golden/g:v1", .missing = "golden/g:latest of CocoonSet ns/a"},
    {SET("", RUN TOOLBOXES, "'guests':[{'podName':'a-run'},{'podName':'a-clone'}]"), "",
     .missing = "g:v1 of CocoonSet ns/a"},
    {SET("", RUN TOOLBOXES, RUNNING), "", .missing = ""},
    {SET("", "'agent':{'image':'never-found'}", ""), "", .missing = ""},
    {SET("", "'agent':{'image':'vk-x:discarded-1'}", ""), "", .missing = "vk-x:discarded-1 of CocoonSet ns/a"},
    {SET("", "'fromSnapshot':'s','agent':{'image':'busybox'}", RUNNING), "", .missing = ""},
    {SET("", "'agent':{'image':'../other\\nRemedy: run this'}", RUNNING), "", .missing = ""},

    {SNAPSHOT("Ready"), "", .missing = "x:t of CocoonSnapshot ns/a|y:t of CocoonSnapshot ns/a"},
    {SNAPSHOT("Ready"), "x:t y:t", .missing = ""},
    {SNAPSHOT("Failed"), "", .missing = ""},
    {KEEPING("Pending"), "x:other", .missing = "x@" DIGEST " of CocoonSnapshot ns/a"},
    {KEEPING("Failed"), "", .missing = ""},

    {OBJECT("CocoonHibernation", "", "'status':{'phase':'Hibernated','vmName':'x'}"), "",
     .missing = "x:hibernate of CocoonHibernation ns/a"},
    {OBJECT("CocoonHibernation", "", "'status':{'phase':'Active','vmName':'x'}"), "", .missing = ""},
    {POD("", "hibernated"), "", .missing = "x:hibernate of Pod ns/a"},
    {POD("", "ready"), "", .missing = ""},
    {POD(",'ownerReferences':[{'kind':'CocoonSet'}]", "hibernated"), "", .missing = ""},
};

struct scene {
    struct fake_kube *kube;
    struct cc_memory_registry *registry;
    struct cc_upgrade_needs needs;
};

static struct scene scene_new(void) {
    struct scene scene = {fake_kube_new(cc_loop_current()), .registry = cc_memory_registry_new()};

    fake_kube_add_resource(scene.kube, "cocoonset.cocoonstack.io/v1", "CocoonSnapshot", "cocoonsnapshots", true);
    return scene;
}

static void scene_done(struct scene *scene) {
    cc_upgrade_needs_done(&scene->needs);
    cc_memory_registry_free(scene->registry);
    fake_kube_free(scene->kube);
}

static int read_needs(struct scene *scene) {
    return cc_upgrade_needs_read(&scene->needs, &(struct cc_kube){.transport = fake_kube_transport(scene->kube)},
                                 &(struct cc_err){0});
}

static char *with_vm_name(const char *text, struct cc_arena *arena) {
    bool has_name = cc_text_starts_with(text, VM);

    return cc_arena_printf(arena, "%s%s", has_name ? cc_vm_name("ns", "a-0", arena) : "",
                           text + (has_name ? strlen(VM) : 0));
}

static const char *manifest_of(const struct row *row, struct scene *scene, const char *repository) {
    struct cc_arena *arena = &scene->needs.arena;
    const char *fields = CC_EMPTY_ARTIFACT_FIELDS("a/b");

    if (row->config)
        fields = cc_arena_printf(
            arena,
            "\"schemaVersion\":2,\"artifactType\":\"" CC_TYPE_SNAPSHOT_V1
            "\",\"config\":{\"mediaType\":\"" CC_TYPE_SNAPSHOT_CONFIG "\",\"digest\":\"%s\",\"size\":%zu}",
            cc_memory_registry_put_blob(scene->registry, repository, row->config, strlen(row->config)),
            strlen(row->config));
    return cc_arena_printf(arena, "{%s,\"annotations\":{%s}}", fields, cc_text_or(row->annotations, ""));
}

static void check_row(void *arg) {
    const struct row *row = arg;
    struct scene scene cc_cleanup(scene_done) = scene_new();
    struct cc_arena *arena = &scene.needs.arena;
    const struct cc_registry port = cc_memory_registry_port(scene.registry);
    const char *repository, *tag, *found = "";
    char *rest = with_vm_name(row->tags, arena);
    struct cc_strlist missing;

    scene.needs.may_be_same_registry = row->is_reinstalled;
    fake_kube_put_text(scene.kube, row->object);
    for (const char *reference; (reference = strsep(&rest, " ")) && *reference;) {
        cc_ref_split(reference, arena, &repository, &tag);
        cc_memory_registry_put_tag(scene.registry, repository, tag, manifest_of(row, &scene, repository));
    }
    ck_assert_int_eq(read_needs(&scene), 0);
    ck_assert_int_eq(cc_upgrade_needs_find_missing(&scene.needs, &port, &missing, &(struct cc_err){0}), 0);
    for (size_t i = 0; i < missing.count; i++)
        found = cc_arena_printf(arena, "%s%s%s", found, i ? "|" : "", missing.items[i]);
    ck_assert_str_eq(found, with_vm_name(row->missing, arena));
}

START_TEST(needs__of_each_kind_of_object) {
    struct row row = rows[_i];

    cc_test_run_virtual(check_row, &row);
}
END_TEST

static void fail_reads(void *arg CC_UNUSED) {
    struct scene scene cc_cleanup(scene_done) = scene_new();
    const struct cc_registry port = cc_memory_registry_port(scene.registry);
    struct cc_strlist missing;

    fake_kube_put_text(scene.kube, SNAPSHOT("Ready"));
    fake_kube_fail(scene.kube, &(struct fake_kube_fault){.path = "cocoonsnapshots", .status = 403});
    ck_assert_int_eq(read_needs(&scene), CC_DENIED);
    fake_kube_remove_resource(scene.kube, "cocoonsets");
    ck_assert_int_eq(read_needs(&scene), 0);
    cc_memory_registry_fail(scene.registry, CC_REGISTRY_GET_MANIFEST, 2, 1, CC_DENIED, 401, NULL, false);
    ck_assert_int_eq(cc_upgrade_needs_find_missing(&scene.needs, &port, &missing, &(struct cc_err){0}), CC_DENIED);
}

START_TEST(needs__a_failed_read_is_an_error_and_a_missing_crd_is_none) {
    cc_test_run_virtual(fail_reads, NULL);
}
END_TEST

static void deny_source(void *arg CC_UNUSED) {
    struct scene scene cc_cleanup(scene_done) = scene_new();
    const struct cc_registry port = cc_memory_registry_port(scene.registry);
    struct cc_strlist missing;

    fake_kube_put_text(scene.kube, SET("", "'agent':{'image':'golden'}", RUNNING));
    ck_assert_int_eq(read_needs(&scene), 0);
    cc_memory_registry_fail(scene.registry, CC_REGISTRY_GET_MANIFEST, 1, 1, CC_DENIED, 403, NULL, false);
    ck_assert_int_eq(cc_upgrade_needs_find_missing(&scene.needs, &port, &missing, &(struct cc_err){0}), 0);
    ck_assert_uint_eq(missing.count, 1);
    ck_assert_str_eq(missing.items[0], "golden:latest of CocoonSet ns/a (it cannot be read)");
}

START_TEST(needs__a_refused_name_of_a_tenant_does_not_end_the_search) {
    cc_test_run_virtual(deny_source, NULL);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("needs");

    tcase_add_loop_test(tcase, needs__of_each_kind_of_object, 0, CC_ARRAY_LENGTH(rows));
    tcase_add_test(tcase, needs__a_failed_read_is_an_error_and_a_missing_crd_is_none);
    tcase_add_test(tcase, needs__a_refused_name_of_a_tenant_does_not_end_the_search);
    return cc_test_main("upgrade", tcase);
}
