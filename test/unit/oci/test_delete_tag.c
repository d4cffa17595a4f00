/* The helpers over the port, against the registry in memory: tombstones and the deletion of a tag (decision 63 and
 * 'Deleting a tag'). Fault runs fail each port call in turn: another tag must never be lost. */
#include <check.h>
#include <stdio.h>
#include <string.h>

#include "aio/fiber.h"
#include "base/text.h"
#include "oci/delete_tag.h"
#include "oci/media_types.h"
#include "oci/registry.h"
#include "oci/snapshot.h"
#include "oci/tombstone.h"
#include "support/fiber_cases.h"
#include "support/memory_registry.h"
#include "support/runner.h"
#include "support/vectors.h"

#define REPO "vk-demo-web-0"

static struct cc_memory_registry *memory;
static struct cc_registry port;

/* How a registry treats DELETE. */
enum kind {
    DELETES_BOTH,     /* distribution 3, Quay */
    DELETES_DIGESTS,  /* distribution 2, Harbor */
    DELETES_NOTHING,  /* 405: GHCR */
    IGNORES_DELETES,  /* 404, which the port reports as success */
    DELETES_UNTAGGED, /* by digest only, and 403 while it has a tag: Docker Hub */
    UNTAGS_FIRST,     /* by tag, and by digest once it has no tag */
    KIND_COUNT,
};
static enum kind kind;
static struct cc_registry_ops ops;
static const char *unlisted; /* a tag that the list does not show */

static bool is_tagged(const char *digest) {
    static const char *const tags[] = {"hibernate", "latest", "third"};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(tags); i++)
        if (cc_text_equal(cc_memory_registry_tag(memory, REPO, tags[i]), digest))
            return true;
    return false;
}

static int delete_by_kind(void *ctx, const char *repository, const char *reference, struct cc_err *err) {
    if (kind == IGNORES_DELETES)
        return 0;
    if (kind == UNTAGS_FIRST && is_tagged(reference))
        return cc_err_set(err, CC_INVALID, "400: the manifest is still referenced");
    if (kind == DELETES_UNTAGGED && is_tagged(reference)) {
        cc_err_set(err, CC_DENIED, "403: the manifest is still referenced");
        if (err)
            err->status = 403;
        return CC_DENIED;
    }
    return cc_memory_registry_port(memory).ops->delete_manifest(ctx, repository, reference, err);
}

static int list_with_gap(void *ctx, const char *repository, struct cc_arena *arena, struct cc_strlist *ret,
                         struct cc_err *err) {
    struct cc_strlist tags = {0};
    int rc = cc_memory_registry_port(memory).ops->list_tags(ctx, repository, arena, &tags, err);
    for (size_t i = 0; i < tags.count; i++)
        if (!cc_text_equal(tags.items[i], unlisted))
            cc_strlist_add(ret, arena, tags.items[i]);
    return rc;
}

static void setup(void) {
    memory = cc_memory_registry_new();
    port = cc_memory_registry_port(memory);
    ops = *port.ops;
    ops.delete_manifest = delete_by_kind;
    ops.list_tags = list_with_gap;
    port.ops = &ops;
    kind = DELETES_BOTH;
    unlisted = NULL;
}

static void start_empty(int new_kind) {
    cc_memory_registry_free(memory);
    setup();
    kind = (enum kind)new_kind;
    cc_memory_registry_manner(memory)->refuse_tag_delete = kind == DELETES_DIGESTS || kind == DELETES_UNTAGGED;
    cc_memory_registry_manner(memory)->refuse_all_deletes = kind == DELETES_NOTHING;
}

static void teardown(void) {
    cc_memory_registry_free(memory);
}

static void put(const char *tag, const char *id) {
    cc_memory_registry_put_snapshot(memory, REPO, tag, id, "img:1", "node-a");
}

static bool has(const char *tag) {
    return cc_memory_registry_tag(memory, REPO, tag) != NULL;
}

static int delete_tag(const char *tag, struct cc_err *err) {
    return cc_registry_delete_tag(&port, REPO, tag, err);
}

static bool reads_as_present(const char *tag) {
    bool present = false;
    ck_assert_int_eq(cc_registry_has_tag(&port, REPO, tag, &present, NULL), 0);
    return present;
}

static void note_digest(const char *tag, char ret[CC_DIGEST_BYTES]) {
    snprintf(ret, CC_DIGEST_BYTES, "%s", cc_memory_registry_tag(memory, REPO, tag));
}

static bool is_stored(const char *digest) {
    return cc_memory_registry_manifest(memory, REPO, digest, NULL) != NULL;
}

static void put_tombstone(const char *tag) {
    struct cc_buf tombstone cc_cleanup(cc_buf_done);
    cc_buf_init(&tombstone, CC_TOMBSTONE_BYTES_MAX);
    cc_tombstone_make(&tombstone);
    ck_assert_int_eq(cc_buf_check(&tombstone, "tombstone", NULL), 0);
    cc_memory_registry_put_tag(memory, REPO, tag, tombstone.data);
}

FIBER_TEST(registry__has_tag_reads_a_tombstone_as_absent_and_removes_it) {
    bool present = true;
    put("hibernate", "A");
    put_tombstone("latest");
    ck_assert_int_eq(cc_registry_has_tag(&port, REPO, "hibernate", &present, NULL), 0);
    ck_assert(present);
    ck_assert_str_eq(cc_memory_registry_trace(memory), "HEAD " REPO ":hibernate\n"); /* its size tells */
    ck_assert_int_eq(cc_registry_has_tag(&port, REPO, "latest", &present, NULL), 0);
    ck_assert(!present);
    ck_assert(!has("latest"));
    ck_assert(has("hibernate"));
    /* Without the right to delete it still reads as absent. */
    put_tombstone("latest");
    cc_memory_registry_manner(memory)->refuse_all_deletes = true;
    cc_memory_registry_manner(memory)->hide_size = true;
    ck_assert_int_eq(cc_registry_has_tag(&port, REPO, "latest", &present, NULL), 0);
    ck_assert(!present);
    ck_assert_int_eq(cc_registry_has_tag(&port, REPO, "hibernate", &present, NULL), 0);
    ck_assert(present);
    ck_assert_int_eq(cc_registry_has_tag(&port, REPO, "none", &present, NULL), 0);
    ck_assert(!present);
}

FIBER_TEST(registry__an_error_is_never_absent) {
    struct cc_err err = {0};
    bool present = false, found = false;
    const char *image = NULL;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    put("hibernate", "A");
    static const int codes[] = {CC_DENIED, CC_UNAVAILABLE, CC_TIMEOUT, CC_THROTTLED, CC_PROTOCOL};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(codes); i++) {
        cc_memory_registry_fail(memory, CC_REGISTRY_HAS_MANIFEST, 1, 1, codes[i], 0, NULL, false);
        ck_assert_int_eq(cc_registry_has_tag(&port, REPO, "hibernate", &present, &err), codes[i]);
        cc_memory_registry_fail(memory, CC_REGISTRY_HAS_MANIFEST, 1, 1, codes[i], 0, NULL, false);
        ck_assert_int_eq(cc_registry_delete_tag_if_present(&port, REPO, "hibernate", &present, &err), codes[i]);
        cc_memory_registry_fail(memory, CC_REGISTRY_GET_MANIFEST, 1, 1, codes[i], 0, NULL, false);
        ck_assert_int_eq(cc_registry_base_image(&port, REPO, "hibernate", &arena, &found, &image, &err), codes[i]);
    }
    ck_assert(has("hibernate"));
    ck_assert_int_eq(cc_memory_registry_calls(memory, CC_REGISTRY_DELETE_MANIFEST), 0);
}

FIBER_TEST(registry__base_image) {
    struct cc_err err = {0};
    bool found = false;
    const char *image = NULL;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    put("hibernate", "A");
    ck_assert_int_eq(cc_registry_base_image(&port, REPO, "hibernate", &arena, &found, &image, &err), 0);
    ck_assert(found);
    ck_assert_str_eq(image, "img:1");
    cc_memory_registry_put_snapshot(memory, REPO, "bare", "B", NULL, NULL);
    ck_assert_int_eq(cc_registry_base_image(&port, REPO, "bare", &arena, &found, &image, &err), 0);
    ck_assert(found);
    ck_assert_str_eq(image, "");
    ck_assert_int_eq(cc_registry_base_image(&port, REPO, "none", &arena, &found, &image, &err), 0);
    ck_assert(!found);
    put_tombstone("grave");
    ck_assert_int_eq(cc_registry_base_image(&port, REPO, "grave", &arena, &found, &image, &err), 0);
    ck_assert(!found);
    ck_assert(!has("grave"));
    cc_memory_registry_put_tag(memory, REPO, "garbage", "no json");
    ck_assert_int_eq(cc_registry_base_image(&port, REPO, "garbage", &arena, &found, &image, &err), CC_PROTOCOL);
}

FIBER_TEST(delete_tag__where_tags_can_be_deleted) {
    put("hibernate", "A");
    put("latest", "A");
    ck_assert_int_eq(delete_tag("hibernate", NULL), 0);
    ck_assert(
        cc_text_ends_with(cc_memory_registry_trace(memory), "DELETE " REPO ":hibernate\nHEAD " REPO ":hibernate\n"));
    ck_assert_int_eq(cc_memory_registry_calls(memory, CC_REGISTRY_DELETE_MANIFEST), 1);
    ck_assert(!has("hibernate") && has("latest"));
    ck_assert_int_eq(delete_tag("hibernate", NULL), 0);
    bool was_present = true;
    cc_memory_registry_forget_calls(memory);
    ck_assert_int_eq(cc_registry_delete_tag_if_present(&port, REPO, "hibernate", &was_present, NULL), 0);
    ck_assert(!was_present);
    ck_assert_int_eq(cc_memory_registry_calls(memory, CC_REGISTRY_DELETE_MANIFEST), 0);
}

FIBER_TEST(delete_tag__by_digest_when_no_other_tag_shares_it) {
    for (int hide = 0; hide < 2; hide++) {
        cc_memory_registry_manner(memory)->refuse_tag_delete = true;
        cc_memory_registry_manner(memory)->hide_digest = hide;
        put("hibernate", "A");
        put("latest", "B");
        ck_assert_int_eq(delete_tag("hibernate", NULL), 0);
        ck_assert(!has("hibernate") && has("latest"));
        ck_assert_int_eq(delete_tag("hibernate", NULL), 0); /* absent */
    }
    ck_assert_int_eq(cc_memory_registry_calls(memory, CC_REGISTRY_PUT_MANIFEST), 0);
}

FIBER_TEST(delete_tag__shared_digest_goes_through_a_tombstone) {
    for (int hide = 0; hide < 2; hide++) {
        cc_memory_registry_manner(memory)->refuse_tag_delete = true;
        cc_memory_registry_manner(memory)->hide_digest = hide;
        put("hibernate", "A");
        put("latest", "A");
        put("other", "C");
        size_t before = cc_memory_registry_tag_count(memory);
        ck_assert_int_eq(delete_tag("hibernate", NULL), 0);
        ck_assert_uint_eq(cc_memory_registry_tag_count(memory), before - 1);
        ck_assert(!has("hibernate") && has("latest") && has("other"));
        const char *digest = cc_memory_registry_tag(memory, REPO, "latest");
        ck_assert_ptr_nonnull(cc_memory_registry_manifest(memory, REPO, digest, NULL));
    }
}

FIBER_TEST(delete_tag__every_kind_of_registry) {
    for (int run = 0; run < KIND_COUNT * 4; run++) {
        bool shared = run & 1;
        struct cc_tag_deletion result;
        char digest[CC_DIGEST_BYTES];
        start_empty(run / 4);
        cc_memory_registry_manner(memory)->hide_digest = run & 2;
        put("hibernate", "A");
        put("latest", shared ? "A" : "B");
        note_digest("hibernate", digest);
        bool never_frees = kind == DELETES_NOTHING || kind == IGNORES_DELETES;

        ck_assert_int_eq(cc_registry_delete_tag_reporting(&port, REPO, "hibernate", &result, NULL), 0);
        ck_assert_msg(has("hibernate") == (never_frees || kind == DELETES_UNTAGGED), "run %d", run);
        ck_assert_msg(is_stored(digest) == (shared || never_frees), "run %d", run);
        ck_assert_msg(result.storage_kept == (never_frees && !shared), "run %d", run);
        ck_assert(cc_text_contains(result.message, REPO ":hibernate is deleted, but") == result.storage_kept);
        ck_assert(reads_as_present("latest"));

        /* A tombstone that stays costs its readers no write. */
        cc_memory_registry_forget_calls(memory);
        ck_assert(!reads_as_present("hibernate"));
        ck_assert_int_eq(cc_registry_delete_tag_if_present(&port, REPO, "hibernate", NULL, NULL), 0);
        ck_assert_ptr_null(strstr(cc_memory_registry_trace(memory), "DELETE"));
        ck_assert_ptr_null(strstr(cc_memory_registry_trace(memory), "PUT"));
        put("hibernate", "NEW");
        ck_assert(reads_as_present("hibernate"));
    }
}

FIBER_TEST(delete_tag__a_missing_permission_fails_and_changes_nothing) {
    for (int run = 0; run < 8; run++) {
        struct cc_err err = {0};
        char digest[CC_DIGEST_BYTES];
        start_empty(run & 1 ? DELETES_DIGESTS : DELETES_BOTH);
        put("hibernate", "A");
        put("latest", run & 2 ? "A" : "B");
        note_digest("hibernate", digest);
        cc_memory_registry_fail(memory, CC_REGISTRY_DELETE_MANIFEST, 1, -1, CC_DENIED, run & 4 ? 401 : 403, NULL,
                                false);
        ck_assert_int_eq(delete_tag("hibernate", &err), CC_DENIED);
        ck_assert_ptr_nonnull(strstr(err.msg, "delete tag " REPO ":hibernate"));
        ck_assert_str_eq(cc_memory_registry_tag(memory, REPO, "hibernate"), digest);
        ck_assert_int_eq(cc_memory_registry_calls(memory, CC_REGISTRY_PUT_MANIFEST), 0);
    }
}

FIBER_TEST(delete_tag__a_refused_tombstone_is_taken_off_again) {
    struct cc_err err = {0};
    start_empty(DELETES_DIGESTS);
    put("hibernate", "A");
    put("latest", "A");
    cc_memory_registry_fail(memory, CC_REGISTRY_DELETE_MANIFEST, 2, -1, CC_DENIED, 403, NULL, false);
    ck_assert_int_eq(delete_tag("hibernate", &err), CC_DENIED);
    ck_assert_ptr_nonnull(strstr(err.msg, "push and delete rights"));
    ck_assert_str_eq(cc_memory_registry_tag(memory, REPO, "hibernate"), cc_memory_registry_tag(memory, REPO, "latest"));
}

FIBER_TEST(delete_tag__an_expired_login_puts_no_old_snapshot_back) {
    struct cc_err err = {0};
    start_empty(DELETES_DIGESTS);
    put("hibernate", "A");
    put("latest", "A");
    cc_memory_registry_fail(memory, CC_REGISTRY_DELETE_MANIFEST, 2, 1, CC_DENIED, 401, NULL, false);
    ck_assert_int_eq(delete_tag("hibernate", &err), CC_DENIED);
    ck_assert(!reads_as_present("hibernate") && reads_as_present("latest"));
    ck_assert_ptr_null(cc_memory_registry_tag(memory, REPO, "hibernate"));
}

FIBER_TEST(delete_tag__fails_when_neither_delete_nor_push_works) {
    struct cc_err err = {0};
    start_empty(DELETES_NOTHING);
    put("hibernate", "A");
    cc_memory_registry_fail(memory, CC_REGISTRY_PUT_MANIFEST, 1, -1, CC_DENIED, 403, NULL, false);
    ck_assert_int_eq(delete_tag("hibernate", &err), CC_DENIED);
    ck_assert_ptr_nonnull(strstr(err.msg, "a tombstone could not be pushed"));
    ck_assert(reads_as_present("hibernate"));
}

FIBER_TEST(delete_tag__an_incomplete_view_deletes_no_manifest) {
    for (int run = 0; run < 6; run++) {
        struct cc_tag_deletion result;
        char digest[CC_DIGEST_BYTES];
        start_empty(run & 1 ? DELETES_DIGESTS : DELETES_BOTH);
        put("hibernate", "A");
        put("latest", "B");
        note_digest("hibernate", digest);
        if (run < 4)
            cc_memory_registry_fail(memory, run < 2 ? CC_REGISTRY_LIST_TAGS : CC_REGISTRY_GET_MANIFEST, 1, 1,
                                    CC_UNAVAILABLE, 503, NULL, false);
        else
            unlisted = "hibernate";
        int rc = cc_registry_delete_tag_reporting(&port, REPO, "hibernate", &result, NULL);
        ck_assert_int_eq(rc, kind == DELETES_BOTH && unlisted ? 0 : CC_UNAVAILABLE);
        ck_assert(result.storage_kept == (rc == 0));
        ck_assert(has("hibernate") == (rc != 0));
        ck_assert(is_stored(digest) && has("latest"));
    }
}

FIBER_TEST(delete_tag__sends_no_needless_write_to_the_tag) {
    ck_assert_int_eq(delete_tag("hibernate", NULL), 0);
    put("hibernate", "A");
    cc_memory_registry_fail(memory, CC_REGISTRY_DELETE_MANIFEST, 1, 1, CC_UNAVAILABLE, 504, NULL, false);
    ck_assert_int_eq(delete_tag("hibernate", NULL), CC_UNAVAILABLE);
    ck_assert_int_eq(delete_tag("hibernate", NULL), 0);
    ck_assert(!has("hibernate"));
    ck_assert_int_eq(cc_memory_registry_calls(memory, CC_REGISTRY_DELETE_MANIFEST), 2);
}

FIBER_TEST(delete_tag__keeps_what_an_unlisted_latest_or_an_index_needs) {
    char digest[CC_DIGEST_BYTES], index[200];
    put("hibernate", "A");
    put("latest", "A");
    unlisted = "latest";
    ck_assert_int_eq(delete_tag("hibernate", NULL), 0);
    ck_assert(!has("hibernate") && reads_as_present("latest"));

    put("hibernate", "B");
    note_digest("hibernate", digest);
    snprintf(index, sizeof index, "{\"schemaVersion\":2,\"manifests\":[{\"digest\":\"%s\"}]}", digest);
    cc_memory_registry_put_tag(memory, REPO, "index", index);
    ck_assert_int_eq(delete_tag("hibernate", NULL), 0);
    ck_assert(!has("hibernate") && is_stored(digest));
}

/* Another client's write, right before the port call with this number. */
struct race {
    int call;
    const char *tag, *id;
    bool happened;
    enum cc_registry_op op;
    bool by_digest, reads_daemon_tag;
};

static CC_YIELDS int write_meanwhile(void *ctx, enum cc_registry_op op, const char *repository CC_UNUSED,
                                     const char *reference, struct cc_err *err CC_UNUSED) {
    struct race *race = ctx;
    if (cc_memory_registry_calls(memory, CC_REGISTRY_OP_COUNT) != race->call)
        return 0;
    put(race->tag, race->id);
    race->happened = true;
    race->op = op;
    race->by_digest = cc_text_contains(reference, ":");
    race->reads_daemon_tag = op == CC_REGISTRY_GET_MANIFEST && !cc_text_equal(reference, "third");
    return 0;
}

/* False when the deletion has fewer calls than that. */
static bool run_race(int of_kind, bool shared, struct race *race) {
    start_empty(of_kind);
    put("hibernate", "A");
    put("third", shared ? "A" : "C");
    cc_memory_registry_set_hook(memory, write_meanwhile, race);
    int rc = delete_tag("hibernate", NULL);
    cc_memory_registry_heal(memory);
    ck_assert(rc == 0 || (race->happened && rc == CC_UNAVAILABLE));
    return race->happened;
}

static int deny_get(void *ctx CC_UNUSED, const char *repository CC_UNUSED, const char *reference CC_UNUSED,
                    struct cc_manifest_bytes *ret CC_UNUSED, struct cc_err *err) {
    return cc_err_set(err, CC_DENIED, "403");
}

FIBER_TEST(delete_tag__at_another_digest_keeps_the_tag_and_names_the_cause) {
    struct cc_tag_deletion result;
    char digest[CC_DIGEST_BYTES];
    put("hibernate", "older");
    note_digest("hibernate", digest);
    put("hibernate", "newer");
    ck_assert_int_eq(cc_registry_delete_tag_at(&port, REPO, "hibernate", digest, &result, NULL), CC_UNAVAILABLE);
    ops.get_manifest = deny_get;
    ck_assert_int_eq(cc_registry_delete_tag_at(&port, REPO, "hibernate", digest, &result, NULL), CC_DENIED);
    ck_assert(has("hibernate"));
}

/* A push that moves the tag holds the newest state of the VM. No registry compares and swaps, so nothing protects it
 * right before a write to the tag itself; a DELETE by digest cannot hit it. */
FIBER_TEST(delete_tag__a_push_meanwhile_stays) {
    for (int run = 0; run < KIND_COUNT * 2; run++) {
        for (int call = 2;; call++) {
            struct race race = {.call = call, .tag = "hibernate", .id = "NEW"};
            if (!run_race(run / 2, run & 1, &race))
                break;
            if (race.op != CC_REGISTRY_PUT_MANIFEST && (race.op != CC_REGISTRY_DELETE_MANIFEST || race.by_digest))
                ck_assert_msg(reads_as_present("hibernate"), "run %d call %d", run, call);
        }
    }
}

/* A copy of the manifest to :latest survives up to the DELETE by digest; one to another tag, up to the last list. */
FIBER_TEST(delete_tag__a_tag_written_meanwhile_keeps_its_manifest) {
    for (int run = 0; run < KIND_COUNT * 2; run++) {
        for (int call = 1;; call++) {
            struct race race = {.call = call, .tag = run & 1 ? "latest" : "copy", .id = "A"};
            if (!run_race(run / 2, false, &race))
                break;
            bool too_late = (race.op == CC_REGISTRY_DELETE_MANIFEST && race.by_digest) ||
                            (race.reads_daemon_tag && strcmp(race.tag, "copy") == 0);
            if (!too_late)
                ck_assert_msg(reads_as_present(race.tag), "run %d call %d", run, call);
        }
    }
}

static void run_fault(int of_kind, bool shared, enum cc_registry_op op, int k, int code, bool after_effect) {
    start_empty(of_kind);
    put("hibernate", "A");
    put("latest", shared ? "A" : "B");
    put("third", "C");
    cc_memory_registry_fail(memory, op, k, 1, code, code == CC_DENIED ? 403 : 0, NULL, after_effect);
    int rc = delete_tag("hibernate", NULL);
    cc_memory_registry_heal(memory);
    ck_assert_msg(rc != 0 || !reads_as_present("hibernate"), "kind %d op %d k %d code %d", of_kind, op, k, code);
    ck_assert_int_eq(cc_registry_delete_tag_if_present(&port, REPO, "hibernate", NULL, NULL), 0);
    ck_assert(!reads_as_present("hibernate") && reads_as_present("latest") && reads_as_present("third"));
}

/* Each port call fails in turn, before and after its effect. Other tags stay, success means absent, and a second
 * attempt completes the deletion. */
FIBER_TEST(delete_tag__every_single_fault_is_safe) {
    static const int codes[] = {CC_UNAVAILABLE, CC_DENIED, CC_CANCELED};
    for (int run = 0; run < KIND_COUNT * 2; run++)
        for (int op = 0; op < CC_REGISTRY_OP_COUNT; op++)
            for (int k = 1; k <= 6; k++)
                for (size_t variant = 0; variant < 2 * CC_ARRAY_LENGTH(codes); variant++)
                    run_fault(run / 2, run & 1, (enum cc_registry_op)op, k, codes[variant / 2], variant % 2 == 1);
}

/* Where the Go implementation fails in these two vectors, a tombstone replaces the tag. */
FIBER_TEST(delete_tag__contract_vectors) {
    put("hibernate", "A");
    cc_memory_registry_manner(memory)->refuse_tag_delete = true;
    ck_assert_int_eq(delete_tag("hibernate", NULL), 0);
    put("hibernate", "A");
    cc_memory_registry_manner(memory)->refuse_all_deletes = true;
    ck_assert_int_eq(delete_tag("hibernate", NULL), 0);
    ck_assert(has("hibernate") && !reads_as_present("hibernate"));
    put("hibernate", "A");
    CC_VECTOR("04-63");
    cc_memory_registry_manner(memory)->refuse_all_deletes = false;
    put("latest", "A");
    ck_assert_int_eq(delete_tag("hibernate", NULL), 0);
    ck_assert(!has("hibernate") && has("latest"));
    CC_VECTOR("04-64");
}

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_set_timeout(tests, 30);
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_test(tests, registry__has_tag_reads_a_tombstone_as_absent_and_removes_it);
    tcase_add_test(tests, registry__an_error_is_never_absent);
    tcase_add_test(tests, registry__base_image);
    tcase_add_test(tests, delete_tag__where_tags_can_be_deleted);
    tcase_add_test(tests, delete_tag__by_digest_when_no_other_tag_shares_it);
    tcase_add_test(tests, delete_tag__shared_digest_goes_through_a_tombstone);
    tcase_add_test(tests, delete_tag__every_kind_of_registry);
    tcase_add_test(tests, delete_tag__a_missing_permission_fails_and_changes_nothing);
    tcase_add_test(tests, delete_tag__a_refused_tombstone_is_taken_off_again);
    tcase_add_test(tests, delete_tag__an_expired_login_puts_no_old_snapshot_back);
    tcase_add_test(tests, delete_tag__fails_when_neither_delete_nor_push_works);
    tcase_add_test(tests, delete_tag__an_incomplete_view_deletes_no_manifest);
    tcase_add_test(tests, delete_tag__keeps_what_an_unlisted_latest_or_an_index_needs);
    tcase_add_test(tests, delete_tag__at_another_digest_keeps_the_tag_and_names_the_cause);
    tcase_add_test(tests, delete_tag__a_push_meanwhile_stays);
    tcase_add_test(tests, delete_tag__a_tag_written_meanwhile_keeps_its_manifest);
    tcase_add_test(tests, delete_tag__every_single_fault_is_safe);
    tcase_add_test(tests, delete_tag__contract_vectors);
    tcase_add_test(tests, delete_tag__sends_no_needless_write_to_the_tag);
    return cc_test_main("delete_tag", tests);
}
