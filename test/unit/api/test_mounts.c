#include "api/mounts.h"

#include <check.h>

#include "base/alloc.h"
#include "base/text.h"
#include "support/runner.h"

static int add_alone(const char *image, const char *mount_path, const char *sub_path) {
    return cc_mounts_add(&(struct cc_mounts){0}, (struct cc_mount){image, mount_path, sub_path, NULL}, NULL);
}

START_TEST(mounts__have_clean_paths_outside_the_system) {
    static const char *const valid[] = {"/data", "/a b/...", "/.cache", "/etc/data", "/usr/share", "/process", "/tmp"};
    static const char *const invalid[] = {
        "",      "/",     "data",   "/a/",      "//a",  "/a/./b", "/a/..",    "/a\n",       "/a\"", "/a\\",
        "/\xff", "/proc", "/sys/x", "/dev/shm", "/run", "/etc",   "/.cocoon", "/var/run/x", "/usr", "/lib/modules/x"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(valid); i++)
        ck_assert_msg(add_alone("a:1", valid[i], valid[i] + 1) == 0, "%s", valid[i]);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(invalid); i++)
        ck_assert_msg(add_alone("a:1", invalid[i], "") == CC_INVALID, "%s", invalid[i]);
    ck_assert_int_eq(add_alone("a:1", "/data", "/absolute"), CC_INVALID);
    ck_assert_int_eq(add_alone("a:1", "/data", "a/../.."), CC_INVALID);
    ck_assert_int_eq(add_alone("", "/data", ""), CC_INVALID);
}
END_TEST

START_TEST(mounts__are_distinct_and_bounded) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_mounts few = {0}, large = {0};

    ck_assert_int_eq(add_alone("a", cc_arena_printf(&arena, "/%0254d", 0), ""), 0);
    ck_assert_int_eq(add_alone("a", cc_arena_printf(&arena, "/%0255d", 0), ""), CC_INVALID);
    for (int i = 0; i <= CC_MOUNTS_MAX; i++) {
        struct cc_mount mount = {"a", cc_arena_printf(&arena, "/m/%d", i), "", NULL};

        ck_assert_int_eq(cc_mounts_add(&few, mount, NULL), i < CC_MOUNTS_MAX ? 0 : CC_INVALID);
        mount.image = cc_arena_printf(&arena, "%0508d", 0);
        ck_assert_int_eq(cc_mounts_add(&large, mount, NULL), i < 8 ? 0 : CC_INVALID);
    }
    few.count = 1;
    ck_assert_int_eq(cc_mounts_add(&few, (struct cc_mount){"a", "/m/0", "", NULL}, NULL), CC_INVALID);
    ck_assert_int_eq(cc_mounts_add(&few, (struct cc_mount){"a", "/m/0/x", "", NULL}, NULL), CC_INVALID);
    ck_assert_int_eq(cc_mounts_add(&few, (struct cc_mount){"a", "/m", "", NULL}, NULL), CC_INVALID);
}
END_TEST

START_TEST(mounts__have_one_canonical_form) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    ck_assert_str_eq(
        cc_mounts_canonical("[{\"mountPath\":\"/b\",\"image\":\"x\",\"subPath\":\"\",\"prepared\":\"p\"},"
                            "{\"subPath\":\"s\",\"image\":\"y\",\"mountPath\":\"/a\"}]",
                            &arena),
        "[{\"image\":\"y\",\"mountPath\":\"/a\",\"subPath\":\"s\"},{\"image\":\"x\",\"mountPath\":\"/b\"}]");
    ck_assert_str_eq(cc_mounts_canonical("[]", &arena), "");
    ck_assert_str_eq(cc_mounts_canonical("[1]", &arena), "[1]");
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("mounts");

    tcase_add_test(tcase, mounts__have_clean_paths_outside_the_system);
    tcase_add_test(tcase, mounts__are_distinct_and_bounded);
    tcase_add_test(tcase, mounts__have_one_canonical_form);
    return cc_test_main("mounts", tcase);
}
