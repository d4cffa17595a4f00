#include <check.h>
#include <string.h>

#include "base/alloc.h"
#include "support/image/fixture.h"
#include "support/runner.h"

#define KERNEL "boot/vmlinuz-6 boot/initrd.img-6"
#define FIXTURE(config, script)                                                                                        \
    struct image_fixture fixture cc_cleanup(image_fixture_done);                                                       \
    image_fixture_init(&fixture, config, script)

static void expect_verdict(struct image_fixture *fixture, enum cc_merge_exit verdict) {
    ck_assert_msg(image_fixture_merge(fixture) == 0, "%s", fixture->err.msg);
    ck_assert_int_eq(fixture->verdict, verdict);
}

static void expect_failure(struct image_fixture *fixture, int code, const char *cause) {
    ck_assert_int_eq(image_fixture_merge(fixture), code);
    ck_assert_msg(strstr(fixture->err.msg, cause), "%s", fixture->err.msg);
}

static const struct {
    const char *script, *files;
} plain[] = {
    {"", ""},
    {"f:1 f:2 g:1 | g:3", "f:2 g:3 "},
    {"d/e/f g | .wh.d .wh.absent absent/.wh.f g/.wh.f", "g "},
    {"d/old d/e/old | d/e/new d/.wh..wh..opq d/later", "d/ d/e/ d/e/new d/later "},
    {"d/old | d/new .wh.d", "d/ d/new "},
    {"d/1 | d/.wh..wh..opq d/2 | d/.wh..wh..opq d/3", "d/ d/3 "},
    {"d/old f | d:1 f/ | d/", "d/ f/ "},
    {"usr/lib/old lib>usr/lib | lib/new lib/.wh.old", "usr/ usr/lib/ lib>usr/lib usr/lib/new "},
    {"d/l>/e/../../m d/l/f ../../g /./h", "d/ m/ d/l>/e/../../m m/f g h "},
    {"f:1 | g=f h=g | f:2", "g:1 h=g f:2 "},
    {"f:1 g=f | .wh.f", "g:1 "},
    {".wh..wh.plnk/1:x f=.wh..wh.plnk/1", "f:x "},
    {"f g | f! h=f", "g "},
    {".cocoon/cocoon-guest:theirs .cocoon/image/ f=.cocoon/cocoon-guest", "f:theirs "},
    {"etc/ .cocoon>etc boot>etc", "etc/ "},
    {"boot:file", ""},
    {"boot/vmlinuz-cocoon/f boot/vmlinuz-z:theirs", "boot/vmlinuz-z:theirs "},
    {KERNEL "| .wh.boot", ""},
};

START_TEST(merge__files_of_a_plain_image) {
    FIXTURE("{}", plain[_i].script);
    expect_verdict(&fixture, CC_MERGE_PLAIN);
    char *expected cc_cleanup(cc_free_p) = cc_xasprintf(".cocoon/ boot/ %s" IMAGE_BOOT_FILES, plain[_i].files);
    ck_assert_str_eq(fixture.listing.data, expected);
}
END_TEST

static const struct {
    const char *script;
    enum cc_merge_exit verdict;
    const char *files;
} kernels[] = {
    {KERNEL, CC_MERGE_UNCHANGED, ""},
    {"./vmlinuz | initrd.img", CC_MERGE_UNCHANGED, ""},
    {KERNEL "||||| ||||| |||||", CC_MERGE_UNCHANGED, ""},
    {KERNEL "||||| ||||| ||||| |", CC_MERGE_MERGED, "boot/ " KERNEL},
    {KERNEL " key | .wh.key boot/vmlinuz-5", CC_MERGE_MERGED, "boot/ " KERNEL " boot/vmlinuz-5"},
    {"a:k vmlinuz=a initrd.img", CC_MERGE_MERGED, "vmlinuz:k a=vmlinuz initrd.img"},
    {"/vmlinuz /initrd.img", CC_MERGE_MERGED, "vmlinuz initrd.img"},
    {"initrd.img vmlinuz.old vmlinuz>initrd.img usr/boot/vmlinuz boot/d/vmlinuz", CC_MERGE_PLAIN, NULL},
};

START_TEST(merge__own_kernel) {
    FIXTURE("{}", kernels[_i].script);
    expect_verdict(&fixture, kernels[_i].verdict);
    if (kernels[_i].files)
        ck_assert_str_eq(fixture.listing.data, kernels[_i].files);
}
END_TEST

static const struct {
    const char *config, *records;
} configs[] = {
    {"{\"config\":{\"Env\":[\"A=1\",\"B=\\n\"],\"Entrypoint\":[\"e\",\"\"],\"Cmd\":[\"c\"],\"WorkingDir\":\"/"
     "w\",\"User\":\"u:g\"}}",
     ":env=A=1,env=B=\n,entrypoint=e,entrypoint=,cmd=c,workdir=/w,user=u:g,"},
    {"{\"config\":{\"Volumes\":{\"/a\":{},\"b\":null},\"StopSignal\":\"SIGINT\"}}",
     ":volume=/a,volume=b,stopsignal=SIGINT,"},
    {"{\"config\":{\"ExposedPorts\":{\"80/tcp\":{}},\"Labels\":{\"a\":\"b=c\",\"d\":null,\"e\":\"\"}}}",
     ":port=80/tcp,label=a=b=c,label=e=,"},
    {"{\"config\":{\"Shell\":[\"bash\",\"-c\"],\"OnBuild\":[\"RUN a\"]}}", ":shell=bash,shell=-c,onbuild=RUN a,"},
    {"{\"config\":{\"Volumes\":null,\"Env\":null,\"Entrypoint\":[\"\"],\"Cmd\":[],\"User\":\"\"}}", ""},
};

START_TEST(merge__config_becomes_records) {
    FIXTURE(configs[_i].config, "");
    expect_verdict(&fixture, CC_MERGE_PLAIN);
    ck_assert_str_eq(strstr(fixture.listing.data, IMAGE_BOOT_FILES) + strlen(IMAGE_BOOT_FILES), configs[_i].records);
}
END_TEST

static const struct {
    const char *config, *script;
    int code;
    const char *cause;
} faults[] = {
    {"{\"architecture\":\"s390x\"}", "", CC_UNSUPPORTED, "is for linux/s390x"},
    {"{\"os\":\"windows\"}", KERNEL, CC_UNSUPPORTED, "is for windows/"},
    {"[]", "", CC_PROTOCOL, "image config: not a JSON object"},
    {"{\"config\":{\"Cmd\":\"sh\"}}", "", CC_PROTOCOL, "Cmd must be a list"},
    {"{\"config\":{\"Env\":[1]}}", "", CC_PROTOCOL, "Env must be a list"},
    {"{\"config\":{\"Volumes\":\"/a\"}}", "", CC_PROTOCOL, "Volumes must be a map"},
    {"{}", "f | f/g |", CC_PROTOCOL, "layer 2 of 3: entry \"f/g\": its parent \"f\" is not a directory"},
    {"{}", "..>d", CC_PROTOCOL, "the root must be a directory"},
    {"{}", "f f=f", CC_PROTOCOL, "does not exist"},
    {"{}", "d/ f=d", CC_PROTOCOL, "is a directory"},
    {"{}", "l>", CC_PROTOCOL, "has no target"},
    {"{}", "d/.wh...", CC_PROTOCOL, "names no file"},
    {"{}", "l>l l/f", CC_LIMIT, "more than 255 symbolic links"},
};

START_TEST(merge__faults_name_their_cause) {
    FIXTURE(faults[_i].config, faults[_i].script);
    expect_failure(&fixture, faults[_i].code, faults[_i].cause);
}
END_TEST

#define NAME_63 "123456789012345678901234567890123456789012345678901234567890123"
static const struct {
    const char *before, *repeated;
    int most;
    const char *after, *cause;
} lengths[] = {
    {"", "n", CI_NAME_BYTES_MAX, "", "a name is longer"},
    {"", "d/", CI_DEPTH_MAX, "", "more than 128 components"},
    {"", NAME_63 "/", 64, "", "the path is longer"},
    {"l>", "t", CI_PATH_BYTES - 1, "", "target is longer"},
    {"l>", NAME_63 "/", 62, " l/" NAME_63 NAME_63 "4", "the resolved path is longer"},
};

START_TEST(merge__limits_of_a_path) {
    for (int excess = 0; excess <= 1; excess++) {
        char script[2 * CI_PATH_BYTES], *end = stpcpy(script, lengths[_i].before);
        for (int i = 0; i < lengths[_i].most + excess; i++)
            end = stpcpy(end, lengths[_i].repeated);
        stpcpy(end, lengths[_i].after);
        FIXTURE("{}", script);
        if (excess)
            expect_failure(&fixture, CC_LIMIT, lengths[_i].cause);
        else
            expect_verdict(&fixture, CC_MERGE_PLAIN);
    }
}
END_TEST

START_TEST(merge__limits_count_all_layers) {
    FIXTURE("{}", "boot/vmlinuz | boot/initrd.img");
    fixture.limits = (struct ci_limits){.bytes = 6 * 512, .entries = 3, .index_bytes = 21, .steps = 2};
    int64_t *limits[] = {&fixture.limits.bytes, &fixture.limits.entries, &fixture.limits.index_bytes,
                         &fixture.limits.steps};
    const char *causes[] = {"unpacks to more", "more than 2 entries", "names and attributes", "steps to resolve"};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(limits); i++) {
        --*limits[i];
        expect_failure(&fixture, CC_LIMIT, causes[i]);
        ++*limits[i];
    }
    expect_verdict(&fixture, CC_MERGE_UNCHANGED);
    fixture.image.config.bytes = CC_MERGE_CONFIG_BYTES_MAX + 1;
    expect_failure(&fixture, CC_LIMIT, "image config: larger than");
}
END_TEST

START_TEST(merge__faults_of_the_host_are_not_the_images) {
    FIXTURE("{}", "f");
    fixture.image.boot_layer.bytes--;
    expect_failure(&fixture, CC_IO, "boot layer: the compressed data is truncated");
    fixture.image.boot_layer.bytes = 0;
    expect_failure(&fixture, CC_IO, "boot layer lacks a kernel");
    fixture.image.layers[0].bytes = 1 << 20;
    expect_failure(&fixture, CC_IO, "shorter than stated");
}
END_TEST

int main(void) {
    Suite *suite = suite_create("merge");
    TCase *tests = tcase_create("merge");
    tcase_set_timeout(tests, 30);
    tcase_add_loop_test(tests, merge__files_of_a_plain_image, 0, CC_ARRAY_LENGTH(plain));
    tcase_add_loop_test(tests, merge__own_kernel, 0, CC_ARRAY_LENGTH(kernels));
    tcase_add_loop_test(tests, merge__config_becomes_records, 0, CC_ARRAY_LENGTH(configs));
    tcase_add_loop_test(tests, merge__faults_name_their_cause, 0, CC_ARRAY_LENGTH(faults));
    tcase_add_loop_test(tests, merge__limits_of_a_path, 0, CC_ARRAY_LENGTH(lengths));
    tcase_add_test(tests, merge__limits_count_all_layers);
    tcase_add_test(tests, merge__faults_of_the_host_are_not_the_images);
    suite_add_tcase(suite, tests);
    return cc_test_suite_main(suite);
}
