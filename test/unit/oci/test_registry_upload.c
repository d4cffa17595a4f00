#include <check.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "aio/fiber.h"
#include "oci/http_registry_internal.h"
#include "support/fake_http.h"
#include "support/fiber_cases.h"
#include "support/fiber_test.h"
#include "support/runner.h"

/* Takes the place of the C library's: minutes pass at once. */
static _Atomic int passed_s;

int clock_gettime(clockid_t clock, struct timespec *now) {
    int rc = (int)syscall(SYS_clock_gettime, clock, now);
    now->tv_sec += clock == CLOCK_REALTIME ? 0 : atomic_load(&passed_s);
    return rc;
}

/* A registry on an object store: it copies the whole blob before it says that it has it. */
static void answer(void *ctx, const struct fake_http_request *request, struct fake_http_reply *reply) {
    const char *slow = ctx;
    reply->status = strcmp(request->method, "PUT") == 0 ? 201 : strcmp(request->method, "GET") == 0 ? 200 : 202;
    fake_http_add_header(reply, "Location", "/v2/vm/blobs/uploads/u");
    if (strcmp(request->method, slow) != 0)
        return;
    atomic_fetch_add(&passed_s, 200);
    reply->delay_ms = 100;
}

static int read_one(void *ctx, void *bytes, size_t capacity CC_UNUSED, size_t *ret_count,
                    struct cc_err *err CC_UNUSED) {
    bool *was_read = ctx;
    *ret_count = *was_read ? 0 : 1;
    *was_read = true;
    *(char *)bytes = 'x';
    return 0;
}

/* So that the loop sees that time has passed. */
static void tick(void *arg) {
    const bool *is_done = arg;
    while (!*is_done)
        ck_assert_int_eq(cc_sleep_ms(5, NULL), 0);
}

static void upload(void *arg) {
    struct fake_http *server = fake_http_start(&(struct fake_http_script){.handle = answer, .ctx = arg});
    struct cc_http_registry *registry;
    char host[64], digest[CC_DIGEST_BYTES];
    bool was_read = false, is_done = false;
    struct cc_err err = {0};
    snprintf(host, sizeof host, "127.0.0.1:%d", fake_http_port(server));
    const struct cc_http_registry_options options = {.base = {host, "", false}};
    ck_assert_int_eq(cc_http_registry_new(cc_loop_current(), &options, &registry, &err), 0);
    struct cc_registry port = cc_http_registry_port(registry);
    struct cc_fiber *ticker = cc_fiber_start(cc_loop_current(), "tick", tick, &is_done);
    const struct cc_reader body = {read_one, &was_read};
    cc_digest_of("x", 1, digest);
    int rc = port.ops->put_blob(port.ctx, "vm", digest, 1, &body, NULL, true, &err);
    ck_assert_msg(rc == 0, "%s", err.msg);
    /* Before it takes a manifest it looks for all blobs of it: two thousand of them are 800 kB of text. */
    if (strcmp(arg, "PUT") == 0) {
        static char manifest[800000];
        memset(manifest, ' ', sizeof manifest);
        rc = port.ops->put_manifest(port.ctx, "vm", "a", "x/y", manifest, sizeof manifest, &err);
        ck_assert_msg(rc == 0, "%s", err.msg);
        ck_assert_int_eq(port.ops->put_manifest(port.ctx, "vm", "a", "x/y", manifest, 2000, &err), CC_TIMEOUT);
    }
    is_done = true;
    cc_fiber_join(ticker);
    cc_http_registry_free(registry);
    fake_http_stop(server);
}

START_TEST(registry_upload__a_registry_may_take_its_time_over_a_whole_blob) {
    static const char *const slow[] = {"PATCH", "PUT"};
    cc_test_run(upload, (void *)(uintptr_t)slow[_i]);
}
END_TEST

START_TEST(registry_upload__the_time_grows_with_the_blob) {
    ck_assert_int_eq(cc_registry_settle_ms(0), CC_REGISTRY_STALL_MS);
    ck_assert_int_eq(cc_registry_settle_ms(INT64_C(64) << 30), CC_REGISTRY_STALL_MS + 1024 * 1000);
    ck_assert_int_gt(cc_registry_settle_ms(INT64_MAX), 0);
}
END_TEST

/* With an error code that is otherwise worth a retry. */
static void answer_too_large(void *ctx, const struct fake_http_request *request, struct fake_http_reply *reply) {
    bool is_refused = strcmp(request->method, "PATCH") == 0 || strstr(request->target, "/manifests/");
    *(int *)ctx += is_refused;
    reply->status = is_refused ? 413 : strcmp(request->method, "GET") == 0 ? 200 : 202;
    fake_http_add_header(reply, "Location", "/v2/vm/blobs/uploads/u");
    if (is_refused)
        fake_http_set_text(reply, "{\"errors\":[{\"code\":\"BLOB_UPLOAD_INVALID\",\"message\":\"%600s\"}]}", "large");
}

static int rewind_one(void *ctx) {
    *(bool *)ctx = false;
    return 0;
}

REAL_TEST(registry_upload__413_is_final_and_names_the_setting) {
    int refused = 0;
    struct fake_http *server = fake_http_start(&(struct fake_http_script){.handle = answer_too_large, .ctx = &refused});
    struct cc_http_registry *registry;
    char host[64], digest[CC_DIGEST_BYTES];
    bool was_read = false;
    struct cc_err blob = {0}, manifest = {0};
    snprintf(host, sizeof host, "127.0.0.1:%d", fake_http_port(server));
    const struct cc_http_registry_options options = {.base = {host, "", false}};
    ck_assert_int_eq(cc_http_registry_new(cc_loop_current(), &options, &registry, NULL), 0);
    struct cc_registry port = cc_http_registry_port(registry);
    const struct cc_reader body = {read_one, &was_read};
    cc_digest_of("x", 1, digest);
    ck_assert_int_eq(port.ops->put_blob(port.ctx, "vm", digest, 1, &body, rewind_one, true, &blob), CC_INVALID);
    ck_assert_int_eq(port.ops->put_manifest(port.ctx, "vm", "a", "x/y", "{}", 2, &manifest), CC_INVALID);
    cc_http_registry_free(registry);
    fake_http_stop(server);
    ck_assert_int_eq(refused, 2);
    ck_assert_msg(strstr(blob.msg, "SNAPSHOT_CHUNK_SIZE_MIB below") && strstr(blob.msg, "413"), "%s", blob.msg);
    ck_assert_msg(strstr(manifest.msg, "raise the size limit") != NULL, "%s", manifest.msg);
}

int main(void) {
    signal(SIGPIPE, SIG_IGN);
    TCase *tests = tcase_create("all");
    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, registry_upload__a_registry_may_take_its_time_over_a_whole_blob, 0, 2);
    tcase_add_test(tests, registry_upload__the_time_grows_with_the_blob);
    tcase_add_test(tests, registry_upload__413_is_final_and_names_the_setting);
    return cc_test_main("registry_upload", tests);
}
