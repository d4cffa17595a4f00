/* A tag that has a record expires, unless anything speaks against that. */
#include "op_harness.h"

#include <string.h>

#include "cocoonset/memory/keep.h"
#include "meta/discarded.h"
#include "oci/media_types.h"
#include "oci/snapshot_copy.h"
#include "retention/collector.h"
#include "store/copies.h"

#define RETENTION_S 600
#define OWN_KIND(kind) "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'" kind "',"

static const struct op_retention_policy policy = {RETENTION_S, "system", "here", NULL};

/* cluster: its owner, "" for none. It is shared with namespace b. */
static void put_owned(struct op_test *t, const char *tag, const char *cluster) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    char digest[CC_DIGEST_BYTES];

    op_put_tag(t, VM_M, tag, IMG);
    ck_assert_int_eq(cc_snapshot_read_manifest(&t->registry, VM_M, tag, &manifest, digest, &t->err), 0);
    cc_snapshot_owner_apply(
        &(struct cc_snapshot_owner){.cluster = cluster, .namespace = "ns", .set = "demo", .shared_with = "b"},
        &manifest->annotations, &manifest->arena);
    ck_assert_int_eq(cc_snapshot_copy(&t->registry, VM_M, manifest, VM_M, tag, digest, &t->err), 0);
}

static void begin_deletion(struct op_test *t, const char *cluster) {
    op_test_begin(t, true);
    t->controller->options.retention = policy;
    put_owned(t, "latest", cluster);
    op_put_set(t, 1, "{'agent':{'image':'" IMG "'}}", NULL);
    ck_assert_int_eq(fake_kube_request(t->api, "DELETE",
                                       "/apis/cocoonset.cocoonstack.io/v1/namespaces/ns/cocoonsets/demo", NULL, NULL,
                                       NULL),
                     200);
}

static void end_deletion(struct op_test *t, int64_t then_s) {
    ck_assert_int_eq(op_pass(t), 0);
    ck_assert_uint_eq(fake_kube_count(t->api, "cocoonsets"), 0);
    ck_assert_int_eq(cc_sleep_ms(then_s * 1000, NULL), 0);
}

static void collect(struct op_test *t, bool keeps_tag, size_t records) {
    cc_ignore(op_collect(&(struct op_collector){policy, &t->kube, &t->registry, 0}, &t->err), "the effects count");
    ck_assert_int_eq(op_has_tag(t, VM_M, "latest"), keeps_tag);
    ck_assert_uint_eq(fake_kube_count(t->api, "configmaps"), records);
}

static void fail_requests(struct op_test *t, const char *method, const char *path, int status) {
    fake_kube_heal(t->api);
    fake_kube_fail(t->api, &(struct fake_kube_fault){.method = method, .path = path, .count = -1, .status = status});
}

static void expires_on_time(void *arg CC_UNUSED) {
    struct op_test t;

    begin_deletion(&t, "here");
    end_deletion(&t, RETENTION_S - 1);
    collect(&t, true, 1);
    ck_assert_int_eq(cc_sleep_ms(1000, NULL), 0);
    collect(&t, false, 0);
    op_test_end(&t);
}

static int write_base_during_delete(void *ctx, enum cc_registry_op op, const char *repository,
                                    const char *reference CC_UNUSED, struct cc_err *err CC_UNUSED) {
    struct op_test *t = ctx;
    if (op == CC_REGISTRY_DELETE_MANIFEST && op_has_tag(t, VM_M, "latest"))
        cc_memory_registry_put_tag(t->store, repository, "base-of-latest",
                                   "{\"artifactType\":\"" CC_TYPE_BASE_V3 "\"}");
    return 0;
}

static void a_base_that_is_written_meanwhile_goes_too(void *arg CC_UNUSED) {
    struct op_test t;

    for (int loses_response = 0; loses_response < 2; loses_response++) {
        begin_deletion(&t, "here");
        end_deletion(&t, RETENTION_S);
        cc_memory_registry_set_hook(t.store, write_base_during_delete, &t);
        if (loses_response) {
            cc_memory_registry_fail(t.store, CC_REGISTRY_DELETE_MANIFEST, 1, 1, CC_UNAVAILABLE, 503, NULL, true);
            collect(&t, false, 1);
            ck_assert(op_has_tag(&t, VM_M, "base-of-latest"));
        }
        collect(&t, false, 0);
        ck_assert(!op_has_tag(&t, VM_M, "base-of-latest"));
        op_test_end(&t);
    }
}

static void stays_while_it_is_needed(void *arg CC_UNUSED) {
    static const char *const users[][3] = {
        {"cocoonsets", "ns", OWN_KIND("CocoonSet")},
        {"cocoonsets", "b", OWN_KIND("CocoonSet") "'spec':{'agent':{'image':'" VM_M "'}},"},
        {"cocoonsets", "b", OWN_KIND("CocoonSet") "'spec':{'toolboxes':[{'image':'r:1/p/" VM_M ":latest'}]},"},
        {"cocoonsnapshots", "b", OWN_KIND("CocoonSnapshot") "'status':{'members':[{'image':'" VM_M "@sha256:1'}]},"},
    };
    struct op_test t;

    begin_deletion(&t, "here");
    end_deletion(&t, RETENTION_S);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(users); i++) {
        char *text cc_cleanup(cc_free_p) =
            cc_xasprintf("%s'metadata':{'name':'demo','namespace':'%s'}}", users[i][2], users[i][1]);
        fake_kube_put_text(t.api, text);
        collect(&t, true, 1);
        ck_assert(fake_kube_drop(t.api, users[i][0], users[i][1], "demo"));
    }
    fake_kube_put_text(t.api, "{'apiVersion':'v1','kind':'Pod','metadata':{'name':'p','namespace':'ns'}}");
    for (int i = 0; i < 2; i++) {
        op_annotate(&t, "pods", "p", i ? CC_KEY_IMAGE : CC_KEY_VM_NAME, VM_M);
        collect(&t, true, 1);
        op_annotate(&t, "pods", "p", i ? CC_KEY_IMAGE : CC_KEY_VM_NAME, NULL);
    }
    op_put_tag(&t, VM_M, "hibernate", IMG);
    collect(&t, true, 1);
    cc_memory_registry_drop_tag(t.store, VM_M, "hibernate");
    collect(&t, false, 0);
    op_test_end(&t);
}

/* The record of 0.8.0 does not say who may clone the snapshot. */
static void a_stranger_keeps_nothing(void *arg CC_UNUSED) {
    struct op_test t;

    for (int is_of_0_8 = 0; is_of_0_8 < 2; is_of_0_8++) {
        begin_deletion(&t, "here");
        end_deletion(&t, RETENTION_S);
        char *name cc_cleanup(cc_free_p) =
            cc_xasprintf("latest-%.32s", cc_memory_registry_tag(t.store, VM_M, "latest") + strlen("sha256:"));

        ck_assert(!is_of_0_8 || fake_kube_touch(t.api, "configmaps", "system", name, "{'data':{'readers':null}}"));
        fake_kube_put_text(t.api, OWN_KIND("CocoonSet") "'spec':{'agent':{'image':'" VM_M "'}},"
                                                        "'metadata':{'name':'demo','namespace':'stranger'}}");
        collect(&t, is_of_0_8, is_of_0_8 ? 1 : 0);
        op_test_end(&t);
    }
}

static void only_the_recorded_save_expires(void *arg CC_UNUSED) {
    enum { NO_OWNER, OTHER_CLUSTER, OVERWRITTEN, OFF, NO_RIGHT, COUNT };
    struct op_test t;

    for (int i = 0; i < COUNT; i++) {
        begin_deletion(&t, i == NO_OWNER ? "" : i == OTHER_CLUSTER ? "there" : "here");
        if (i == OFF)
            t.controller->options.retention.seconds = 0;
        if (i == NO_RIGHT)
            fail_requests(&t, "POST", "/configmaps", 403);
        t.controller->options.retention.events = t.events;
        end_deletion(&t, RETENTION_S);
        ck_assert_int_eq(op_has_event(&t, "Warning ReconcileFailed tag " VM_M ":latest will not expire"),
                         i == NO_RIGHT);
        if (i == OVERWRITTEN)
            op_put_tag(&t, VM_M, "latest", IMG2);
        collect(&t, true, 0);
        op_test_end(&t);
    }
}

static void every_step_can_fail(void *arg CC_UNUSED) {
    static const char *const lists[] = {"/configmaps", "/pods", "/cocoonsnapshots", "/cocoonsets"};
    struct op_test t;

    begin_deletion(&t, "here");
    fail_requests(&t, "POST", "/configmaps", 500);
    ck_assert_int_ne(op_pass(&t), 0);
    fail_requests(&t, "PATCH", "/cocoonsets", 500);
    ck_assert_int_ne(op_pass(&t), 0);
    ck_assert_uint_eq(fake_kube_count(t.api, "configmaps"), 1);
    fake_kube_heal(t.api);
    end_deletion(&t, RETENTION_S);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(lists); i++) {
        fail_requests(&t, NULL, lists[i], 500);
        collect(&t, true, 1);
    }
    fake_kube_heal(t.api);
    op_registry_down(&t);
    collect(&t, true, 1);
    cc_memory_registry_heal(t.store);
    fail_requests(&t, "DELETE", "/configmaps", 500);
    collect(&t, false, 1);
    fake_kube_heal(t.api);
    collect(&t, false, 0);
    op_test_end(&t);
}

static void kept_tags_expire_too(void *arg CC_UNUSED) {
    static const char *const kept[] = {"previous", "previous-0123456789abcdef", "discarded-0123456789"};
    const char *foreign = "previous-ffffffffffffffff", *added = "previous-aaaaaaaaaaaaaaaa";
    struct op_test t;

    begin_deletion(&t, "here");
    for (size_t i = 0; i < CC_ARRAY_LENGTH(kept); i++)
        put_owned(&t, kept[i], "here");
    put_owned(&t, "previous-release", "here");
    put_owned(&t, foreign, "there");
    end_deletion(&t, RETENTION_S - 1);
    put_owned(&t, added, "here");
    collect(&t, true, 4);
    ck_assert_int_eq(cc_sleep_ms(1000, NULL), 0);
    collect(&t, false, 1);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(kept); i++)
        ck_assert(!op_has_tag(&t, VM_M, kept[i]));
    ck_assert(op_has_tag(&t, VM_M, added));
    ck_assert_int_eq(cc_sleep_ms((int64_t)RETENTION_S * 1000, NULL), 0);
    collect(&t, false, 0);
    ck_assert(!op_has_tag(&t, VM_M, added) && op_has_tag(&t, VM_M, foreign) &&
              op_has_tag(&t, VM_M, "previous-release"));
    op_test_end(&t);
}

static void collect_undo(struct op_test *t, bool keeps_tag) {
    const struct op_retention_policy usual = {0, "system", "here", NULL};

    ck_assert_int_eq(op_collect(&(struct op_collector){usual, &t->kube, &t->registry, RETENTION_S}, &t->err), 0);
    ck_assert_int_eq(op_has_tag(t, VM_M, "discarded-0123456789"), keeps_tag);
}

/* With the default settings. The record of :latest is from a time when those tags had a limit. */
static void an_undo_expires_beside_its_set(void *arg CC_UNUSED) {
    struct op_test t;

    begin_deletion(&t, "here");
    end_deletion(&t, 0);
    op_put_set(&t, 1, "{'agent':{'image':'" IMG "'}}", NULL);
    op_put_tag(&t, VM_M, "hibernate", IMG);
    put_owned(&t, "discarded-0123456789", "here");
    put_owned(&t, "discarded-ffffffffff", "here");
    ck_assert_int_eq(op_retention_record(&policy, &t.kube, &t.registry, "ns/demo", VM_M, "discarded-0123456789",
                                         RETENTION_S, &t.err),
                     0);
    ck_assert_int_eq(cc_sleep_ms((RETENTION_S - 1) * 1000, NULL), 0);
    collect_undo(&t, true);
    ck_assert_int_eq(cc_sleep_ms(1000, NULL), 0);
    op_edit_spec(&t, 2, "{'agent':{'image':'" VM_M ":discarded-0123456789'}}");
    collect_undo(&t, true);
    op_edit_spec(&t, 3, "{'agent':{'image':'" VM_M ":latest'}}");
    collect_undo(&t, false);
    ck_assert(fake_kube_drop(t.api, "cocoonsets", "ns", "demo"));
    cc_memory_registry_drop_tag(t.store, VM_M, "hibernate");
    collect_undo(&t, false);
    ck_assert(op_has_tag(&t, VM_M, "latest") && op_has_tag(&t, VM_M, "discarded-ffffffffff"));
    op_test_end(&t);
}

/* As the manual advises. The sweep records such a tag again and again, so deleting the record would not keep it. */
static void a_record_without_its_label_keeps_the_tag(void *arg CC_UNUSED) {
    static const char tag[] = "discarded-0123456789";
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    struct op_test t;

    op_test_begin(&t, true);
    put_owned(&t, tag, "here");
    ck_assert_int_eq(op_stored_read(&t.registry, VM_M, tag, &stored, &t.err), 0);
    char *name cc_cleanup(cc_free_p) = cc_xasprintf("%s-%.32s", tag, stored.digest + strlen("sha256:"));

    for (int sweep = 0; sweep < 2; sweep++) {
        ck_assert_int_eq(op_retention_record(&policy, &t.kube, &t.registry, "ns/demo", VM_M, tag, RETENTION_S, &t.err),
                         0);
        ck_assert(sweep > 0 || fake_kube_touch(t.api, "configmaps", "system", name,
                                               "{'metadata':{'labels':{'" OP_KEY_RETAINED "':null}}}"));
        ck_assert_int_eq(cc_sleep_ms(RETENTION_S * 1000, NULL), 0);
        collect_undo(&t, true);
    }
    op_test_end(&t);
}

/* Keeps the guest in :hibernate while CocoonSnapshots are refused, and returns the number of records. */
static size_t keep_refused(enum op_keep_reason reason, bool has_tag_of_0_8) {
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    struct cc_snapshot_member member = cc_snapshot_member_empty();
    struct op_test t;
    struct op_pass pass;
    struct op_kept kept;

    op_test_begin(&t, true);
    t.controller->options.retention = policy;
    t.controller->options.discard_retention_s = RETENTION_S;
    op_put_set(&t, 1, "{'agent':{'image':'" IMG "'}}", NULL);
    put_owned(&t, "hibernate", "here");
    fail_requests(&t, "POST", "cocoonsnapshots", 403);
    ck_assert_int_eq(cc_sleep_ms(1000, NULL), 0);
    ck_assert_int_eq(op_stored_read(&t.registry, VM_M, "hibernate", &stored, &t.err), 0);
    op_pass_init(&pass, t.controller, cc_cocoonset_of(cc_cache_get(t.sets, "ns", "demo")));
    member.pod_name = "demo-0";
    member.vm_name = VM_M;
    member.pod_uid = member.source_digest = stored.digest;
    const char *tag = cc_discarded_tag(stored.digest, &pass.arena);

    if (has_tag_of_0_8)
        put_owned(&t, tag, "here");
    for (int reconcile = 0; reconcile < 2; reconcile++) {
        ck_assert_int_eq(op_keep(&pass, (struct op_keep){reason, &member, .count = 1}, &kept, &t.err), 0);
        ck_assert(kept.state == OP_KEPT && op_has_tag(&t, VM_M, tag));
    }
    size_t records = fake_kube_count(t.api, "configmaps");

    ck_assert_int_eq(op_has_event(&t, "is kept for 600 seconds"), records > 0);
    op_pass_done(&pass);
    op_test_end(&t);
    return records;
}

/* Its node has written the tag, or its operator was replaced before it had dropped :hibernate. */
static void a_tag_of_0_8_gets_no_expiry(void *arg CC_UNUSED) {
    ck_assert_uint_eq(keep_refused(OP_KEEP_DISCARDED, false), 1);
    ck_assert_uint_eq(keep_refused(OP_KEEP_DISCARDED, true), 0);
    ck_assert_uint_eq(keep_refused(OP_KEEP_REMOVED, true), 0);
}

static const cc_fiber_fn cases[] = {an_undo_expires_beside_its_set,
                                    a_tag_of_0_8_gets_no_expiry,
                                    a_record_without_its_label_keeps_the_tag,
                                    kept_tags_expire_too,
                                    expires_on_time,
                                    stays_while_it_is_needed,
                                    a_stranger_keeps_nothing,
                                    only_the_recorded_save_expires,
                                    every_step_can_fail,
                                    a_base_that_is_written_meanwhile_goes_too};

START_TEST(retention__cases) {
    cc_test_run_virtual(cases[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("operator retention", retention__cases, cases)
