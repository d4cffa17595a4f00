/* A journal is read back by the next process, and a damaged one reads as absent. */
#include "snapshots/journal.h"

#include <check.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "obs/log.h"
#include "support/fiber_test.h"
#include "support/runner.h"

static void round_trip(void *arg CC_UNUSED) {
    char folder[] = "/tmp/vk-journal-XXXXXX";
    struct cc_err err = {0};

    ck_assert_ptr_nonnull(mkdtemp(folder));
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/journal", folder);
    json_t *written cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:s}}", "vm:base", "tag", "base");
    struct vk_journal journal = vk_journal_file(path);

    ck_assert_ptr_null(journal.load(journal.ctx));
    ck_assert_int_eq(journal.store(journal.ctx, written, &err), 0);
    json_t *loaded cc_cleanup(cc_json_decref_p) = journal.load(journal.ctx);

    ck_assert(json_equal(loaded, written));
    for (size_t bytes = 0; bytes < 3; bytes++) {
        ck_assert_int_eq(cc_file_replace(path, "{\"", bytes, 0600, &err), 0);
        ck_assert_ptr_null(journal.load(journal.ctx));
    }
    ck_assert_int_eq(unlink(path), 0);
    ck_assert_int_eq(rmdir(folder), 0);
    ck_assert_int_ne(journal.store(journal.ctx, written, &err), 0);
}

START_TEST(journal__is_read_back_unless_damaged) {
    cc_log_set_level(CC_LOG_ERROR);
    cc_test_run_virtual(round_trip, NULL);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_test(tests, journal__is_read_back_unless_damaged);
    return cc_test_main("journal", tests);
}
