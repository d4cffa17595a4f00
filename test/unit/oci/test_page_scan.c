/* A scan gives the same pages and hashes with a hasher and without one. */
#include "oci/page_scan.h"

#include "base/codec.h"
#include "pages_scene.h"

#define PAGES (4 * CC_FRAME_PAGES + 2) /* every second one is zero, which leaves three batches */

struct received {
    uint32_t *pages, *files;
};

static void fill_page(uint8_t *page, uint32_t number) {
    memset(page, number % 2 ? (uint8_t)number : 0, CC_PAGE_BYTES);
}

static int receive(void *ctx, const struct cc_page_batch *batch, struct cc_err *err CC_UNUSED) {
    const struct received *received = ctx;
    uint8_t page[CC_PAGE_BYTES], hash[CC_SHA256_BYTES];
    ck_assert_str_eq(batch->file, "memory");
    ck_assert(batch->is_pending && !batch->job.fiber);
    for (uint32_t i = 0; i < batch->count; i++, ++*received->pages) {
        ck_assert_uint_eq(batch->numbers[i], 2 * *received->pages + 1);
        fill_page(page, batch->numbers[i]);
        cc_sha256_of(page, sizeof page, hash);
        ck_assert(memcmp(batch->pages + i * CC_PAGE_BYTES, page, sizeof page) == 0);
        ck_assert(memcmp(batch->hashes[i], hash, sizeof hash) == 0);
    }
    *received->files += batch->is_last;
    return 0;
}

static void scan_file(struct cc_page_scan *scan) {
    const struct cc_segment whole = {.length = (int64_t)(PAGES * CC_PAGE_BYTES)};
    uint8_t page[CC_PAGE_BYTES];
    cc_page_scan_begin_file(scan, "memory", &(struct cc_file_layout){&whole, 1, whole.length});
    for (uint32_t number = 0; number < PAGES; number++) {
        fill_page(page, number);
        CHECK_OK(cc_page_scan_write(scan, page, sizeof page, &err));
    }
    CHECK_OK(cc_page_scan_end_file(scan, &err));
    CHECK_OK(cc_page_scan_finish(scan, &err));
}

static void both_ways(void *arg CC_UNUSED) {
    const struct cc_page_table empty = {0};
    struct cc_page_hasher *hasher cc_cleanup(cc_free_p) = cc_page_hasher_new(&empty, NULL);
    uint32_t pages, files;
    struct received received = {&pages, &files};
    struct cc_page_scan *scans[] = {cc_page_scan_new(hasher, receive, &received),
                                    cc_page_scan_new(NULL, receive, &received)};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(scans); i++) {
        pages = files = 0;
        scan_file(scans[i]);
        cc_page_scan_free(scans[i]);
        ck_assert_uint_eq(pages, PAGES / 2);
        ck_assert_uint_eq(files, 1);
    }
}

START_TEST(page_scan__works_with_and_without_a_hasher) {
    cc_test_run(both_ways, NULL);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_add_test(tests, page_scan__works_with_and_without_a_hasher);
    return run_suite("page_scan", tests);
}
