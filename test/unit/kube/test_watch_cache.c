#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "aio/fiber.h"
#include "base/alloc.h"
#include "base/json.h"
#include "kube/watch_cache.h"
#include "obs/log.h"
#include "support/fake_kube.h"
#include "support/fiber_cases.h"
#include "support/runner.h"
#include "support/vectors.h"
#include "support/widget.h"

/* What the handler saw, as text: "+a=1! ~a=1>2 -a=2", '!' = initial. */
struct world {
    struct fake_kube *fake;
    struct cc_kube kube;
    struct cc_cache *cache;
    size_t by_group;
    char seen[4096];
    int errors;
    int max_size; /* of kept widgets; 0 = all */
};

static void on_change(void *ctx, const struct cc_object *old_object, const struct cc_object *new_object, bool initial) {
    struct world *w = ctx;
    char text[128];
    const char *mark = initial ? "!" : "";

    if (!old_object)
        snprintf(text, sizeof text, "+%s=%d%s ", new_object->meta.name, (int)widget_of(new_object)->size, mark);
    else if (!new_object)
        snprintf(text, sizeof text, "-%s=%d%s ", old_object->meta.name, (int)widget_of(old_object)->size, mark);
    else
        snprintf(text, sizeof text, "~%s=%d>%d%s ", new_object->meta.name, (int)widget_of(old_object)->size,
                 (int)widget_of(new_object)->size, mark);
    ck_assert_uint_lt(strlen(w->seen) + strlen(text), sizeof w->seen);
    strcat(w->seen, text);
}

static const char *group_of(const struct cc_object *object, struct cc_arena *arena CC_UNUSED) {
    return widget_of(object)->group;
}

static bool keep_small(void *ctx, const struct cc_object *object) {
    const struct world *w = ctx;

    return w->max_size == 0 || widget_of(object)->size <= w->max_size;
}

static void count_errors(void *ctx, enum cc_log_level level, const char *message CC_UNUSED,
                         const struct cc_log_field *fields CC_UNUSED, size_t count CC_UNUSED) {
    struct world *w = ctx;

    w->errors += level == CC_LOG_ERROR;
}

static bool is_vital(const struct cc_object *object) {
    return strcmp(object->meta.name, "vital") == 0;
}

static void world_open(struct world *w) {
    *w = (struct world){.fake = fake_kube_new(cc_loop_current())};
    w->kube.transport = fake_kube_transport(w->fake);
    widget_register(w->fake);
    cc_log_set_sink(count_errors, w);
    struct cc_cache_options options = {
        .kube = &w->kube,
        .selection = {.resource = &widget_resource, .namespace = ""},
        .keep = keep_small,
        .keep_ctx = w,
        .limit = {.namespace_mib = 1, .is_exempt = is_vital},
    };
    w->cache = cc_cache_new(cc_loop_current(), &options);
    w->by_group = cc_cache_add_index(w->cache, group_of);
    cc_cache_add_handler(w->cache, on_change, w);
}

static void world_start(struct world *w) {
    struct cc_err err = {0};

    cc_cache_start(w->cache);
    ck_assert_msg(cc_cache_wait_synced(w->cache, &err) == 0, "%s", err.msg);
    ck_assert_int_eq(cc_sleep_ms(10, NULL), 0);
}

static void settle(void) {
    ck_assert_int_eq(cc_sleep_ms(10, NULL), 0);
}

static void check_seen(struct world *w, const char *wanted) {
    ck_assert_str_eq(w->seen, wanted);
    w->seen[0] = '\0';
}

static void world_close(struct world *w) {
    cc_cache_free(w->cache);
    cc_log_set_sink(NULL, NULL);
    ck_assert_uint_eq(fake_kube_watch_count(w->fake, NULL), 0);
    fake_kube_free(w->fake);
}

static void check_names(struct cc_object_list *list, const char *wanted) {
    char text[512] = "";

    for (size_t i = 0; i < list->count; i++) {
        strcat(text, list->items[i]->meta.name);
        strcat(text, " ");
    }
    cc_object_list_done(list);
    ck_assert_str_eq(text, wanted);
}

static void put_padded(struct world *w, const char *namespace, const char *name, int kib) {
    char *text cc_cleanup(cc_free_p) =
        cc_xasprintf("{'apiVersion':'%s','kind':'Widget','spec':{'size':%d},"
                     "'metadata':{'namespace':'%s','name':'%s','annotations':{'a':'%*s'}}}",
                     widget_resource.api_version, kib, namespace, name, kib * 1024, "");

    fake_kube_put_text(w->fake, text);
    settle();
}

FIBER_TEST(cache__bounds_each_namespace) {
    struct world w;

    world_open(&w);
    put_padded(&w, "ns", "a", 500);
    put_padded(&w, "ns", "b", 500);
    put_padded(&w, "ns", "c", 500);
    world_start(&w);
    check_seen(&w, "+a=500! +b=500! ");
    put_padded(&w, "ns", "d", 100);
    put_padded(&w, "ns", "small", 15);
    put_padded(&w, "other", "e", 500);
    put_padded(&w, "ns", "a", 600);
    put_padded(&w, "ns", "a", 900);
    check_seen(&w, "+small=15 +e=500 ~a=500>600 ");

    ck_assert(!cc_cache_has_reached(w.cache, "1"));

    /* An object that is ignored is not reported as deleted. */
    cc_cache_relist(w.cache);
    settle();
    check_seen(&w, "");

    put_padded(&w, "ns", "a", 1);
    ck_assert(fake_kube_drop(w.fake, "widgets", "ns", "b"));
    ck_assert_int_eq(cc_sleep_ms(601000, NULL), 0);
    check_seen(&w, "~a=600>1 -b=500 +c=500 +d=100 ");
    put_padded(&w, "ns", "vital", 900);
    check_seen(&w, "+vital=900 ");
    ck_assert(cc_cache_has_reached(w.cache, "1"));
    world_close(&w);
}

FIBER_TEST(cache__follows_the_server) {
    struct world w;
    struct cc_object_list list;

    world_open(&w);
    widget_put(w.fake, "b", 2, "x");
    widget_put(w.fake, "a", 1, "y");
    ck_assert(!cc_cache_is_synced(w.cache));
    world_start(&w);
    check_seen(&w, "+a=1! +b=2! ");
    widget_put(w.fake, "c", 3, "x");
    widget_put(w.fake, "a", 7, "x");
    fake_kube_drop(w.fake, "widgets", "ns", "b");
    settle();
    check_seen(&w, "+c=3 ~a=1>7 -b=2 ");
    ck_assert_uint_eq(cc_cache_count(w.cache), 2);
    const struct cc_object *object = cc_cache_get(w.cache, "ns", "a");
    ck_assert_int_eq(widget_of(object)->size, 7);
    cc_object_unref(object);
    ck_assert_ptr_null(cc_cache_get(w.cache, "ns", "b"));
    ck_assert_ptr_null(cc_cache_get(w.cache, "other", "a"));
    cc_cache_list(w.cache, &list);
    check_names(&list, "a c ");
    cc_cache_by_index(w.cache, w.by_group, "x", &list);
    check_names(&list, "a c ");
    cc_cache_by_index(w.cache, w.by_group, "y", &list);
    check_names(&list, "");
    ck_assert_uint_eq(fake_kube_requests(w.fake, "LIST", NULL), 1);
    ck_assert_uint_eq(fake_kube_requests(w.fake, "WATCH", NULL), 1);
    world_close(&w);
}

FIBER_TEST(cache__goes_on_from_a_bookmark) {
    struct world w;

    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    world_start(&w);
    for (int i = 0; i < 49; i++)
        fake_kube_put_pod(w.fake, "ns", "other", NULL, NULL, NULL);
    ck_assert_int_eq(fake_kube_resource_version(w.fake), 50);
    ck_assert_int_eq(cc_sleep_ms(2000, NULL), 0);
    fake_kube_bookmark(w.fake, NULL);
    settle();
    fake_kube_end_watches(w.fake, NULL, 0);
    settle();
    ck_assert_uint_eq(fake_kube_requests(w.fake, "LIST", NULL), 1);
    ck_assert_uint_eq(fake_kube_requests(w.fake, "WATCH", NULL), 2);
    ck_assert_ptr_nonnull(strstr(fake_kube_request_at(w.fake, "WATCH", NULL, 1)->path, "&resourceVersion=50&"));
    CC_VECTOR("04-77");
    const char *path = fake_kube_request_at(w.fake, "WATCH", NULL, 1)->path;
    ck_assert(strstr(path, "watch=1") && strstr(path, "allowWatchBookmarks=true"));
    const char *timeout = strstr(path, "timeoutSeconds=") + strlen("timeoutSeconds=");
    ck_assert_int_ge(atoi(timeout), 300);
    ck_assert_int_le(atoi(timeout), 600);
    world_close(&w);
}

/* Goal: an error that the stream itself reports does not freeze the cache. It would be reported again from the same
 * version for as long as the server remembers that. */
FIBER_TEST(cache__lists_again_after_an_error_frame) {
    struct world w;

    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    world_start(&w);
    fake_kube_end_watches(w.fake, NULL, 500);
    ck_assert_int_eq(cc_sleep_ms(5000, NULL), 0);
    ck_assert_uint_eq(fake_kube_requests(w.fake, "LIST", NULL), 2);
    ck_assert_uint_eq(fake_kube_requests(w.fake, "WATCH", NULL), 2);
    /* One that asks for patience gets it. */
    fake_kube_end_watches(w.fake, NULL, 429);
    ck_assert_int_eq(cc_sleep_ms(10000, NULL), 0);
    ck_assert_uint_eq(fake_kube_requests(w.fake, "LIST", NULL), 2);
    ck_assert_uint_eq(fake_kube_requests(w.fake, "WATCH", NULL), 3);
    world_close(&w);
}

/* Goal: a server that calls each version expired is not asked for one list after the other. */
FIBER_TEST(cache__backs_off_when_every_version_is_expired) {
    struct world w;

    world_open(&w);
    world_start(&w);
    fake_kube_set_latency(w.fake, 5);
    fake_kube_fail(w.fake,
                   &(struct fake_kube_fault){.kind = FAKE_KUBE_STATUS, .method = "WATCH", .count = -1, .status = 410});
    fake_kube_end_watches(w.fake, NULL, 0);
    ck_assert_int_eq(cc_sleep_ms(60000, NULL), 0);
    ck_assert_uint_le(fake_kube_requests(w.fake, "LIST", NULL), 10);
    fake_kube_heal(w.fake);
    ck_assert_int_eq(cc_sleep_ms(60000, NULL), 0);
    ck_assert_uint_eq(fake_kube_watch_count(w.fake, NULL), 1);
    world_close(&w);
}

FIBER_TEST(cache__lists_again_after_410_and_deletes_what_is_gone) {
    struct world w;

    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    widget_put(w.fake, "b", 2, NULL);
    world_start(&w);
    check_seen(&w, "+a=1! +b=2! ");
    fake_kube_hold_watches(w.fake, true);
    fake_kube_drop(w.fake, "widgets", "ns", "a");
    widget_put(w.fake, "b", 5, NULL);
    widget_put(w.fake, "c", 3, NULL);
    fake_kube_end_watches(w.fake, NULL, 410);
    settle();
    check_seen(&w, "-a=1 ~b=2>5 +c=3 ");
    fake_kube_hold_watches(w.fake, false);
    widget_put(w.fake, "d", 4, NULL);
    settle();
    check_seen(&w, "+d=4 ");
    ck_assert_uint_eq(fake_kube_requests(w.fake, "LIST", NULL), 2);
    ck_assert_uint_eq(fake_kube_requests(w.fake, "WATCH", NULL), 2);
    CC_VECTOR("04-78");

    /* The same by HTTP status. */
    fake_kube_hold_watches(w.fake, true);
    fake_kube_drop(w.fake, "widgets", "ns", "d");
    fake_kube_compact(w.fake);
    ck_assert_int_eq(cc_sleep_ms(2000, NULL), 0);
    fake_kube_end_watches(w.fake, NULL, 0);
    ck_assert_int_eq(cc_sleep_ms(5000, NULL), 0);
    check_seen(&w, "-d=4 ");
    ck_assert_uint_eq(fake_kube_requests(w.fake, "LIST", NULL), 3);
    world_close(&w);
}

FIBER_TEST(cache__waits_out_a_throttled_watch) {
    struct world w;

    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    fake_kube_fail(w.fake,
                   &(struct fake_kube_fault){.kind = FAKE_KUBE_STATUS, .method = "WATCH", .status = 429, .count = 2});
    world_start(&w);
    ck_assert_uint_eq(fake_kube_requests(w.fake, "WATCH", NULL), 1);
    ck_assert_int_eq(cc_sleep_ms(5500, NULL), 0);
    ck_assert_uint_eq(fake_kube_requests(w.fake, "WATCH", "resourceVersion=1&"), 3);
    const struct cc_mono first = fake_kube_request_at(w.fake, "WATCH", NULL, 0)->at;
    const struct cc_mono second = fake_kube_request_at(w.fake, "WATCH", NULL, 1)->at;
    const struct cc_mono third = fake_kube_request_at(w.fake, "WATCH", NULL, 2)->at;
    ck_assert_int_ge(cc_mono_diff_ms(second, first), 800);
    ck_assert_int_le(cc_mono_diff_ms(second, first), 1600);
    ck_assert_int_ge(cc_mono_diff_ms(third, second), 1600);
    ck_assert_int_le(cc_mono_diff_ms(third, second), 3200);
    widget_put(w.fake, "a", 2, NULL);
    settle();
    check_seen(&w, "+a=1! ~a=1>2 ");
    ck_assert_uint_eq(fake_kube_requests(w.fake, "LIST", NULL), 1);
    CC_VECTOR("04-79");
    world_close(&w);
}

FIBER_TEST(cache__one_malformed_object_fails_only_itself) {
    struct world w;

    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    widget_put_malformed(w.fake, "b");
    widget_put_malformed(w.fake, "d");
    widget_put(w.fake, "e", 5, NULL);
    world_start(&w);
    check_seen(&w, "+a=1! +e=5! ");
    ck_assert_int_eq(w.errors, 2);
    widget_put_malformed(w.fake, "b");
    fake_kube_drop(w.fake, "widgets", "ns", "d");
    settle();
    ck_assert_int_eq(w.errors, 3);
    /* The restart point follows the malformed ones too. */
    fake_kube_end_watches(w.fake, NULL, 0);
    ck_assert_int_eq(cc_sleep_ms(3000, NULL), 0);
    ck_assert_ptr_nonnull(strstr(fake_kube_request_at(w.fake, "WATCH", NULL, 1)->path, "resourceVersion=6&"));
    ck_assert_uint_eq(fake_kube_requests(w.fake, "LIST", NULL), 1);
    ck_assert_int_eq(w.errors, 3);
    check_seen(&w, "");

    /* A known object that becomes unreadable is not a deleted one, also over a relist, and is logged once a version. */
    widget_put_malformed(w.fake, "e");
    settle();
    ck_assert_int_eq(w.errors, 4);
    fake_kube_end_watches(w.fake, NULL, 410);
    settle();
    check_seen(&w, "");
    ck_assert_int_eq(w.errors, 4);
    ck_assert_uint_eq(cc_cache_count(w.cache), 2);
    widget_put(w.fake, "e", 6, NULL);
    fake_kube_drop(w.fake, "widgets", "ns", "a");
    settle();
    check_seen(&w, "~e=5>6 -a=1 ");
    world_close(&w);
}

/* The one that is known was deleted, whatever its successor looks like. */
FIBER_TEST(cache__a_malformed_successor_hides_no_deletion) {
    struct world w;

    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    world_start(&w);
    check_seen(&w, "+a=1! ");
    fake_kube_hold_watches(w.fake, true);
    fake_kube_drop(w.fake, "widgets", "ns", "a");
    widget_put_malformed(w.fake, "a");
    fake_kube_compact(w.fake);
    fake_kube_end_watches(w.fake, "widgets", 410);
    fake_kube_hold_watches(w.fake, false);
    ck_assert_int_eq(cc_sleep_ms(5000, NULL), 0);
    check_seen(&w, "-a=1 ");
    ck_assert_int_eq(w.errors, 1);
    fake_kube_drop(w.fake, "widgets", "ns", "a");
    settle();
    ck_assert_uint_eq(cc_cache_count(w.cache), 0);
    world_close(&w);
}

/* The API server takes 1.5 MiB from whoever may create an object, and writes each '<' of it as \u003c. */
FIBER_TEST(cache__a_huge_object_does_not_keep_the_others_away) {
    const size_t bytes = (size_t)9 * 1024 * 1024;
    char *text cc_cleanup(cc_free_p) = cc_xmalloc(bytes + 1);
    struct world w;

    memset(text, 'x', bytes);
    text[bytes] = '\0';
    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    json_t *huge = json_pack("{s:s,s:s,s:{s:s,s:s},s:{s:i,s:s}}", "apiVersion", widget_resource.api_version, "kind",
                             "Widget", "metadata", "namespace", "ns", "name", "b", "spec", "size", 2, "text", text);
    fake_kube_put(w.fake, huge);
    json_decref(huge);
    cc_cache_start(w.cache);
    CC_DEADLINE_MS(120000);
    struct cc_err err = {0};
    ck_assert_msg(cc_cache_wait_synced(w.cache, &err) == 0, "%s", err.msg);
    check_seen(&w, "+a=1! +b=2! ");
    world_close(&w);
}

FIBER_TEST(cache__survives_malformed_frames) {
    struct world w;

    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    world_start(&w);
    fake_kube_inject(w.fake, "widgets", "{\"type\":\"MODIFIED\",\"object\":[]}\n");
    ck_assert_int_eq(cc_sleep_ms(4000, NULL), 0);
    widget_put(w.fake, "a", 2, NULL);
    settle();
    check_seen(&w, "+a=1! ~a=1>2 ");
    ck_assert_uint_eq(fake_kube_requests(w.fake, "LIST", NULL), 2);
    world_close(&w);
}

FIBER_TEST(cache__filters) {
    struct world w;

    world_open(&w);
    w.max_size = 10;
    widget_put(w.fake, "a", 1, NULL);
    widget_put(w.fake, "b", 20, NULL);
    world_start(&w);
    check_seen(&w, "+a=1! ");
    widget_put(w.fake, "b", 2, NULL);
    widget_put(w.fake, "a", 11, NULL);
    widget_put(w.fake, "a", 12, NULL);
    settle();
    check_seen(&w, "+b=2 -a=1 ");
    fake_kube_drop(w.fake, "widgets", "ns", "a");
    settle();
    check_seen(&w, "");
    world_close(&w);
}

FIBER_TEST(cache__tells_an_object_made_again_from_a_changed_one) {
    struct world w;

    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    world_start(&w);
    fake_kube_hold_watches(w.fake, true);
    fake_kube_drop(w.fake, "widgets", "ns", "a");
    widget_put(w.fake, "a", 2, NULL);
    fake_kube_end_watches(w.fake, NULL, 410);
    settle();
    check_seen(&w, "+a=1! -a=1 +a=2 ");
    world_close(&w);
}

FIBER_TEST(cache__observes_own_writes_but_never_goes_back) {
    struct world w;
    struct cc_object *newer = NULL;

    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    world_start(&w);
    w.seen[0] = '\0';
    fake_kube_hold_watches(w.fake, true);
    widget_put(w.fake, "a", 2, NULL);
    widget_put(w.fake, "a", 3, NULL);
    ck_assert_int_eq(widget_decode(fake_kube_get(w.fake, "widgets", "ns", "a"), &newer, NULL), 0);
    cc_cache_observe(w.cache, newer);
    cc_cache_observe(w.cache, newer);
    check_seen(&w, "~a=1>3 ");
    fake_kube_step_watches(w.fake, 1);
    settle();
    check_seen(&w, "");
    fake_kube_hold_watches(w.fake, false);
    settle();
    check_seen(&w, "");
    widget_put(w.fake, "a", 4, NULL);
    settle();
    check_seen(&w, "~a=3>4 ");
    cc_cache_observe(w.cache, newer);
    check_seen(&w, "");
    fake_kube_drop(w.fake, "widgets", "ns", "a");
    settle();
    check_seen(&w, "-a=4 ");
    cc_cache_observe(w.cache, newer);
    check_seen(&w, "");
    ck_assert_uint_eq(cc_cache_count(w.cache), 0);
    cc_object_unref(newer);
    world_close(&w);
}

/* The server throttles the first list for 34 s. */
FIBER_TEST(cache__waits_for_a_server_that_is_not_ready) {
    struct world w;
    struct cc_mono start = cc_now_mono();

    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    fake_kube_fail(w.fake,
                   &(struct fake_kube_fault){
                       .kind = FAKE_KUBE_STATUS, .method = "LIST", .status = 429, .retry_after_s = 1, .count = 34});
    world_start(&w);
    ck_assert_int_le(cc_mono_diff_ms(cc_now_mono(), start), 45000);
    ck_assert_uint_le(fake_kube_requests(w.fake, "LIST", NULL), 40);
    world_close(&w);
}

FIBER_TEST(cache__asks_without_a_version_when_it_is_too_large) {
    struct world w;

    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    world_start(&w);
    fake_kube_fail(w.fake, &(struct fake_kube_fault){.kind = FAKE_KUBE_STATUS,
                                                     .method = "WATCH",
                                                     .status = 504,
                                                     .cause_reason = "ResourceVersionTooLarge"});
    ck_assert_int_eq(cc_sleep_ms(2000, NULL), 0);
    fake_kube_end_watches(w.fake, NULL, 0);
    ck_assert_int_eq(cc_sleep_ms(60000, NULL), 0);
    ck_assert_uint_eq(fake_kube_requests(w.fake, "LIST", NULL), 2);
    ck_assert_uint_eq(fake_kube_requests(w.fake, "LIST", "resourceVersion"), 0);
    check_seen(&w, "+a=1! ");
    world_close(&w);
}

FIBER_TEST(cache__gives_up_waiting_for_a_missing_crd) {
    struct world w;
    struct cc_err err = {0};
    struct cc_mono start = cc_now_mono();

    world_open(&w);
    fake_kube_remove_resource(w.fake, "widgets");
    cc_cache_start(w.cache);
    ck_assert_int_eq(cc_cache_wait_synced(w.cache, &err), CC_NOT_FOUND);
    ck_assert_ptr_nonnull(strstr(err.msg, "widgets"));
    ck_assert_int_ge(cc_mono_diff_ms(cc_now_mono(), start), 120000);
    ck_assert_int_le(cc_mono_diff_ms(cc_now_mono(), start), 130000);
    ck_assert_uint_le(fake_kube_requests(w.fake, "LIST", NULL), 14);
    /* It may still come. */
    widget_register(w.fake);
    ck_assert_int_eq(cc_sleep_ms(11000, NULL), 0);
    ck_assert_int_eq(cc_cache_wait_synced(w.cache, &err), 0);
    world_close(&w);
}

/* A watch over a dead connection ends by our own clock (C4.9). */
FIBER_TEST(cache__notices_a_watch_that_never_ends) {
    struct world w;

    world_open(&w);
    world_start(&w);
    fake_kube_heal(w.fake);
    ck_assert_int_eq(cc_sleep_ms(700000, NULL), 0);
    ck_assert_uint_ge(fake_kube_requests(w.fake, "WATCH", NULL), 2);
    ck_assert_uint_le(fake_kube_requests(w.fake, "WATCH", NULL), 3);
    ck_assert_uint_eq(fake_kube_requests(w.fake, "LIST", NULL), 1);

    /* Opening one that hangs is bounded too. */
    fake_kube_fail(w.fake, &(struct fake_kube_fault){.kind = FAKE_KUBE_HANG, .method = "WATCH"});
    fake_kube_end_watches(w.fake, NULL, 0);
    ck_assert_int_eq(cc_sleep_ms(32000, NULL), 0);
    ck_assert_uint_eq(fake_kube_watch_count(w.fake, NULL), 1);
    world_close(&w);
}

FIBER_TEST(cache__backs_off_from_watches_that_end_at_once) {
    struct world w;

    world_open(&w);
    world_start(&w);
    for (int i = 0; i < 100; i++) {
        fake_kube_end_watches(w.fake, NULL, 0);
        ck_assert_int_eq(cc_sleep_ms(600, NULL), 0);
    }
    /* 60 s: waits of 0.8, 1.6, 3.2, ... seconds. */
    ck_assert_uint_le(fake_kube_requests(w.fake, "WATCH", NULL), 8);
    world_close(&w);
}

static void put_with_text(struct world *w, const char *name, int size, const char *text) {
    json_t *widget = json_pack("{s:s,s:s,s:{s:s,s:s},s:{s:i,s:s}}", "apiVersion", widget_resource.api_version, "kind",
                               "Widget", "metadata", "namespace", "ns", "name", name, "spec", "size", size, "x", text);

    fake_kube_put(w->fake, widget);
    json_decref(widget);
}

#define TEN(text) text text text text text text text text text text

/* What Go reads and jansson refuses: the object is read in a list, in a watch and by itself. */
FIBER_TEST(cache__reads_objects_that_jansson_refuses) {
    static const char *const values[] = {
        "{\"a\\u0000b\":\"c\"}",
        "\"\\ud800\"",
        "\"\\udc00\\ud800x\"",
        "{\"\xff\":\"\xc3\"}",
        "1e999",
        "-1.5E+999",
        TEN(TEN("[")) TEN(TEN("]")),
        TEN(TEN("{\"\":")) "1" TEN(TEN("}")),
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(values); i++) {
        char *filler cc_cleanup(cc_free_p) = cc_xcalloc(1, strlen(values[i]) - 1);
        char *quoted cc_cleanup(cc_free_p) = cc_xasprintf("\"%s\"", (char *)memset(filler, '#', strlen(values[i]) - 2));
        struct cc_kube_ref ref = {.resource = &widget_resource, .namespace = "ns", .name = "b"};
        json_t *live cc_cleanup(cc_json_decref_p) = NULL;
        struct world w;

        CC_DEADLINE_MS(120000);
        world_open(&w);
        fake_kube_rewrite(w.fake, quoted, values[i]);
        widget_put(w.fake, "a", 1, NULL);
        put_with_text(&w, "b", 2, filler);
        widget_put(w.fake, "c", 3, NULL);
        world_start(&w);
        put_with_text(&w, "b", 4, filler);
        settle();
        ck_assert_int_eq(cc_kube_get(&w.kube, &ref, &live, NULL), 0);
        ck_assert_int_eq(cc_json_int(cc_json_member(live, "spec"), "size", 0), 4);
        fake_kube_drop(w.fake, "widgets", "ns", "b");
        settle();
        check_seen(&w, "+a=1! +b=2! +c=3! ~b=2>4 -b=4 ");
        ck_assert_uint_eq(fake_kube_requests(w.fake, "LIST", NULL), 1);
        world_close(&w);
    }
}

static void put_oversized(struct world *w, const char *name) {
    char *text cc_cleanup(cc_free_p) = cc_xcalloc(1, CC_KUBE_OBJECT_BYTES_MAX + 2048);

    put_with_text(w, name, 9, memset(text, 'x', CC_KUBE_OBJECT_BYTES_MAX + 2047));
}

FIBER_TEST(cache__an_object_beyond_the_size_limit_is_not_a_deleted_one) {
    struct world w;

    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    world_start(&w);
    put_oversized(&w, "a");
    widget_put(w.fake, "b", 2, NULL);
    settle();
    check_seen(&w, "+a=1! +b=2 ");
    ck_assert_int_eq(w.errors, 1);
    fake_kube_hold_watches(w.fake, true);
    widget_put(w.fake, "c", 3, NULL);
    fake_kube_end_watches(w.fake, NULL, 410);
    settle();
    check_seen(&w, "+c=3 ");
    ck_assert_uint_eq(cc_cache_count(w.cache), 3);
    world_close(&w);
}

/* An own write: the server has it, and the cache is told of the response. */
static void write_and_observe(struct world *w, const char *name, int size) {
    struct cc_object *written = NULL;

    widget_put(w->fake, name, size, NULL);
    ck_assert_int_eq(widget_decode(fake_kube_get(w->fake, "widgets", "ns", name), &written, NULL), 0);
    cc_cache_observe(w->cache, written);
    cc_object_unref(written);
}

static int64_t cached_size(const struct world *w, const char *name) {
    const struct cc_object *object = cc_cache_get(w->cache, "ns", name);
    int64_t size = widget_of(object)->size;

    cc_object_unref(object);
    return size;
}

/* Etcd is restored from a backup. */
FIBER_TEST(cache__equals_the_list_when_versions_went_backwards) {
    struct world w;

    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    world_start(&w);
    struct fake_kube_backup *backup = fake_kube_backup(w.fake);
    for (int i = 0; i < 700; i++)
        fake_kube_put_pod(w.fake, "ns", "other", NULL, NULL, NULL);
    write_and_observe(&w, "a", 0);
    settle();
    fake_kube_restore(w.fake, backup, 410);
    settle();
    widget_put(w.fake, "a", 5, NULL);
    settle();
    check_seen(&w, "+a=1! ~a=1>0 ~a=0>1 ~a=1>5 ");
    world_close(&w);
}

FIBER_TEST(cache__equals_the_list_when_a_version_was_issued_twice) {
    struct world w;

    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    world_start(&w);
    struct fake_kube_backup *backup = fake_kube_backup(w.fake);
    widget_put(w.fake, "a", 2, NULL);
    settle();
    fake_kube_restore(w.fake, backup, 410);
    widget_put(w.fake, "a", 3, NULL);
    settle();
    ck_assert_int_eq(cached_size(&w, "a"), 3);
    world_close(&w);
}

static void write_before_second_page(void *ctx, const char *method CC_UNUSED, const char *path) {
    if (strstr(path, "continue="))
        write_and_observe(ctx, "a", 2);
}

FIBER_TEST(cache__keeps_an_own_write_that_overtook_the_list) {
    struct world w;

    world_open(&w);
    w.max_size = 10;
    widget_put(w.fake, "a", 1, NULL);
    for (int i = 0; i < CC_KUBE_LIST_PAGE; i++) {
        char *name cc_cleanup(cc_free_p) = cc_xasprintf("filler-%d", i);
        widget_put(w.fake, name, 20, NULL);
    }
    world_start(&w);
    fake_kube_on_request(w.fake, write_before_second_page, &w);
    fake_kube_end_watches(w.fake, NULL, 410);
    settle();
    check_seen(&w, "+a=1! ~a=1>2 ");
    world_close(&w);
}

/* The stream breaks in the middle of a frame. */
static void cut_watch(struct world *w) {
    fake_kube_inject(w->fake, "widgets", "{\"type\":");
    fake_kube_end_watches(w->fake, NULL, 0);
    settle();
}

FIBER_TEST(cache__reconnects_at_once_after_a_watch_that_delivered) {
    struct world w;

    world_open(&w);
    world_start(&w);
    for (int i = 1; i <= 6; i++) {
        widget_put(w.fake, "a", i, NULL);
        ck_assert_int_eq(cc_sleep_ms(1500, NULL), 0);
        cut_watch(&w);
        ck_assert_uint_eq(fake_kube_watch_count(w.fake, NULL), 1);
    }
    ck_assert_uint_eq(fake_kube_requests(w.fake, "LIST", NULL), 1);
    world_close(&w);
}

/* A proxy that repeats one frame and cuts the connection must not cause a loop without pauses. */
FIBER_TEST(cache__backs_off_from_short_watches_that_do_not_advance) {
    struct world w;

    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    world_start(&w);
    for (int i = 0; i < 500; i++) {
        fake_kube_bookmark(w.fake, NULL);
        cut_watch(&w);
    }
    ck_assert_uint_le(fake_kube_requests(w.fake, "WATCH", NULL), 4);
    world_close(&w);
}

/* The API server does not refuse a watch from a version that it has not reached: it sends nothing. */
FIBER_TEST(cache__lists_again_on_request) {
    struct world w;

    world_open(&w);
    widget_put(w.fake, "a", 1, NULL);
    world_start(&w);
    struct fake_kube_backup *backup = fake_kube_backup(w.fake);
    write_and_observe(&w, "a", 2);
    settle();
    fake_kube_restore(w.fake, backup, -1);
    settle();
    check_seen(&w, "+a=1! ~a=1>2 ");
    cc_cache_relist(w.cache);
    cc_cache_relist(w.cache);
    settle();
    widget_put(w.fake, "b", 3, NULL);
    settle();
    check_seen(&w, "~a=2>1 +b=3 ");
    ck_assert_uint_eq(fake_kube_requests(w.fake, "LIST", NULL), 2);
    ck_assert_uint_eq(fake_kube_watch_count(w.fake, NULL), 1);
    cc_cache_relist(w.cache);
    world_close(&w);
}

FIBER_TEST(cache__reconnects_from_a_back_off_and_from_a_list_that_hangs) {
    static const struct fake_kube_fault faults[] = {{.kind = FAKE_KUBE_REFUSE, .count = -1},
                                                    {.kind = FAKE_KUBE_HANG, .count = -1}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(faults); i++) {
        struct world w;

        world_open(&w);
        world_start(&w);
        fake_kube_fail(w.fake, &faults[i]);
        fake_kube_end_watches(w.fake, NULL, 410);
        ck_assert_int_eq(cc_sleep_ms(300000, NULL), 0);
        widget_put(w.fake, "a", 1, NULL);
        fake_kube_heal(w.fake);
        cc_cache_reconnect(w.cache);
        ck_assert_int_eq(cc_sleep_ms(10, NULL), 0);
        check_seen(&w, "+a=1 ");
        world_close(&w);
    }
}

FIBER_TEST(cache__is_not_current_while_it_cannot_sync) {
    static const struct {
        struct fake_kube_fault fault;
        int end_status;
    } rows[] = {
        {{.kind = FAKE_KUBE_REFUSE, .count = -1}, 0},
        {{.kind = FAKE_KUBE_STATUS, .method = "WATCH", .status = 403, .count = -1}, 0},
        {{.kind = FAKE_KUBE_CUT_BODY, .method = "LIST", .count = -1}, 410},
        {{.kind = FAKE_KUBE_HANG, .count = -1}, 410},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct world w;

        world_open(&w);
        ck_assert(!cc_cache_is_current(w.cache));
        world_start(&w);
        ck_assert_int_eq(cc_sleep_ms(3600000, NULL), 0);
        ck_assert(cc_cache_is_current(w.cache));
        fake_kube_fail(w.fake, &rows[i].fault);
        fake_kube_end_watches(w.fake, NULL, rows[i].end_status);
        ck_assert_int_eq(cc_sleep_ms(CC_CACHE_FAILING_MS - 1000, NULL), 0);
        ck_assert(cc_cache_is_current(w.cache));
        ck_assert_int_eq(cc_sleep_ms(CC_KUBE_CALL_MS + 2000, NULL), 0);
        ck_assert_msg(!cc_cache_is_current(w.cache) && cc_cache_is_synced(w.cache), "row %zu", i);
        /* A quiet watch is enough to recover. */
        fake_kube_heal(w.fake);
        ck_assert_int_eq(cc_sleep_ms(100000, NULL), 0);
        ck_assert_msg(cc_cache_is_current(w.cache), "row %zu", i);
        world_close(&w);
    }
}

int main(void) {
    TCase *tcase = tcase_create("watch_cache");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, cache__follows_the_server);
    tcase_add_test(tcase, cache__bounds_each_namespace);
    tcase_add_test(tcase, cache__goes_on_from_a_bookmark);
    tcase_add_test(tcase, cache__lists_again_after_an_error_frame);
    tcase_add_test(tcase, cache__backs_off_when_every_version_is_expired);
    tcase_add_test(tcase, cache__lists_again_after_410_and_deletes_what_is_gone);
    tcase_add_test(tcase, cache__waits_out_a_throttled_watch);
    tcase_add_test(tcase, cache__one_malformed_object_fails_only_itself);
    tcase_add_test(tcase, cache__a_malformed_successor_hides_no_deletion);
    tcase_add_test(tcase, cache__a_huge_object_does_not_keep_the_others_away);
    tcase_add_test(tcase, cache__survives_malformed_frames);
    tcase_add_test(tcase, cache__filters);
    tcase_add_test(tcase, cache__tells_an_object_made_again_from_a_changed_one);
    tcase_add_test(tcase, cache__observes_own_writes_but_never_goes_back);
    tcase_add_test(tcase, cache__waits_for_a_server_that_is_not_ready);
    tcase_add_test(tcase, cache__asks_without_a_version_when_it_is_too_large);
    tcase_add_test(tcase, cache__gives_up_waiting_for_a_missing_crd);
    tcase_add_test(tcase, cache__notices_a_watch_that_never_ends);
    tcase_add_test(tcase, cache__backs_off_from_watches_that_end_at_once);
    tcase_add_test(tcase, cache__reads_objects_that_jansson_refuses);
    tcase_add_test(tcase, cache__an_object_beyond_the_size_limit_is_not_a_deleted_one);
    tcase_add_test(tcase, cache__equals_the_list_when_versions_went_backwards);
    tcase_add_test(tcase, cache__equals_the_list_when_a_version_was_issued_twice);
    tcase_add_test(tcase, cache__keeps_an_own_write_that_overtook_the_list);
    tcase_add_test(tcase, cache__reconnects_at_once_after_a_watch_that_delivered);
    tcase_add_test(tcase, cache__backs_off_from_short_watches_that_do_not_advance);
    tcase_add_test(tcase, cache__lists_again_on_request);
    tcase_add_test(tcase, cache__reconnects_from_a_back_off_and_from_a_list_that_hangs);
    tcase_add_test(tcase, cache__is_not_current_while_it_cannot_sync);
    return cc_test_main("kube/watch_cache", tcase);
}
