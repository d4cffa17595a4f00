/* Goal: whatever a pod's annotations say, the provider leaves the guests of other namespaces alone. */
#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/snapshot_owner.h"
#include "meta/vm_name.h"
#include "meta/vm_name_hash.h"
#include "oci/reference.h"
#include "provider/host/address_owner.h"
#include "provider/recovery/snapshot_gc.h"
#include "provider/state/binding.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define NAMED(name) RUN_POD "," CC_KEY_VM_NAME "=" name
#define HIBERNATE CC_KEY_HIBERNATE "=true"
#define OLDER "vk-ns-demo-0"                       /* of ns/demo-0 and of ns-demo/0 */
#define CONTESTED "vk-ns-a-b-c-d-e-f-18553-216a3e" /* ns and ns-a both have a pod name with this hash */
#define OUTSIDE "192.0.2.7"
#define STARTED "{'status':{'phase':'Running','startTime':'2026-01-01T00:00:00Z'}}"
#define TEXT(...) cc_arena_printf(&arena, __VA_ARGS__)

static struct cc_arena arena;
static struct cc_err last;

static int request(struct provider_bench *bench,
                   int (*call)(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err),
                   const char *namespace, const char *name) {
    struct cc_object *pod = NULL;

    ck_assert_int_eq(cc_pod_decode(fake_kube_get(bench->server, "pods", namespace, name), &pod, NULL), 0);
    int rc = call(bench->provider, cc_pod_of(pod), &last);

    cc_object_unref(pod);
    return rc;
}

static int create(struct provider_bench *bench, const char *namespace, const char *name, const char *annotations) {
    fake_kube_drop(bench->server, "pods", namespace, name);
    fake_kube_put_pod(bench->server, namespace, name, "n1", NULL, annotations);
    return request(bench, vk_provider_create, namespace, name);
}

/* Starts other/demo-0 with the memory 77, and returns its VM name. */
static const char *start_neighbour(struct provider_bench *bench) {
    const char *name = cc_vm_name("other", "demo-0", &arena);

    ck_assert_int_eq(create(bench, "other", "demo-0", TEXT(NAMED("%s"), name)), 0);
    provider_bench_sleep(3000);
    fake_host_set_vm_memory(bench->host, name, 77);
    fake_host_log_clear(bench->host);
    return name;
}

static void expect_untouched(struct provider_bench *bench, const char *name) {
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, name), 77);
    ck_assert_msg(!strstr(fake_host_log(bench->host), name), "%s", fake_host_log(bench->host));
}

static const char *bound_id(struct provider_bench *bench, const char *name) {
    const struct vk_vm *vm = vk_provider_vm(bench->provider, "ns", name);
    const char *id = TEXT("%s", vm ? vm->id : "none");

    vk_vm_unref(vm);
    return id;
}

/* --- names --- */

static void no_annotation_names_a_foreign_guest(struct provider_bench *bench) {
    const char *theirs = start_neighbour(bench), *id = fake_host_vm_id(bench->host, theirs);
    const char *copy = fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = theirs, .nics = 1});
    const char *const keys[] = {CC_KEY_VM_NAME, CC_KEY_FORK_FROM, CC_KEY_IMAGE};
    const char *const values[] = {theirs, TEXT("%s", id), TEXT("%.9s", id), TEXT("%s", copy), TEXT("fork-%s", theirs)};

    for (int has_pod = 1; has_pod >= 0; has_pod--) {
        for (size_t k = 0; k < CC_ARRAY_LENGTH(keys); k++) {
            for (size_t v = 0; v < CC_ARRAY_LENGTH(values); v++) {
                ck_assert_int_eq(create(bench, "ns", "demo-0", TEXT(CLONE_POD ",%s=%s", keys[k], values[v])),
                                 CC_DENIED);
                ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
            }
        }
        expect_untouched(bench, theirs);
        ck_assert(fake_host_has_snapshot(bench->host, theirs));
        fake_kube_drop(bench->server, "pods", "other", "demo-0");
        provider_bench_restart(bench);
    }
}

static void refusal_does_not_tell_what_exists(struct provider_bench *bench) {
    const char *theirs = cc_vm_name("other", "demo-0", &arena);
    const char *const pods[] = {NAMED(""), RUN_POD "," CC_KEY_FORK_FROM "=", RUN_POD "," CC_KEY_IMAGE "=",
                                CLONE_POD "," CC_KEY_IMAGE "="};
    const char *absent[CC_ARRAY_LENGTH(pods)];

    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++) {
        ck_assert_int_eq(create(bench, "ns", "demo-0", TEXT("%s%s", pods[i], theirs)), CC_DENIED);
        absent[i] = TEXT("%s", last.msg);
    }
    provider_bench_publish(bench, start_neighbour(bench), "latest", 5, NULL, NULL, true);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++) {
        ck_assert_int_eq(create(bench, "ns", "demo-0", TEXT("%s%s", pods[i], theirs)), CC_DENIED);
        ck_assert_str_eq(last.msg, absent[i]);
    }
}

static void edits_do_not_rebind_a_pod(struct provider_bench *bench) {
    provider_bench_make(bench, "demo-0", RUN_POD);
    const char *theirs = start_neighbour(bench), *ip = TEXT("%s", fake_host_vm_address(bench->host, N));

    fake_host_set_vm_memory(bench->host, N, 5);
    fake_host_set_leases_broken(bench->host, true);
    provider_bench_annotate(bench, "demo-0", CC_KEY_MANAGED);
    provider_bench_annotate(bench, "demo-0", CC_KEY_IP "=" OUTSIDE);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", TEXT(CC_KEY_VM_NAME "=%s", theirs), NULL), 0);
    ck_assert(provider_bench_has_event(bench, "Warning AnnotationIgnored"));
    provider_bench_restart(bench);
    provider_bench_sleep(60000);
    ck_assert_str_eq(provider_bench_status(bench, "demo-0", "podIP"), ip);
    provider_bench_annotate(bench, "demo-0", CC_KEY_MANAGED "=true");
    provider_bench_annotate(bench, "demo-0", CC_KEY_DISRUPTION_POLICY "=hibernate");
    provider_bench_evict(bench, "demo-0");
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), CC_UNAVAILABLE);
    provider_bench_sleep(10000);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "hibernate"), 5);
    expect_untouched(bench, theirs);
}

static void startup_adopts_no_foreign_vm(struct provider_bench *bench) {
    const char *theirs = start_neighbour(bench), *id = fake_host_vm_id(bench->host, theirs);

    fake_kube_drop(bench->server, "pods", "other", "demo-0");
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, TEXT(RUN_POD "," CC_KEY_VM_ID "=%s", id));
    fake_kube_put_pod(bench->server, "ns", "named", "n1", NULL, TEXT(NAMED("%s"), theirs));
    fake_kube_touch(bench->server, "pods", "ns", "named", STARTED);
    provider_bench_restart(bench);
    ck_assert_str_eq(bound_id(bench, "demo-0"), "none");
    ck_assert_str_eq(bound_id(bench, "named"), "none");
    expect_untouched(bench, theirs);
}

static void upgrade_keeps_guests_with_any_name(struct provider_bench *bench) {
    static const char *const pods[][2] = {{"demo-0", OLDER}, {"x-facade", "vk-ns-x-facade"}, {"bare", "my-vm"}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++) {
        const char *pod = pods[i][0], *name = pods[i][1];
        const char *id = fake_host_add_vm(bench->host, &(struct fake_vm_spec){.name = name, .nics = 1, .memory = 9});

        fake_kube_put_pod(bench->server, "ns", pod, "n1", NULL, TEXT(NAMED("%s") "," CC_KEY_VM_ID "=%s", name, id));
        fake_kube_touch(bench->server, "pods", "ns", pod, STARTED);
        provider_bench_restart(bench);
        provider_bench_sleep(60000);
        ck_assert_str_eq(bound_id(bench, pod), id);
        ck_assert_int_eq(provider_bench_change(bench, pod, HIBERNATE, NULL), 0);
        ck_assert(!fake_host_has_vm(bench->host, name));
        provider_bench_restart(bench);
        provider_bench_sleep(1000);
        ck_assert_int_eq(provider_bench_change(bench, pod, CC_KEY_HIBERNATE, NULL), 0);
        ck_assert_uint_eq(fake_host_vm_memory(bench->host, name), 9);
    }
}

static void name_without_a_hash_has_one_owner(struct provider_bench *bench) {
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n2", NULL, NAMED(OLDER));
    fake_kube_touch(bench->server, "pods", "ns", "demo-0", STARTED);
    ck_assert_int_eq(create(bench, "ns-demo", "0", NAMED(OLDER)), CC_DENIED);
    provider_bench_own(bench, "demo-0");
    fake_kube_drop(bench->server, "pods", "ns", "demo-0"); /* released */
    ck_assert_int_eq(create(bench, "ns-demo", "0", NAMED(OLDER)), CC_DENIED);
    fake_kube_fail(bench->server, &(struct fake_kube_fault){.method = "GET", .status = 403});
    ck_assert_int_eq(create(bench, "ns-demo", "0", NAMED(OLDER)), CC_UNAVAILABLE);
    ck_assert_int_eq(create(bench, "ns", "demo-0", NAMED(OLDER)), 0); /* the refused pod claims nothing */
}

static void directories_and_networks_need_a_grant(struct provider_bench *bench) {
    fake_host_add_directory(bench->host, "/srv/other/a", 5);
    fake_host_add_directory(bench->host, "/srv/ns/a", 6);
    ck_assert_int_eq(create(bench, "ns", "demo-0", CLONE_POD "," CC_KEY_CLONE_FROM_DIR "=/srv/other/a"), CC_DENIED);
    ck_assert_int_eq(create(bench, "ns", "demo-0", RUN_POD "," CC_KEY_NETWORK "=red"), CC_DENIED);
    ck_assert_str_eq(fake_host_log(bench->host), "");
    ck_assert_int_eq(create(bench, "ns", "demo-0", CLONE_POD "," CC_KEY_CLONE_FROM_DIR "=/srv/ns/a"), 0);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), 0);
    provider_bench_annotate(bench, "demo-0", CC_KEY_CLONE_FROM_DIR "=/srv/other/a," CC_KEY_NETWORK "=red");
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE, NULL), 0);
    ck_assert_ptr_null(strstr(fake_host_log(bench->host), "network=red"));
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 6);
}

static void clone_leaves_the_name_of_its_source_free(struct provider_bench *bench) {
    provider_bench_publish(bench, N, "latest", 5, NULL, NULL, false);
    provider_bench_publish(bench, N, "hibernate", 6, NULL, NULL, false);
    provider_bench_sleep(5000);
    provider_bench_make(bench, "c", CLONE_POD "," CC_KEY_VM_NAME "=vk-ns-c," CC_KEY_IMAGE "=" N ":latest");
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, "vk-ns-c"), 5);
    ck_assert(!fake_host_has_snapshot(bench->host, N));
    provider_bench_make(bench, "demo-0", RUN_POD "," CC_KEY_RESTORE "=true");
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 6);
    ck_assert_int_eq(provider_bench_delete(bench, "c", NULL), 0);
    vk_snapshot_gc_once(bench->provider);
    ck_assert_uint_eq(fake_host_snapshot_count(bench->host), 0);
}

static void clones_follow_the_tag_of_a_guest(struct provider_bench *bench) {
    provider_bench_publish(bench, N, "latest", 5, NULL, NULL, false);
    provider_bench_make(bench, "a", CLONE_POD "," CC_KEY_VM_NAME "=vk-ns-a," CC_KEY_IMAGE "=" N);
    provider_bench_publish(bench, N, "latest", 6, NULL, NULL, false);
    provider_bench_make(bench, "b", CLONE_POD "," CC_KEY_VM_NAME "=vk-ns-b," CC_KEY_IMAGE "=" N);
    provider_bench_make(bench, "c",
                        CLONE_POD "," CC_KEY_VM_NAME "=vk-ns-c," CC_KEY_IMAGE "=" N "," CC_KEY_FORCE_PULL "=true");
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, "vk-ns-b"), 6);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, "vk-ns-c"), 6);
    ck_assert_int_eq(create(bench, "other", "d", CLONE_POD "," CC_KEY_VM_NAME "=vk-other-d," CC_KEY_IMAGE "=" N),
                     CC_DENIED);
}

static void pod_of_another_class_fails_only_itself(struct provider_bench *bench) {
    provider_bench_make(bench, "demo-0", RUN_POD);
    fake_kube_put_pod(bench->server, "other", "job", "n1", NULL, CC_KEY_LIFECYCLE_STATE "=hibernated");
    fake_kube_touch(bench->server, "pods", "other", "job",
                    "{'spec':{'nodeSelector':{'" CC_KEY_SNAPSHOT_CPU_CLASS "':'x'}}}");
    ck_assert_int_eq(request(bench, vk_provider_create, "other", "job"), CC_INVALID);
    provider_bench_restart(bench);
    ck_assert_str_eq(bound_id(bench, "demo-0"), fake_host_vm_id(bench->host, N));
}

static void refused_pod_stays_until_its_guest_is_saved(struct provider_bench *bench) {
    static const struct vk_grants listed = {.vm_names = "ns=db1", .addresses = "::/0"};
    const char *id = fake_host_add_vm(bench->host, &(struct fake_vm_spec){.name = "db1", .nics = 1, .memory = 9});

    fake_kube_put_pod(bench->server, "ns", "bare", "n1", NULL, TEXT(NAMED("db1") "," CC_KEY_VM_ID "=%s", id));
    fake_kube_touch(bench->server, "pods", "ns", "bare", STARTED);
    provider_bench_restart(bench);
    ck_assert_int_eq(request(bench, vk_provider_delete, "ns", "bare"), CC_DENIED);
    bench->options.grants = &listed;
    provider_bench_restart(bench);
    provider_bench_sleep(60000);
    ck_assert_int_eq(provider_bench_delete(bench, "bare", NULL), 0);
    ck_assert(!fake_host_has_vm(bench->host, "db1"));
    provider_bench_make(bench, "demo-0", CLONE_POD "," CC_KEY_IMAGE "=db1");
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 9);
}

static void copied_guest_keeps_its_owner(struct provider_bench *bench) {
    const char *repository = "backup-of-a-guest", *tag = TEXT("%060d", 1);
    const char *local = cc_local_snapshot_name(repository, tag, &arena);
    const char *pod = TEXT(CLONE_POD "," CC_KEY_IMAGE "=%s:%s", repository, tag);
    const char *id = fake_host_vm_id(bench->host, start_neighbour(bench));
    const struct vk_runtime *runtime = &bench->provider->options.runtime;
    struct cc_strmap owner = {0};

    cc_snapshot_owner_apply(&(struct cc_snapshot_owner){.cluster = "c", .namespace = "other"}, &owner, &arena);
    ck_assert_int_eq(runtime->ops->snapshot_save(runtime->ctx, repository, id, "vk-cocoon x", NULL), 0);
    ck_assert_int_eq(push_annotated(bench->snapshots, repository, tag, NULL, &owner, NULL), 0);
    provider_bench_drop_local(bench, repository);
    ck_assert_int_eq(create(bench, "ns", "demo-0", pod), CC_DENIED);
    ck_assert_int_eq(create(bench, "other", "c", TEXT("%s," CC_KEY_VM_NAME "=vk-other-c", pod)), 0);
    ck_assert(fake_host_has_snapshot(bench->host, local));
    ck_assert_int_eq(create(bench, "ns", "demo-0", pod), CC_DENIED);
    ck_assert_int_eq(create(bench, "ns", "demo-0", TEXT(CLONE_POD "," CC_KEY_IMAGE "=%s", local)), CC_DENIED);
}

static void image_url_needs_a_grant(struct provider_bench *bench) {
    const char *url = "https://h/i.img", *pod = TEXT(RUN_POD "," CC_KEY_IMAGE "=%s", url);

    ck_assert_int_eq(create(bench, "ns", "demo-0", pod), CC_DENIED);
    ck_assert_str_eq(fake_host_log(bench->host), "");
    provider_bench_publish(bench, N, "hibernate", 5, url, url, false);
    ck_assert_int_eq(create(bench, "ns", "demo-0", pod), 0);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 5);
}

static void local_copy_belongs_to_the_owner_of_its_tag(struct provider_bench *bench) {
    const char *id = fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = N, .nics = 1});
    const char *pod = cc_arena_printf(&arena, CLONE_POD "," CC_KEY_VM_NAME "=vk-ns-c," CC_KEY_IMAGE "=%s", id);
    struct cc_strmap owner = {0};

    for (int is_own = 0; is_own <= 1; is_own++) {
        cc_snapshot_owner_apply(&(struct cc_snapshot_owner){.cluster = "c", .namespace = is_own ? "ns" : "ns-demo"},
                                &owner, &arena);
        ck_assert_int_eq(push_annotated(bench->snapshots, N, "hibernate", NULL, &owner, NULL), 0);
        ck_assert_int_eq(create(bench, "ns", "c", pod), is_own ? 0 : CC_DENIED);
    }
}

static struct cc_registry_ops working;

/* A create that cannot look for the pod's own tag ends before it comes to the source. */
static int fail_for_sources(void *ctx, const char *repository, const char *reference, struct cc_manifest_bytes *ret,
                            struct cc_err *err) {
    return cc_text_ends_with(repository, "-c") ? working.get_manifest(ctx, repository, reference, ret, err)
                                               : cc_err_set(err, CC_UNAVAILABLE, "HTTP status 503");
}

static void break_sources(struct provider_bench *bench) {
    working = bench->registry_ops;
    bench->registry_ops.get_manifest = fail_for_sources;
}

static int try_clone(struct provider_bench *bench, const char *namespace, const char *image) {
    int rc = create(bench, namespace, "c",
                    TEXT(CLONE_POD "," CC_KEY_SNAPSHOT_POLICY "=never," CC_KEY_VM_NAME "=vk-%s-c," CC_KEY_IMAGE "=%s",
                         namespace, image));

    ck_assert_int_eq(request(bench, vk_provider_delete, namespace, "c"), 0);
    fake_kube_drop(bench->server, "pods", namespace, "c");
    return rc;
}

static void push_for(struct provider_bench *bench, const char *namespace, const char *name, const char *tag) {
    struct cc_strmap owner = {0};

    cc_snapshot_owner_apply(&(struct cc_snapshot_owner){.cluster = "c", .namespace = namespace}, &owner, &arena);
    ck_assert_int_eq(push_annotated(bench->snapshots, name, tag, NULL, &owner, NULL), 0);
}

static void copy_of_unknown_owner_is_refused(struct provider_bench *bench) {
    const char *id = fake_host_vm_id(bench->host, start_neighbour(bench));
    const struct vk_runtime *runtime = &bench->provider->options.runtime;

    ck_assert_int_eq(runtime->ops->snapshot_save(runtime->ctx, "backup", id, "vk-cocoon x", NULL), 0);
    push_for(bench, "other", "backup", "latest");
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = "plain", .nics = 1});
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = N, .nics = 1});
    for (int is_known = 0; is_known <= 1; is_known++) {
        break_sources(bench);
        ck_assert_int_eq(try_clone(bench, "ns", "backup"), is_known ? CC_DENIED : CC_UNAVAILABLE);
        ck_assert_int_eq(try_clone(bench, "other", "backup"), is_known ? 0 : CC_UNAVAILABLE);
        ck_assert_int_eq(try_clone(bench, "ns", "plain"), 0);
        ck_assert_int_eq(try_clone(bench, "ns", N), CC_UNAVAILABLE); /* its tag may name newer memory */
        bench->registry_ops = working;
        ck_assert_int_eq(try_clone(bench, "other", "backup"), 0);
    }
    cc_memory_registry_drop_tag(bench->store, "backup", "latest");
    ck_assert_int_eq(try_clone(bench, "other", "backup"), 0);
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(try_clone(bench, "ns", "backup"), CC_DENIED);
        ck_assert_int_eq(try_clone(bench, "ns", "backup," CC_KEY_FORCE_PULL "=true"), CC_DENIED);
        provider_bench_restart(bench);
    }
}

static void equal_hash_proves_nothing(struct provider_bench *bench) {
    ck_assert_str_eq(cc_vm_name_namespace(CONTESTED, &arena), "ns");
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = CONTESTED, .nics = 1});
    ck_assert_int_eq(try_clone(bench, "ns", CONTESTED), CC_DENIED);
    push_for(bench, "ns", CONTESTED, "hibernate");
    push_for(bench, "ns", CONTESTED, "latest");
    break_sources(bench);
    ck_assert_int_eq(try_clone(bench, "ns", CONTESTED), CC_UNAVAILABLE);
    bench->registry_ops = working;
    ck_assert_int_eq(try_clone(bench, "ns", CONTESTED), 0);
}

static void wake_checks_the_owner_of_an_equal_hash(struct provider_bench *bench) {
    provider_bench_make(bench, "p", NAMED(CONTESTED));
    ck_assert_int_eq(provider_bench_change(bench, "p", HIBERNATE, NULL), 0);
    push_for(bench, "ns-a", CONTESTED, "hibernate");
    ck_assert_int_eq(provider_bench_change(bench, "p", CC_KEY_HIBERNATE, NULL), 0);
    ck_assert(!fake_host_has_vm(bench->host, CONTESTED));
    push_for(bench, "ns", CONTESTED, "hibernate");
    provider_bench_sleep(60000);
    ck_assert(fake_host_has_vm(bench->host, CONTESTED));
}

/* --- static toolboxes --- */

static int create_static(struct provider_bench *bench, const char *vm_name, const char *id, const char *ip) {
    return create(bench, "ns", "box", TEXT(CC_KEY_VM_NAME "=%s," CC_KEY_VM_ID "=%s," CC_KEY_IP "=%s", vm_name, id, ip));
}

static void static_toolbox_leads_to_no_vm(struct provider_bench *bench) {
    const char *theirs = start_neighbour(bench);
    const char *const names[] = {theirs, cc_vm_name("ns", "box", &arena)};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(names); i++) {
        ck_assert_int_eq(create_static(bench, names[i], theirs, OUTSIDE), 0);
        ck_assert_str_eq(bound_id(bench, "box"), "");
        ck_assert_int_ne(create(bench, "ns", "demo-0", TEXT(RUN_POD "," CC_KEY_FORK_FROM "=%s", names[i])), 0);
        ck_assert_int_eq(provider_bench_change(bench, "box", CC_KEY_MANAGED "=true", NULL), 0);
        ck_assert_int_eq(provider_bench_delete(bench, "box", NULL), 0);
    }
    expect_untouched(bench, theirs);
    ck_assert_int_eq(create_static(bench, "box", "hand-made", OUTSIDE), 0);
    ck_assert_str_eq(bound_id(bench, "box"), "hand-made");
}

static void expect_reachable(struct provider_bench *bench, bool is_reachable) {
    char *ip cc_cleanup(cc_free_p) = NULL;

    provider_bench_sleep(VK_ADDRESS_CONNECT_AGE_MS);
    ck_assert_int_eq(vk_provider_address(bench->provider, "ns", "box", &ip, NULL), is_reachable ? 0 : CC_DENIED);
    provider_bench_sleep(VK_ADDRESS_PROBE_AGE_MS);
    ck_assert_str_eq(provider_bench_status(bench, "box", "podIP"), is_reachable ? OUTSIDE : "");
    ck_assert_str_eq(provider_bench_condition(bench, "box", "Ready"), is_reachable ? "True" : "False");
    ck_assert_str_eq(provider_bench_condition(bench, "box", CC_CONDITION_UNMANAGED), "True");
}

static void static_address_is_checked_at_each_use(struct provider_bench *bench) {
    const char *theirs = start_neighbour(bench);
    char *ip = NULL;

    fake_host_set_neighbour(bench->host, OUTSIDE);
    ck_assert_int_eq(create_static(bench, "box", "x", "10.0.0.1"), CC_DENIED);
    ck_assert_int_eq(create_static(bench, "box", "x", fake_host_vm_address(bench->host, theirs)), CC_DENIED);
    ck_assert_int_eq(create(bench, "third", "box", CC_KEY_VM_NAME "=b," CC_KEY_VM_ID "=x," CC_KEY_IP "=" OUTSIDE), 0);
    ck_assert_int_eq(create_static(bench, "box", "x", OUTSIDE), 0);
    expect_reachable(bench, true);

    fake_kube_put_pod(bench->server, "other", "far", "n2", NULL, NAMED("far"));
    fake_kube_touch(bench->server, "pods", "other", "far", "{'status':{'podIP':'" OUTSIDE "'}}");
    expect_reachable(bench, false);
    fake_kube_drop(bench->server, "pods", "other", "far");
    expect_reachable(bench, true);

    fake_kube_fail(bench->server, &(struct fake_kube_fault){.method = "LIST", .status = 403, .count = -1});
    provider_bench_sleep(VK_ADDRESS_CONNECT_AGE_MS);
    ck_assert_int_eq(vk_provider_address(bench->provider, "ns", "box", &ip, NULL), CC_UNAVAILABLE);
    fake_kube_heal(bench->server);

    fake_host_set_lease(bench->host, fake_host_vm_mac(bench->host, theirs, 0), OUTSIDE);
    expect_reachable(bench, false);
    fake_kube_drop(bench->server, "pods", "other", "demo-0");
    provider_bench_restart(bench);
    fake_host_log_clear(bench->host);
    expect_reachable(bench, false);
    ck_assert_uint_eq(fake_host_calls(bench->host, "ping"), 0);
}

static void (*const cases[])(struct provider_bench *bench) = {
    no_annotation_names_a_foreign_guest,
    refusal_does_not_tell_what_exists,
    edits_do_not_rebind_a_pod,
    startup_adopts_no_foreign_vm,
    upgrade_keeps_guests_with_any_name,
    name_without_a_hash_has_one_owner,
    directories_and_networks_need_a_grant,
    clone_leaves_the_name_of_its_source_free,
    clones_follow_the_tag_of_a_guest,
    static_toolbox_leads_to_no_vm,
    static_address_is_checked_at_each_use,
    pod_of_another_class_fails_only_itself,
    refused_pod_stays_until_its_guest_is_saved,
    copied_guest_keeps_its_owner,
    image_url_needs_a_grant,
    local_copy_belongs_to_the_owner_of_its_tag,
    copy_of_unknown_owner_is_refused,
    equal_hash_proves_nothing,
    wake_checks_the_owner_of_an_equal_hash,
};

START_TEST(tenants__are_kept_apart) {
    const struct vk_grants grants = {.vm_names = "ns=hand-made",
                                     .directories = "ns=/srv/ns,other=/srv/other",
                                     .networks = "other=red",
                                     .addresses = "::/0"};

    provider_bench_run(&(struct provider_bench_options){.grants = &grants}, cases[_i]);
    cc_arena_done(&arena);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("tenants");

    tcase_set_timeout(tcase, 240);
    tcase_add_loop_test(tcase, tenants__are_kept_apart, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("provider tenants", tcase);
}
