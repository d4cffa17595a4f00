/* Goal: image names, the list of registries and manifests are read as other container tools read them. Method: tables.
 */
#include <check.h>
#include <string.h>

#include "images/manifest.h"
#include "oci/image_grants.h"
#include "oci/media_types.h"
#include "runtime/image_name.h"
#include "support/runner.h"

#define DIGEST CC_EMPTY_JSON_DIGEST
#define CONFIG(size) "'config':{'mediaType':'" CC_TYPE_DOCKER_CONFIG "','digest':'" DIGEST "','size':" #size "}"
#define LAYER(size) "{'digest':'" DIGEST "','size':" #size "}"

START_TEST(reference__names) {
    static const char *const rows[][2] = {
        {"python", "index.docker.io/library/python:latest"},
        {"python:3.12", "index.docker.io/library/python:3.12"},
        {"docker.io/r", "index.docker.io/library/r:latest"},
        {"acme/app:1@" DIGEST, "index.docker.io/acme/app@" DIGEST},
        {"R.example:5000/a/b:V1", "r.example:5000/a/b:V1"},
        {"localhost/app", "localhost/app:latest"},
        {"[fd00::1]:5000/app", "[fd00::1]:5000/app:latest"},
        {""},
        {"Python"},
        {"python:"},
        {"python:.."},
        {"python@sha256:1"},
        {"r.example/a/../b"},
        {"r.example//a"},
        {"u:p@r.example/app"},
        {"r.example#.gcr.io/app"},
        {"r.example:99999/app"},
        {"r.example/app?x"},
        {"--force"},
    };
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_image_ref ref;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++)
        ck_assert_pstr_eq(cc_image_ref_parse(rows[i][0], &arena, &ref, NULL) == 0 ? cc_image_ref_format(&ref, &arena)
                                                                                  : NULL,
                          rows[i][1]);
}
END_TEST

START_TEST(reference__list) {
    static const struct {
        const char *items, *image;
        bool is_given; /* to the namespace team */
    } rows[] = {
        {"", "python", true},
        {"", "acme/app", false},
        {"", "r.example/library/app", false},
        {"docker.io/acme, R.example:443", "acme/app", true},
        {"docker.io/acme", "acme2/app", false},
        {"R.example:443", "r.example/app", true},
        {"r.example", "r.example:444/app", false},
        {"team=r.example", "r.example/app", true},
        {"team2=r.example,tea=r.example", "r.example/app", false},
        {"", "own.example/c/app", false},
        {"", "own.example/c/shared/app", true},
        {"", "own.example/c/shared2/app", false},
        {"", "own.example/shared/app", false},
        {"", "own.example/c/namespaces/team/app", false}, /* its UID decides */
        {"", "own.example/c/namespaces/team", false},
        {"", "own.example/c/namespaces/team2/app", false},
        {"own.example", "own.example/c/app", true},
        {"own.example,own.example/c", "own.example/c/namespaces/other/app", false},
        {"team=own.example/c/namespaces/other", "own.example/c/namespaces/other/app", true},
        {"own.example/c/namespaces", "own.example/c/namespaces/other/app", true},
    };
    static const char *const malformed[] = {"https://r.example", "=r.example", "Team=r.example", "a=b=r.example",
                                            "team="};
    const struct cc_registry_base own = {.host = "own.example", .path = "c"};
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_image_grants list;
    struct cc_image_ref ref;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(malformed); i++)
        ck_assert_msg(cc_image_grants_parse(malformed[i], &arena, &list, NULL) == CC_INVALID, "%s", malformed[i]);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        ck_assert_int_eq(cc_image_grants_parse(rows[i].items, &arena, &list, NULL), 0);
        ck_assert_int_eq(cc_image_ref_parse(rows[i].image, &arena, &ref, NULL), 0);
        ck_assert_msg(cc_image_is_given(&list, &own, "team", &ref) == rows[i].is_given, "row %zu", i);
    }
    ck_assert_int_eq(cc_image_grants_parse("team=http://10.0.0.1:5000/a,10.0.0.2", &arena, &list, NULL), 0);
    ck_assert(cc_image_host_is_plain(&list, &own, "10.0.0.1:5000") && !cc_image_host_is_plain(&list, &own, "10.0.0.2"));
}
END_TEST

START_TEST(reference__reserved_names) {
    ck_assert(vk_image_is_reserved("prepared-images") && vk_image_is_reserved(VK_PLAIN_IMAGE_PREFIX "x"));
    ck_assert(vk_image_is_reserved("alias.example:5000/cocoon/prepared-images@" DIGEST));
    ck_assert(!vk_image_is_reserved("prepared-images2:1") && !vk_image_is_reserved("prepared-images/app"));
}
END_TEST

START_TEST(reference__manifests) {
    static const struct {
        const char *text;
        int code;
    } rows[] = {
        {"{" CONFIG(2) ",'layers':[" LAYER(5) "]}", 0},
        {"{" CONFIG(2) ",'layers':[" LAYER(-5) "]}", CC_INVALID},
        {"{" CONFIG(2) ",'layers':[" LAYER(9223372036854775807) "]}", CC_LIMIT},
        {"{" CONFIG(2) ",'layers':[{'digest':'../secret','size':1}]}", CC_INVALID},
        {"{" CONFIG(1048577) "}", CC_LIMIT},
        {"{'manifests':[{'platform':{'os':'linux','architecture':'amd64','variant':'v3'}},"
         "{'platform':{'os':'linux','architecture':'amd64'},'digest':'" DIGEST "'}]}",
         0},
        {"{'manifests':[{'platform':{'os':'windows','architecture':'amd64'},'digest':'" DIGEST "'}]}", CC_INVALID},
        {"{'schemaVersion':1}", CC_UNSUPPORTED},
        {"secret", CC_UNSUPPORTED},
    };
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_image_manifest manifest;
    struct cc_err err = {0};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        char *text = cc_arena_strdup(&arena, rows[i].text);

        for (char *quote = strchr(text, '\''); quote; quote = strchr(quote, '\''))
            *quote = '"';
        ck_assert_msg(vk_image_manifest_parse(text, strlen(text), &arena, &manifest, &err) == rows[i].code, "%s", text);
        ck_assert_ptr_null(strstr(err.msg, "secret"));
    }
}
END_TEST

int main(void) {
    TCase *cases = tcase_create("images_reference");

    tcase_set_timeout(cases, 60);
    tcase_add_test(cases, reference__names);
    tcase_add_test(cases, reference__list);
    tcase_add_test(cases, reference__reserved_names);
    tcase_add_test(cases, reference__manifests);
    return cc_test_main("images_reference", cases);
}
