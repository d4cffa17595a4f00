/* Flat and layered files of a local snapshot read alike, and a damaged one does not open. */
#include "pages_scene.h"
#include "support/layered_fixture.h"

#define NAME "memory-ranges"
#define PAGES ((size_t)1500)
#define BYTES (PAGES * CC_PAGE_BYTES)
#define PAGE ((int64_t)CC_PAGE_BYTES)

static struct layered_fixture fixture;

static void set_up(void) {
    char path[64];
    snprintf(path, sizeof path, "/tmp/cc-layered-test.%d", (int)getpid());
    layered_fixture_init(&fixture, path, NAME, PAGES, 7);
}

static void tear_down(void) {
    layered_fixture_done(&fixture);
}

static size_t expect_runs_to_hold_the_file(int64_t gap_bytes, size_t count_max) {
    struct cc_layered_file file cc_cleanup(cc_layered_close);
    uint8_t *found cc_cleanup(cc_free_p) = cc_xcalloc(BYTES, 1);
    struct cc_segment *runs cc_cleanup(cc_free_p) = NULL;
    size_t count = 0;
    CHECK_OK(cc_layered_open(fixture.directory, NAME, &file, &err));
    ck_assert_int_eq(file.extents.file_bytes, BYTES);
    CHECK_OK(cc_layered_runs(&file, gap_bytes, count_max, &runs, &count, &err));
    ck_assert_uint_le(count, count_max);
    for (size_t i = 0; i < count; i++) {
        ck_assert(i == 0 || runs[i].offset > runs[i - 1].offset + runs[i - 1].length + gap_bytes);
        CHECK_OK(cc_layered_read(&file, runs[i].offset, found + runs[i].offset, (size_t)runs[i].length, &err));
    }
    ck_assert(memcmp(found, fixture.bytes, BYTES) == 0);
    CHECK_OK(cc_layered_read(&file, 5, found, BYTES - 9, &err));
    ck_assert(memcmp(found, fixture.bytes + 5, BYTES - 9) == 0);
    ck_assert_int_eq(cc_layered_read(&file, BYTES - 1, found, 2, NULL), CC_IO);
    return count;
}

static const unsigned PERCENTS[] = {0, 3, 50, 100};

START_TEST(layered__reads_like_the_flat_file) {
    ck_assert_uint_eq(expect_runs_to_hold_the_file(0, PAGES), PAGES / 50);
    layered_fixture_change(&fixture, PERCENTS[_i]);
    ck_assert_uint_ge(expect_runs_to_hold_the_file(0, PAGES), PAGES / 50);
    expect_runs_to_hold_the_file(2 * PAGE, PAGES);
    expect_runs_to_hold_the_file(0, 40);
    ck_assert_uint_eq(expect_runs_to_hold_the_file(0, 1), 1);
}
END_TEST

enum harm { REMOVE, CUT, FLIP, ADD };
static const struct {
    const char *suffix;
    enum harm harm;
} DAMAGE[] = {
    {CC_LAYERED_BASE, REMOVE}, {CC_LAYERED_DELTA, REMOVE}, {CC_LAYERED_EXTENTS, REMOVE}, {CC_LAYERED_BASE, CUT},
    {CC_LAYERED_DELTA, CUT},   {CC_LAYERED_EXTENTS, CUT},  {CC_LAYERED_EXTENTS, FLIP},   {"", ADD}};

START_TEST(layered__a_damaged_file_is_listed_but_does_not_open) {
    struct cc_layered_file file cc_cleanup(cc_layered_close);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist names;
    layered_fixture_change(&fixture, 20);
    int fd cc_cleanup(cc_fd_close_p) = layered_fixture_open(&fixture, DAMAGE[_i].suffix);
    off_t bytes = lseek(fd, 0, SEEK_END);
    if (DAMAGE[_i].harm == REMOVE)
        layered_fixture_remove(&fixture, DAMAGE[_i].suffix);
    ck_assert(DAMAGE[_i].harm != CUT || ftruncate(fd, bytes - 1) == 0);
    ck_assert(DAMAGE[_i].harm != FLIP || pwrite(fd, "\1", 1, 8) == 1); /* the size, which nothing else checks */

    CHECK_OK(cc_layered_list(fixture.directory, &arena, &names, &err));
    ck_assert_uint_eq(names.count, 1);
    ck_assert_str_eq(names.items[0], NAME);
    ck_assert_int_eq(cc_layered_open(fixture.directory, NAME, &file, NULL), CC_PROTOCOL);
}
END_TEST

START_TEST(layered__a_file_that_outgrew_its_base_continues_with_zeros) {
    struct cc_layered_extents extents = {.file_bytes = BYTES + 2 * PAGE, .base_bytes = BYTES};
    struct cc_layered_file file cc_cleanup(cc_layered_close);
    uint8_t found[2 * CC_PAGE_BYTES], zeros[sizeof found] = {0};
    layered_fixture_change(&fixture, 0);
    int list cc_cleanup(cc_fd_close_p) = layered_fixture_open(&fixture, CC_LAYERED_EXTENTS);
    CHECK_OK(cc_layered_extents_write(&extents, list, &err));
    CHECK_OK(cc_layered_open(fixture.directory, NAME, &file, &err));
    CHECK_OK(cc_layered_read(&file, BYTES, memset(found, 1, sizeof found), sizeof found, &err));
    ck_assert(memcmp(found, zeros, sizeof found) == 0);
}
END_TEST

START_TEST(layered__extents_are_joined_and_checked) {
    struct cc_layered_extents extents cc_cleanup(cc_layered_extents_done) = {.file_bytes = 10 * PAGE};
    const struct cc_layered_extent good[] = {{0, PAGE, 7},
                                             {PAGE, PAGE, PAGE + 7},
                                             {2 * PAGE, PAGE, 0},
                                             {3 * PAGE, PAGE, CC_LAYERED_ZERO},
                                             {4 * PAGE, PAGE, CC_LAYERED_ZERO}};
    const struct cc_layered_extent bad[] = {{4 * PAGE, PAGE, 0}, {5 * PAGE + 1, PAGE, 0}, {5 * PAGE, 0, 0},
                                            {5 * PAGE, 1, 0},    {5 * PAGE, 6 * PAGE, 0}, {5 * PAGE, PAGE, INT64_MAX},
                                            {5 * PAGE, PAGE, -2}};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(good); i++)
        CHECK_OK(cc_layered_extents_add(&extents, good[i], &err));
    for (size_t i = 0; i < CC_ARRAY_LENGTH(bad); i++)
        ck_assert_int_eq(cc_layered_extents_add(&extents, bad[i], NULL), CC_PROTOCOL);
    ck_assert_uint_eq(extents.count, 3);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("layered");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, layered__reads_like_the_flat_file, 0, CC_ARRAY_LENGTH(PERCENTS));
    tcase_add_loop_test(tests, layered__a_damaged_file_is_listed_but_does_not_open, 0, CC_ARRAY_LENGTH(DAMAGE));
    tcase_add_test(tests, layered__a_file_that_outgrew_its_base_continues_with_zeros);
    tcase_add_test(tests, layered__extents_are_joined_and_checked);
    return run_suite("layered_file", tests);
}
