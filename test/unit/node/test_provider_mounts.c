/* Goal: a guest gets its data with the rights of its namespace, the data is durable before it is used, and a host and
 * the registry keep it while it is needed. Method: the provider on a simulated host, with the real preparation of
 * images, registries in memory and a fake merger, on virtual time. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "images/space.h"
#include "meta/keys.h"
#include "meta/mounts.h"
#include "runtime/image_name.h"
#include "runtime/mounts.h"
#include "runtime/qemu_description.h"
#include "snapshots/mounts.h"
#include "support/fiber_test.h"
#include "support/node/fake_disks.h"
#include "support/node/fake_host_internal.h"
#include "support/node/fake_images.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define CAN_MOUNT "qemu-tcg," CC_TRAIT_MOUNTS
#define DATA "r/data:latest"
#define MOUNT(image, path) "{\"image\":\"" image "\",\"mountPath\":\"" path "\"}"
#define ONE_MOUNT "[" MOUNT(DATA, "/data") "]"
#define HEX "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define FORGED "[{\"image\":\"" DATA "\",\"mountPath\":\"/data\",\"prepared\":\"prepared-images:data-" HEX "\"}]"
#define SETTLE_MS 30000

static struct provider_bench *bench;
static struct cc_memory_registry *source;
static struct fake_merger merger;
static struct vk_images_options options;
static struct vk_images *images;
static struct vk_image_preparer port;
static json_t *journal;
static struct cc_arena arena;
static struct cc_err err;
static int row, steps_left;

static json_t *load(void *ctx CC_UNUSED) {
    return json_deep_copy(journal);
}

static int store(void *ctx CC_UNUSED, const json_t *document, struct cc_err *error CC_UNUSED) {
    json_decref(journal);
    journal = json_deep_copy(document);
    return 0;
}

static void restart_images(void) {
    vk_images_free(images);
    images = vk_images_new(bench->loop, &options);
    port = vk_images_port(images);
    vk_snapshots_set_preparer(bench->snapshots, port);
}

static void publish(const char *content) {
    fake_image_push(source, "r/data", "latest", CC_MERGE_PLAIN, content);
}

static const char *resolve_in(const char *namespace, const char *image) {
    const char *name = NULL;

    return port.resolve_data(port.ctx, namespace, image, false, &arena, &name, &err) == 0 ? name : NULL;
}

static struct vk_prepared parsed(const char *name) {
    struct vk_prepared image;

    ck_assert_msg(vk_prepared_parse(name, &image) && image.is_data, "%s", cc_text_or(name, err.msg));
    return image;
}

static bool is_durable(const char *name) {
    const struct vk_prepared image = parsed(name);

    cc_memory_registry_collect(bench->store);
    return cc_memory_registry_blob(bench->store, VK_PREPARED_REPOSITORY, image.digest, NULL) != NULL;
}

static void lose(const char *name) {
    cc_memory_registry_drop_tag(bench->store, VK_PREPARED_REPOSITORY, strchr(name, ':') + 1);
    ck_assert(!is_durable(name));
}

static void remove_from_host(const char *name) {
    ck_assert_int_eq(options.runtime.ops->image_remove(options.runtime.ctx, name, &err), 0);
}

static int create(const char *annotations, const char *mounts) {
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:{s:s}}}", "metadata", "annotations", CC_KEY_MOUNTS, mounts);

    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, annotations);
    ck_assert_int_eq(fake_kube_request(bench->server, "PATCH", "/api/v1/namespaces/ns/pods/demo-0",
                                       "application/merge-patch+json", patch, NULL),
                     200);
    int rc = provider_bench_create(bench, "demo-0", &err);

    provider_bench_sleep(SETTLE_MS);
    return rc;
}

static struct cc_mounts mounted(void) {
    const struct fake_vm *vm = fake_vm_find(bench->host, N);
    const char *text = vm ? vm->record->mounts : provider_bench_annotation(bench, "demo-0", CC_KEY_LIFECYCLE_MESSAGE);
    struct cc_mounts mounts;

    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_MOUNTED), text);
    ck_assert_int_eq(vk_mounts_decode(text, &arena, &mounts, &err), 0);
    return mounts;
}

static const char *boot(void) {
    ck_assert_msg(create(RUN_POD, ONE_MOUNT) == 0, "%s", err.msg);
    return mounted().items[0].prepared;
}

static void hibernate(bool on) {
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", on ? CC_KEY_HIBERNATE "=true" : CC_KEY_HIBERNATE, &err), 0);
    provider_bench_sleep(SETTLE_MS);
}

static void expect_message(const char *part) {
    const char *message = provider_bench_annotation(bench, "demo-0", CC_KEY_LIFECYCLE_MESSAGE);

    ck_assert_msg(strstr(message, part), "%s", message);
}

static void collect_after_a_day(void) {
    ck_assert_int_eq(port.remove_unused(port.ctx, &(bool){false}, &err), 0);
    provider_bench_sleep(VK_IMAGE_UNUSED_MS);
    ck_assert_int_eq(port.remove_unused(port.ctx, &(bool){false}, &err), 0);
}

static size_t count_images(void) {
    size_t count = 0;

    for (const struct fake_image *image = bench->host->images; image; image = image->next)
        count++;
    return count;
}

/* --- preparation -------------------------------------------------------------------------------------------------- */

static void data_is_prepared_once_and_outlasts_a_boot_layer(void) {
    const char *name = resolve_in("ns", DATA);

    ck_assert(is_durable(name) && fake_host_has_image(bench->host, name) && count_images() == 1);
    ck_assert_pstr_eq(resolve_in("other", "docker.io/" DATA), name);
    remove_from_host(name);
    json_object_clear(journal);
    options.merger = fake_merger_port(&merger, "2");
    restart_images();
    ck_assert_pstr_eq(resolve_in("ns", DATA), name);
    ck_assert(cc_text_equal(fake_host_image_digest(bench->host, name), parsed(name).digest));
    ck_assert_int_eq(merger.calls, 1);
}

static void a_root_image_and_a_mount_of_one_source_differ(void) {
    const char *name = resolve_in("ns", DATA), *root = NULL;

    ck_assert_int_eq(vk_snapshots_image_for_run(bench->snapshots, "ns", DATA, false, &arena, &root, &err), 0);
    ck_assert(vk_image_is_plain(root));
    ck_assert_pstr_eq(resolve_in("ns", DATA), name);
    publish("newer");
    ck_assert(!cc_text_equal(parsed(resolve_in("ns", DATA)).digest, parsed(name).digest));
}

static void a_prepared_image_gives_no_right(void) {
    fake_image_push(source, "private/data", "1", CC_MERGE_PLAIN, "secret");
    ck_assert(is_durable(resolve_in("ns", "source.example/private/data:1")));
    ck_assert_ptr_null(resolve_in("other", "source.example/private/data:1"));
    ck_assert_int_eq(err.code, CC_DENIED);
}

static void data_leaves_the_reserve_free(void) {
    options.runtime_disk.reserve_bytes = INT64_MAX / 4;
    restart_images();
    ck_assert_ptr_null(resolve_in("ns", DATA));
    ck_assert_msg(strstr(err.msg, "no space left") && count_images() == 0, "%s", err.msg);
}

static int crash_in_registry(void *ctx CC_UNUSED, enum cc_registry_op op CC_UNUSED, const char *repository CC_UNUSED,
                             const char *reference CC_UNUSED, struct cc_err *error) {
    return steps_left-- > 0 ? 0 : cc_err_set(error, CC_CANCELED, "crashed");
}

static struct fake_fault crash_on_host(void *ctx CC_UNUSED, const char *verb, const char *line CC_UNUSED) {
    return (struct fake_fault){.kind = !cc_text_starts_with(verb, "image") || steps_left-- > 0 ? FAKE_OK : FAKE_FAIL};
}

static void a_crash_after_any_step_leaves_nothing_for_good(void) {
    int steps = 0;

    do {
        publish(cc_arena_printf(&arena, "step %d", steps));
        steps_left = steps++;
        cc_memory_registry_set_hook(bench->store, crash_in_registry, NULL);
        fake_host_on_call(bench->host, crash_on_host, NULL);
        const char *name = resolve_in("ns", DATA);

        cc_memory_registry_heal(bench->store);
        fake_host_on_call(bench->host, NULL, NULL);
        ck_assert(!name || is_durable(name));
        restart_images();
        name = resolve_in("ns", DATA);
        ck_assert(is_durable(name) && fake_host_has_image(bench->host, name));
    } while (steps_left < 0);
    ck_assert_int_gt(steps, 10);
    collect_after_a_day();
    ck_assert_uint_eq(count_images(), 0);
}

/* --- guests ------------------------------------------------------------------------------------------------------- */

static void a_resume_has_the_data_of_the_boot(void) {
    const char *name = boot();

    publish("newer");
    hibernate(true);
    ck_assert_str_eq(provider_bench_tag_annotation(bench, N, "hibernate", VK_ANNOTATION_PREPARED_DATA "0"), name);
    provider_bench_drop_local(bench, N);
    remove_from_host(name);
    hibernate(false);
    ck_assert_str_eq(mounted().items[0].prepared, name);
}

static void one_reference_has_the_same_data_at_two_paths(void) {
    ck_assert_int_eq(create(RUN_POD, "[" MOUNT(DATA, "/b") "," MOUNT(DATA, "/a") "]"), 0);
    ck_assert_str_eq(mounted().items[0].prepared, mounted().items[1].prepared);
}

static void the_pod_cannot_name_the_data_image(void) {
    fake_host_add_image(bench->host, "prepared-images:data-" HEX, NULL);
    ck_assert_int_eq(create(RUN_POD, FORGED), 0);
    ck_assert_str_eq(mounted().items[0].prepared, resolve_in("ns", DATA));
}

static void a_push_stores_lost_data_again(void) {
    const char *name = boot();

    lose(name);
    publish("newer");
    hibernate(true);
    ck_assert(is_durable(name) && !fake_host_has_vm(bench->host, N));
}

static void the_vm_stays_while_no_one_has_its_data(void) {
    const char *name = boot();

    lose(name);
    remove_from_host(name);
    hibernate(true);
    ck_assert(provider_bench_has_event(bench, "no other host could resume the guest"));
    ck_assert(fake_host_has_vm(bench->host, N) && !cc_memory_registry_tag(bench->store, N, "hibernate"));
}

static void delete_source(void) {
    cc_memory_registry_drop_tag(source, "r/data", "latest");
    cc_memory_registry_collect(source);
}

static void a_resume_prepares_missing_data_again(void) {
    publish("the same files");
    const char *name = boot();

    fake_host_set_vm_memory(bench->host, N, 7);
    hibernate(true);
    lose(name);
    remove_from_host(name);
    delete_source();
    hibernate(false);
    ck_assert(!fake_host_has_vm(bench->host, N));
    publish("the same files");
    provider_bench_drive(bench, 10 * (int64_t)SETTLE_MS);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 7);
    ck_assert(cc_text_equal(mounted().items[0].prepared, name) && is_durable(name));
}

/* As on a host that has never had the guest's images. */
static void forget_images(void) {
    json_decref(cc_take(journal));
    restart_images();
}

static void lose_prepared_images(void) {
    struct cc_strlist tags = {0};

    cc_memory_registry_tags(bench->store, VK_PREPARED_REPOSITORY, &arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        cc_memory_registry_drop_tag(bench->store, VK_PREPARED_REPOSITORY, tags.items[i]);
    cc_memory_registry_collect(bench->store);
}

static void a_resume_prepares_a_missing_root_image_again(void) {
    boot();
    const char *root = cc_arena_strdup(&arena, fake_vm_find(bench->host, N)->record->image);

    fake_host_set_vm_memory(bench->host, N, 7);
    hibernate(true);
    lose_prepared_images();
    remove_from_host(root);
    forget_images();
    hibernate(false);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 7);
    ck_assert(fake_host_has_image(bench->host, root));
}

/* The guest's last snapshot comes from a host that has only resumed it. */
static void the_names_of_loaded_images_stay_private_on_later_hosts(void) {
    fake_image_push(bench->store, "namespaces/ns/r/y", "1", CC_MERGE_PLAIN, "private files");
    fake_image_push(bench->store, "namespaces/ns/r/data", "latest", CC_MERGE_PLAIN, "private data");
    const char *data = boot(), *root = cc_arena_strdup(&arena, fake_vm_find(bench->host, N)->record->image);

    fake_host_set_vm_memory(bench->host, N, 7);
    hibernate(true);
    provider_bench_drop_local(bench, N);
    forget_images();
    hibernate(false);
    hibernate(true);
    provider_bench_drop_local(bench, N);
    cc_memory_registry_drop_tag(bench->store, "namespaces/ns/r/y", "1");
    cc_memory_registry_drop_tag(bench->store, "namespaces/ns/r/data", "latest");
    lose_prepared_images();
    remove_from_host(root);
    remove_from_host(data);
    forget_images();
    hibernate(false);
    expect_message("or load the same files as r/y:1 again");
    fake_image_push(bench->store, "namespaces/ns/r/y", "1", CC_MERGE_PLAIN, "private files");
    provider_bench_drive(bench, 10 * (int64_t)SETTLE_MS);
    expect_message("or load the same files as " DATA " again");
    fake_image_push(bench->store, "namespaces/ns/r/data", "latest", CC_MERGE_PLAIN, "private data");
    provider_bench_drive(bench, 20 * (int64_t)SETTLE_MS);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 7);
    ck_assert_int_eq(cc_memory_registry_calls(source, CC_REGISTRY_GET_MANIFEST), 0);
}

static void a_resume_waits_for_missing_data(void) {
    const char *name = boot();
    const struct vk_prepared image = parsed(name);
    const char *content =
        cc_arena_strdup(&arena, cc_memory_registry_blob(bench->store, VK_PREPARED_REPOSITORY, image.digest, NULL));

    fake_host_set_vm_memory(bench->host, N, 7);
    hibernate(true);
    lose(name);
    remove_from_host(name);
    delete_source();
    publish("other files");
    hibernate(false);
    expect_message("the snapshot is kept, and waits for the image of its mount /data: the registry lacks");
    expect_message("or load the same files as " DATA " again");
    ck_assert(!fake_host_has_vm(bench->host, N) && provider_bench_tag_memory(bench, "hibernate") == 7);
    cc_memory_registry_put_blob(bench->store, VK_PREPARED_REPOSITORY, content, strlen(content));
    provider_bench_drive(bench, 10 * (int64_t)SETTLE_MS);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 7);
    ck_assert_str_eq(mounted().items[0].prepared, name);
}

static void an_older_runtime_resumes_no_guest_with_mounts(void) {
    boot();
    hibernate(true);
    bench->host->platform = "qemu-tcg";
    hibernate(false);
    expect_message("cannot attach them");
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm clone"), 0);
}

static void a_host_keeps_the_data_of_vms_and_snapshots(void) {
    const char *name = resolve_in("ns", DATA), *root = VK_PLAIN_IMAGE_PREFIX ":" HEX;
    const char *mounts = cc_arena_printf(&arena, "[{\"prepared\":\"%s\"}]", name);

    provider_bench_stop(bench);
    fake_host_add_vm(bench->host, &(struct fake_vm_spec){.name = "vm", .state = "stopped", .image = root});
    fake_attach_mounts(bench->host, fake_vm_find(bench->host, "vm"), mounts);
    collect_after_a_day();
    ck_assert(fake_host_has_image(bench->host, name));
    fake_host_lose_vm(bench->host, "vm", false);
    struct fake_snapshot *copy = fake_snapshot_create(bench->host, &(struct fake_snapshot_spec){.name = "copy"});

    snprintf(copy->mounts, sizeof copy->mounts, "%s", mounts);
    collect_after_a_day();
    ck_assert(fake_host_has_image(bench->host, name));
    fake_snapshot_drop(bench->host, copy);
    collect_after_a_day();
    ck_assert(!fake_host_has_image(bench->host, name));
    ck_assert_pstr_eq(resolve_in("ns", DATA), name);
    lose(name);
    collect_after_a_day();
    ck_assert(fake_host_has_image(bench->host, name));
}

static const struct refusal {
    const char *pod, *mounts, *platform;
    enum cc_merge_exit root;
    const char *cause;
} refusals[] = {
    {RUN_POD, ONE_MOUNT, "cocoon-cli", CC_MERGE_PLAIN, "cannot attach them"},
    {RUN_POD, ONE_MOUNT, "qemu-tcg", CC_MERGE_PLAIN, "cannot attach them"},
    {RUN_POD, ONE_MOUNT, NULL, CC_MERGE_PLAIN, "cannot attach them"},
    {RUN_POD, ONE_MOUNT, CAN_MOUNT, CC_MERGE_UNCHANGED, "its own kernel"},
    {RUN_POD ",cocoonset.cocoonstack.io/os=macos", ONE_MOUNT, CAN_MOUNT, CC_MERGE_PLAIN, "only Linux guests"},
    {CLONE_POD, ONE_MOUNT, CAN_MOUNT, CC_MERGE_PLAIN, "does not mount " DATA " at /data"},
    {CLONE_POD "," CC_KEY_CLONE_FROM_DIR "=/var/lib/x", ONE_MOUNT, CAN_MOUNT, CC_MERGE_PLAIN, "does not mount"},
    {RUN_POD, "{", CAN_MOUNT, CC_MERGE_PLAIN, "must be a JSON list"},
    {RUN_POD, "[" MOUNT("r/absent", "/data") "]", CAN_MOUNT, CC_MERGE_PLAIN, "r/absent at /data: not found"},
    {RUN_POD, "[" MOUNT("private/data", "/data") "]", CAN_MOUNT, CC_MERGE_PLAIN, "was not given it"},
    {RUN_POD, "[" MOUNT("prepared-images:data-" HEX, "/data") "]", CAN_MOUNT, CC_MERGE_PLAIN, "reserved"},
    {RUN_POD, "[" MOUNT(VK_UNNAMED_DATA_PREFIX ":1", "/data") "]", CAN_MOUNT, CC_MERGE_PLAIN, "reserved"},
    {RUN_POD, "[" MOUNT(N ":hibernate", "/data") "]", CAN_MOUNT, CC_MERGE_PLAIN, "names a guest's snapshot"},
    {RUN_POD, "[" MOUNT("https://h/disk.img", "/data") "]", CAN_MOUNT, CC_MERGE_PLAIN, "https://h/disk.img at /data"},
};

static void no_guest_starts_without_its_data(void) {
    const struct refusal *refusal = &refusals[row];

    bench->host->platform = refusal->platform;
    fake_image_push(source, "r/y", "1", refusal->root, "files");
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = "r/y:1", .nics = 1});
    ck_assert_int_ne(create(refusal->pod, refusal->mounts), 0);
    expect_message(refusal->cause);
    ck_assert_uint_eq(fake_host_vm_count(bench->host), 0);
}

static void (*const tests[])(void) = {
    data_is_prepared_once_and_outlasts_a_boot_layer,
    a_root_image_and_a_mount_of_one_source_differ,
    a_prepared_image_gives_no_right,
    data_leaves_the_reserve_free,
    a_crash_after_any_step_leaves_nothing_for_good,
    a_resume_has_the_data_of_the_boot,
    one_reference_has_the_same_data_at_two_paths,
    the_pod_cannot_name_the_data_image,
    a_push_stores_lost_data_again,
    the_vm_stays_while_no_one_has_its_data,
    a_resume_prepares_missing_data_again,
    a_resume_prepares_a_missing_root_image_again,
    the_names_of_loaded_images_stay_private_on_later_hosts,
    a_resume_waits_for_missing_data,
    an_older_runtime_resumes_no_guest_with_mounts,
    a_host_keeps_the_data_of_vms_and_snapshots,
};
static void (*test)(void);

static void run(struct provider_bench *started) {
    bench = started;
    bench->host->platform = CAN_MOUNT;
    source = cc_memory_registry_new();
    merger = (struct fake_merger){.salt = 'a'};
    options = (struct vk_images_options){
        .runtime = fake_host_runtime(bench->host),
        .disks = fake_disks_port(bench->host, 'a'),
        .sources = {&bench->registry, {"own.example", "cocoon", false}, fake_registries(source), {0}},
        .merger = fake_merger_port(&merger, "1"),
        .spool.directory = bench->spool,
        .runtime_disk.directory = bench->spool,
        .journal = {load, store, NULL}};
    ck_assert_int_eq(cc_image_grants_parse("ns=source.example/private", &arena, &options.sources.grants, &err), 0);
    restart_images();
    fake_image_push(source, "r/y", "1", CC_MERGE_PLAIN, "files");
    publish("weights");
    test();
    provider_bench_stop(bench);
    vk_images_free(cc_take(images));
    cc_memory_registry_free(source);
    json_decref(cc_take(journal));
    cc_arena_done(&arena);
}

START_TEST(mounts__each_test) {
    test = tests[_i];
    provider_bench_run(&(struct provider_bench_options){0}, run);
}
END_TEST

START_TEST(mounts__refusals) {
    row = _i;
    test = no_guest_starts_without_its_data;
    provider_bench_run(&(struct provider_bench_options){.macos = true}, run);
}
END_TEST

START_TEST(description__adds_the_trait_only_if_the_runtime_mounts) {
    const char *text = cc_arena_printf(&arena, "{\"hypervisor\":\"qemu-tcg\",\"platform\":\"qemu-tcg\"%s}",
                                       _i ? ",\"mounts\":true" : ""),
               *platform = NULL;

    ck_assert_int_eq(
        vk_qemu_description_parse(text, strlen(text), &arena, &(struct vk_cli_features){0}, &platform, &err), 0);
    ck_assert_str_eq(platform, _i ? CAN_MOUNT : "qemu-tcg");
    cc_arena_done(&arena);
}
END_TEST

START_TEST(record__names_only_data_images) {
    static const char *const damaged[] = {
        "{}", ONE_MOUNT, "[{\"image\":\"a\",\"mountPath\":\"/a\",\"prepared\":\"prepared-images:disk-" HEX "\"}]"};
    struct cc_mounts mounts;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(damaged); i++)
        ck_assert_int_eq(vk_mounts_decode(damaged[i], &arena, &mounts, &err), CC_PROTOCOL);
    ck_assert_str_eq(vk_mounts_of_config_text("{\"mounts\":" FORGED "}", &arena), FORGED);
    ck_assert_str_eq(vk_mounts_of_config_text(NULL, &arena), "");
    cc_arena_done(&arena);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, mounts__each_test, 0, CC_ARRAY_LENGTH(tests));
    tcase_add_loop_test(tcase, mounts__refusals, 0, CC_ARRAY_LENGTH(refusals));
    tcase_add_loop_test(tcase, description__adds_the_trait_only_if_the_runtime_mounts, 0, 2);
    tcase_add_test(tcase, record__names_only_data_images);
    return cc_test_main("provider mounts", tcase);
}
