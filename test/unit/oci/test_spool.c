#include "oci/spool.h"

#include <check.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "aio/fiber.h"
#include "base/alloc.h"
#include "oci/blob_outbox.h"
#include "oci/pack_cache.h"
#include "support/fiber_cases.h"
#include "support/fiber_test.h"
#include "support/memory_registry.h"
#include "support/runner.h"

/* Takes the place of the C library's: which thread closes the spool? */
static struct {
    int fd, closes;
    pthread_t thread;
} watched = {.fd = -1};

int close(int fd) {
    if (fd == watched.fd) {
        watched.closes++;
        watched.thread = pthread_self();
    }
    return (int)syscall(SYS_close, fd);
}

static void open_watched(struct cc_spool *spool) {
    ck_assert_int_eq(cc_spool_open(spool, "/tmp", NULL), 0);
    watched.fd = spool->fd;
    watched.closes = 0;
    ck_assert_int_eq(cc_spool_write(spool, "memory", 6, NULL), 0);
}

static void check_closed_elsewhere(void) {
    ck_assert_int_eq(watched.closes, 1);
    ck_assert(!pthread_equal(watched.thread, pthread_self()));
}

static void cancelled(void *arg) {
    struct cc_spool *spool = arg;
    ck_assert_int_eq(cc_sleep_ms(60000, NULL), CC_CANCELED);
    cc_spool_let_go(spool);
}

/* With the last descriptor go the file's blocks, which takes seconds for the memory of a large guest: the loop, with
 * all other guests on it, must not wait for that. */
static void closes(void *arg CC_UNUSED) {
    struct cc_spool *spool = cc_spool_new();
    open_watched(spool);
    cc_spool_let_go(spool);
    check_closed_elsewhere();

    spool = cc_spool_new();
    open_watched(spool);
    struct cc_fiber *fiber = cc_fiber_start(cc_loop_current(), "cancelled", cancelled, spool);
    ck_assert_int_eq(cc_sleep_ms(1, NULL), 0);
    cc_fiber_cancel(fiber);
    cc_fiber_join(fiber);
    check_closed_elsewhere();
}

START_TEST(spool__is_closed_by_a_worker) {
    cc_test_run(closes, NULL);
}
END_TEST

static int drops;

/* Takes the place of the C library's. */
int posix_fadvise(int fd, off_t offset, off_t count, int advice) {
    drops += advice == POSIX_FADV_DONTNEED;
    return (int)syscall(SYS_fadvise64, fd, offset, count, advice);
}

/* Dropping a file's pages would also write a spool without a name to the disk. */
REAL_TEST(spool__only_a_cached_one_is_written_out) {
    char directory[] = "/tmp/cc-spool-test.XXXXXX", digest[CC_DIGEST_BYTES];
    const struct cc_pack_cache cache = {mkdtemp(directory), INT64_C(1) << 20, 1};
    for (int is_cached = 0; is_cached < 2; is_cached++) {
        struct cc_spool *spool = cc_spool_new();
        open_watched(spool);
        ck_assert_int_eq(cc_spool_seal(spool, NULL), 0);
        snprintf(digest, sizeof digest, "%s", spool->digest);
        if (is_cached)
            cc_pack_cache_put(&cache, "vm", digest, spool->fd);
        cc_spool_write_out(spool);
        ck_assert_int_eq(drops, 0);
        cc_spool_let_go(spool);
        ck_assert_int_eq(drops, is_cached);
    }
    int fd = cc_pack_cache_open(&cache, "vm", digest, 6);
    ck_assert_int_ge(fd, 0);
    close(fd);
    cc_pack_cache_forget(&cache, NULL);
    ck_assert_int_eq(rmdir(directory), 0);
}

struct sending {
    struct cc_memory_registry *store;
    struct cc_registry port;
    struct cc_outbox outbox;
};

static void sending_open(struct sending *sending) {
    sending->store = cc_memory_registry_new();
    sending->port = cc_memory_registry_port(sending->store);
    cc_outbox_init(&sending->outbox, &sending->port, "vm", true, 1);
}

static void sending_close(struct sending *sending) {
    ck_assert_int_eq(cc_outbox_wait(&sending->outbox, NULL), 0);
    cc_outbox_done(&sending->outbox);
    cc_memory_registry_free(sending->store);
}

static struct cc_spool *new_spool(void) {
    struct cc_spool *spool = cc_spool_new();
    ck_assert_int_eq(cc_spool_open(spool, "/tmp", NULL), 0);
    return spool;
}

static void fill(struct cc_spool *spool, size_t count) {
    char *bytes cc_cleanup(cc_free_p) = cc_xcalloc(count, 1);
    ck_assert_int_eq(cc_spool_write(spool, bytes, count, NULL), 0);
    ck_assert_int_eq(cc_spool_seal(spool, NULL), 0);
}

static void send_and_await(struct sending *sending, struct cc_spool *take_spool) {
    cc_event_clear(&sending->outbox.sent);
    ck_assert_int_eq(cc_outbox_send(&sending->outbox, take_spool, "test", NULL), 0);
    ck_assert_int_eq(cc_event_wait(&sending->outbox.sent, NULL), 0);
}

REAL_TEST(outbox__drops_a_large_cached_blob_from_the_page_cache) {
    char directory[] = "/tmp/cc-spool-test.XXXXXX";
    const struct cc_pack_cache cache = {mkdtemp(directory), INT64_C(1) << 30, 1};
    struct sending sending;
    sending_open(&sending);
    drops = 0;
    for (int is_large = 0; is_large < 2; is_large++) {
        struct cc_spool *spool = new_spool();
        fill(spool, (size_t)(is_large ? 32 : 1) << 20);
        cc_pack_cache_put(&cache, "vm", spool->digest, spool->fd);
        send_and_await(&sending, spool);
        ck_assert_int_eq(drops, is_large);
    }
    sending_close(&sending);
    cc_pack_cache_forget(&cache, NULL);
    ck_assert_int_eq(rmdir(directory), 0);
}

/* The registry checks each blob's size and digest. */
REAL_TEST(outbox__reuses_a_spool_until_the_disk_is_full) {
    struct sending sending;
    sending_open(&sending);
    struct cc_spool *spool = new_spool();
    fill(spool, 10);
    send_and_await(&sending, spool);
    ck_assert_ptr_null(cc_outbox_take_spare(&sending.outbox));

    spool = new_spool();
    spool->is_reusable = true;
    for (size_t count = 9000; count > 0; count -= 3000) {
        fill(spool, count);
        send_and_await(&sending, spool);
        ck_assert_ptr_eq(cc_outbox_take_spare(&sending.outbox), spool);
    }
    fill(spool, 1);
    send_and_await(&sending, spool);
    ck_assert(cc_outbox_make_room(&sending.outbox));
    ck_assert_ptr_null(cc_outbox_take_spare(&sending.outbox));
    ck_assert(!cc_outbox_make_room(&sending.outbox));
    sending_close(&sending);
}

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_add_test(tests, spool__is_closed_by_a_worker);
    tcase_add_test(tests, spool__only_a_cached_one_is_written_out);
    tcase_add_test(tests, outbox__drops_a_large_cached_blob_from_the_page_cache);
    tcase_add_test(tests, outbox__reuses_a_spool_until_the_disk_is_full);
    tcase_set_timeout(tests, 60);
    return cc_test_main("spool", tests);
}
