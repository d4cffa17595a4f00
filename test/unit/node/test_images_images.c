/* Goal: an image is prepared once, is durable before a guest boots from it, and reaches any host without its source.
 * Method: two simulated hosts, registries in memory and a fake merger, on virtual time. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zlib.h>

#include "base/text.h"
#include "images/space.h"
#include "images/store.h"
#include "obs/log.h"
#include "oci/media_types.h"
#include "oci/split_blob.h"
#include "runtime/image_name.h"
#include "support/fiber_test.h"
#include "support/node/fake_disks.h"
#include "support/node/fake_host.h"
#include "support/node/fake_images.h"
#include "support/runner.h"

#define IMAGE "python:3.12"
#define REPOSITORY "library/python"

struct node {
    struct fake_host *host;
    struct fake_merger merger;
    struct vk_images_options options;
    json_t *journal;
    struct vk_images *images;
    struct vk_snapshots *snapshots;
};

static char spool[64];
static struct cc_memory_registry *own, *source;
static struct cc_registry own_port;
static struct node a, b;
static struct cc_arena arena;
static struct cc_err err;
static const char *layer;
static int descriptors;

static json_t *load(void *ctx) {
    return json_deep_copy(((struct node *)ctx)->journal);
}

static int store(void *ctx, const json_t *document, struct cc_err *error CC_UNUSED) {
    struct node *node = ctx;

    json_decref(node->journal);
    node->journal = json_deep_copy(document);
    return 0;
}

static void restart(struct node *node) {
    const struct vk_snapshots_options options = {
        .runtime = node->options.runtime, .registry = node->options.sources.own, .spool_directory = spool};

    vk_images_free(node->images);
    vk_snapshots_free(node->snapshots);
    node->images = vk_images_new(cc_loop_current(), &node->options);
    ck_assert_int_eq(vk_snapshots_new(cc_loop_current(), &options, &node->snapshots, &err), 0);
    vk_snapshots_set_preparer(node->snapshots, vk_images_port(node->images));
}

static void grant(struct node *node, const char *items) {
    ck_assert_int_eq(cc_image_grants_parse(items, &arena, &node->options.sources.grants, &err), 0);
    restart(node);
}

static void open_node(struct node *node, char salt) {
    *node = (struct node){.host = fake_host_new(1), .merger.salt = salt};
    node->options = (struct vk_images_options){
        .runtime = fake_host_runtime(node->host),
        .sources = {&own_port, {"own.example", "cocoon", false}, fake_registries(source), {0}},
        .merger = fake_merger_port(&node->merger, "1"),
        .spool.directory = spool,
        .runtime_disk.directory = spool,
        .journal = {load, store, node}};
    grant(node, "ns=own.example/cocoon");
}

static void close_node(struct node *node) {
    vk_images_free(node->images);
    vk_snapshots_free(node->snapshots);
    fake_host_free(node->host);
    json_decref(node->journal);
}

static void set_up(void) {
    cc_log_set_level(CC_LOG_ERROR);
    snprintf(spool, sizeof spool, "/tmp/vk-prepare-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(spool));
    descriptors = cc_test_open_fds();
    own = cc_memory_registry_new();
    source = cc_memory_registry_new();
    own_port = cc_memory_registry_port(own);
    layer = fake_image_push(source, REPOSITORY, "3.12", CC_MERGE_PLAIN, "files");
    open_node(&a, 'a');
    open_node(&b, 'b');
}

static void tear_down(void) {
    close_node(&a);
    close_node(&b);
    ck_assert_int_eq(cc_memory_registry_calls(own, CC_REGISTRY_DELETE_MANIFEST), 0);
    cc_memory_registry_free(own);
    cc_memory_registry_free(source);
    cc_arena_done(&arena);
    ck_assert_int_eq(rmdir(spool), 0);
    ck_assert_int_eq(cc_test_open_fds(), descriptors);
}

/* The name to boot from; NULL after an error, which is in err. */
static const char *boot_in(struct node *node, const char *namespace, const char *image, bool force) {
    const char *name = NULL;

    return vk_snapshots_image_for_run(node->snapshots, namespace, image, force, &arena, &name, &err) == 0 ? name : NULL;
}

static const char *boot(struct node *node, const char *image, bool force) {
    return boot_in(node, "ns", image, force);
}

static int resume(struct node *node, const char *image) {
    return vk_snapshots_image_for_clone(node->snapshots, "ns", &(struct vk_snapshot_record){.image = image}, &err);
}

static int confirm_from(struct node *node, const char *name, const char *image) {
    return vk_images_port(node->images).confirm(node->images, "ns", name, image, &err);
}

static int confirm(struct node *node, const char *name) {
    return confirm_from(node, name, IMAGE);
}

static void expect_failure(const char *image, const char *cause) {
    ck_assert_ptr_null(boot(&a, image, false));
    ck_assert_msg(strstr(err.msg, cause), "%s", err.msg);
}

static const struct vk_prepared *parsed(const char *name) {
    struct vk_prepared *image = CC_ARENA_NEW(&arena, struct vk_prepared);

    ck_assert_msg(vk_prepared_parse(name, image), "%s", cc_text_or(name, err.msg));
    return image;
}

static bool is_durable(const char *name) {
    cc_memory_registry_collect(own);
    return cc_memory_registry_blob(own, VK_PREPARED_REPOSITORY, parsed(name)->digest, NULL) != NULL;
}

static void untag(const char *name) {
    cc_memory_registry_drop_tag(own, VK_PREPARED_REPOSITORY, vk_prepared_tag(parsed(name), &arena));
}

static void lose(const char *name) {
    untag(name);
    ck_assert(!is_durable(name));
}

static void take_down(struct cc_memory_registry *registry, enum cc_registry_op op) {
    cc_memory_registry_fail(registry, op, 1, -1, CC_UNAVAILABLE, 503, NULL, false);
}

struct request {
    struct node *node;
    const char *namespace, *image, *result;
};

static void run_request(void *arg) {
    struct request *request = arg;

    cc_ignore(vk_snapshots_image_for_run(request->node->snapshots, request->namespace, request->image, false, &arena,
                                         &request->result, &(struct cc_err){0}),
              "the result stays NULL");
}

static struct cc_fiber *begin(struct request *request) {
    return cc_fiber_start(cc_loop_current(), "request", run_request, request);
}

static void a_second_host_does_not_prepare(void) {
    const char *name = boot(&a, IMAGE, false);
    char digest[CC_DIGEST_BYTES];

    ck_assert(is_durable(name) && vk_image_is_plain(name));
    take_down(source, CC_REGISTRY_GET_BLOB);
    ck_assert_pstr_eq(boot(&b, "docker.io/" IMAGE, false), name);
    cc_digest_of("afiles", 6, digest);
    ck_assert_str_eq(fake_host_image_digest(a.host, name), digest);
    ck_assert_str_eq(fake_host_image_digest(b.host, name), digest);
}

static void racing_hosts_keep_both_results(void) {
    struct request other_host = {&b, "ns", IMAGE, NULL}, other_namespace = {&a, "other", IMAGE, NULL};
    struct cc_fiber *first = begin(&other_host), *second = begin(&other_namespace);
    const char *name = boot(&a, IMAGE, false);

    cc_fiber_join(first);
    cc_fiber_join(second);
    ck_assert_pstr_ne(name, other_host.result);
    ck_assert_pstr_eq(name, other_namespace.result);
    ck_assert_int_eq(a.merger.calls, 1);
    ck_assert(is_durable(name) && is_durable(other_host.result));
    ck_assert(resume(&b, name) == 0 && resume(&a, other_host.result) == 0);
}

static void only_force_follows_the_tag(void) {
    const char *name = boot(&a, IMAGE, false);

    fake_image_push(source, REPOSITORY, "3.12", CC_MERGE_PLAIN, "newer");
    restart(&a);
    cc_memory_registry_forget_calls(source);
    ck_assert_pstr_eq(boot(&a, IMAGE, false), name);
    ck_assert_int_eq(cc_memory_registry_calls(source, CC_REGISTRY_OP_COUNT), 0);
    const char *newer = boot(&a, IMAGE, true);

    ck_assert(!cc_text_equal(name, newer) && is_durable(name) && is_durable(newer));
    take_down(source, CC_REGISTRY_GET_MANIFEST);
    ck_assert_ptr_null(boot(&a, IMAGE, true));
    ck_assert_pstr_eq(boot(&a, IMAGE, false), newer);
}

static int hang(void *ctx CC_UNUSED, enum cc_registry_op op CC_UNUSED, const char *repository CC_UNUSED,
                const char *reference CC_UNUSED, struct cc_err *error) {
    return cc_sleep_ms(2 * VK_IMAGE_WORK_MS, error);
}

static void a_boot_follows_latest_while_its_registry_responds(void) {
    fake_image_push(source, REPOSITORY, "latest", CC_MERGE_PLAIN, "files");
    const char *name = boot(&a, "python", false);

    fake_image_push(source, REPOSITORY, "latest", CC_MERGE_PLAIN, "newer");
    const char *newer = boot(&a, "python", false);

    ck_assert_str_ne(newer, name);
    restart(&a);
    cc_memory_registry_forget_calls(source);
    ck_assert(resume(&a, name) == 0 && cc_memory_registry_calls(source, CC_REGISTRY_OP_COUNT) == 0);
    ck_assert_pstr_eq(boot(&a, "python", false), newer);
    ck_assert_int_eq(cc_memory_registry_calls(source, CC_REGISTRY_GET_MANIFEST), 0);
    fake_image_push(source, REPOSITORY, "latest", CC_MERGE_REJECTED, "noise");
    expect_failure("python", "not a tar");
    cc_memory_registry_set_hook(source, hang, NULL);
    CC_DEADLINE_MS(6000);
    ck_assert_pstr_eq(boot(&a, "python", false), newer);
}

static void a_boot_follows_any_tag_of_the_snapshot_registry(void) {
    const char *of_hub = boot(&a, IMAGE, false);
    char digest[CC_DIGEST_BYTES];

    fake_image_push(own, "python", "3.12", CC_MERGE_PLAIN, "first");
    ck_assert_int_eq(own_port.ops->has_manifest(own_port.ctx, "python", "3.12", &(bool){0}, digest, NULL, &err), 0);
    const char *first = boot(&a, IMAGE, false);

    ck_assert_str_ne(first, of_hub);
    ck_assert_pstr_eq(boot(&a, "own.example/cocoon/" IMAGE, false), first);
    fake_image_push(own, "python", "3.12", CC_MERGE_PLAIN, "second");
    const char *second = boot(&a, "own.example/cocoon/" IMAGE, false);

    ck_assert_str_ne(second, first);
    ck_assert_pstr_eq(boot(&a, IMAGE, false), second);
    ck_assert_pstr_eq(boot(&a, cc_arena_printf(&arena, "own.example/cocoon/" IMAGE "@%s", digest), false), first);
}

static void a_deleted_tag_does_not_lead_to_docker_hub(void) {
    fake_image_push(source, REPOSITORY, "latest", CC_MERGE_PLAIN, "theirs");
    fake_image_push(own, "python", "latest", CC_MERGE_PLAIN, "ours");
    const char *name = boot(&a, "python", false);

    cc_memory_registry_drop_tag(own, "python", "latest");
    ck_assert_str_eq(boot(&a, "python", false), name);
}

static void a_new_boot_layer_applies_once_the_source_is_up(void) {
    const char *name = boot(&a, IMAGE, false);

    a.options.merger = fake_merger_port(&a.merger, "2");
    a.merger.salt = '2';
    restart(&a);
    take_down(source, CC_REGISTRY_GET_MANIFEST);
    ck_assert_pstr_eq(boot(&a, IMAGE, false), name);
    cc_memory_registry_heal(source);
    ck_assert_str_ne(boot(&a, IMAGE, false), name);
}

static void a_node_without_a_boot_layer_only_resumes(void) {
    const char *name = boot(&a, IMAGE, false);

    b.options.merger = (struct vk_merger){0};
    restart(&b);
    cc_memory_registry_forget_calls(source);
    ck_assert(resume(&b, name) == 0 && fake_host_has_image(b.host, name));
    ck_assert_pstr_eq(boot(&b, IMAGE, false), IMAGE);
    ck_assert_int_eq(cc_memory_registry_calls(source, CC_REGISTRY_OP_COUNT), 0);
}

static void a_resume_takes_only_the_recorded_bytes(void) {
    const char *name = boot(&a, IMAGE, false);

    cc_memory_registry_damage_blob(own, VK_PREPARED_REPOSITORY, parsed(name)->digest, 10);
    ck_assert_int_eq(resume(&b, name), CC_PROTOCOL);
    ck_assert_int_eq(resume(&b, IMAGE), 0);
    ck_assert_str_eq(fake_host_log(b.host), "image pull " IMAGE "\n");
}

static void a_lost_image_is_repaired_or_reported(void) {
    const char *name = boot(&a, IMAGE, false);

    untag(name);
    ck_assert(confirm(&a, name) == 0 && is_durable(name) && a.merger.calls == 1);
    lose(name);
    ck_assert(cc_text_equal(boot(&a, IMAGE, false), name) && is_durable(name));
    lose(name);
    fake_image_push(source, REPOSITORY, "3.12", CC_MERGE_PLAIN, "newer");
    restart(&a);
    ck_assert(confirm(&a, name) == 0 && is_durable(name));
    lose(name);
    for (int attempt = 0; attempt < 2; attempt++)
        ck_assert_int_eq(confirm(&b, name), CC_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(err.msg, "restore it from a backup"));
    ck_assert_int_eq(b.merger.calls, 1);
    ck_assert_int_eq(fake_host_calls(a.host, "image import"), 1);
}

static int prepare_again(struct node *node, const char *name, const char *image) {
    cc_ignore(cc_err_set(&err, CC_NOT_FOUND, "lost"), "it is the result of the fetch");
    return vk_images_port(node->images).prepare_again(node->images, "ns", name, image, &err);
}

static const char *mark_on(struct node *node, const char *namespace, const char *name, const char *image) {
    return vk_images_port(node->images).loaded_mark(node->images, namespace, name, image, &arena);
}

/* The second host knows of the name only what the snapshot says. */
static void a_lost_loaded_image_is_not_sought_at_docker_hub(void) {
    fake_image_push(own, "namespaces/ns/data", "1", CC_MERGE_PLAIN, "loaded");
    const char *name = boot(&a, "data:1", false);

    vk_images_port(b.images).note_loaded(b.images, "ns", mark_on(&a, "ns", name, "data:1"));
    restart(&b);
    ck_assert(!mark_on(&b, "other", name, "data:1") && !mark_on(&b, "ns", name, IMAGE));
    cc_memory_registry_drop_tag(own, "namespaces/ns/data", "1");
    lose(name);
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(prepare_again(i ? &b : &a, name, "data:1"), CC_NOT_FOUND);
        ck_assert_msg(strstr(err.msg, "load the same files as data:1 again"), "%s", err.msg);
        ck_assert_int_eq(confirm_from(i ? &b : &a, name, "data:1"), CC_UNAVAILABLE);
        ck_assert_int_eq(cc_memory_registry_calls(source, CC_REGISTRY_GET_MANIFEST), 0);
        ck_assert_msg(strstr(err.msg, "load the same files as data:1 again"), "%s", err.msg);
    }
    fake_image_push(own, "namespaces/ns/data", "1", CC_MERGE_PLAIN, "loaded");
    b.merger.salt = a.merger.salt;
    ck_assert(prepare_again(&b, name, "data:1") == 0 && is_durable(name));
}

static void a_public_short_name_is_repaired_on_any_host(void) {
    const char *name = boot(&a, IMAGE, false);

    ck_assert_ptr_null(mark_on(&a, "ns", name, IMAGE));
    vk_images_port(b.images).note_loaded(b.images, "ns", "\xff no mark");
    lose(name);
    b.merger.salt = a.merger.salt;
    ck_assert_msg(prepare_again(&b, name, IMAGE) == 0 && is_durable(name), "%s", err.msg);
}

static void an_unchanged_image_is_inspected_once(void) {
    fake_image_push(source, REPOSITORY, "3.12", CC_MERGE_UNCHANGED, "kernel");
    ck_assert_pstr_eq(boot(&a, IMAGE, false), IMAGE);
    take_down(source, CC_REGISTRY_GET_BLOB);
    ck_assert_pstr_eq(boot(&a, IMAGE, true), IMAGE);
    ck_assert_pstr_eq(boot(&b, IMAGE, false), IMAGE);
    take_down(source, CC_REGISTRY_GET_MANIFEST);
    ck_assert_pstr_eq(boot(&a, IMAGE, false), IMAGE);
    ck_assert_str_eq(fake_host_log(a.host), "image pull " IMAGE "\nimage pull force " IMAGE "\n");
}

static void a_merged_image_is_a_cloud_image_in_gzip(void) {
    enum { BYTES = 3 << 20 };
    char *content = cc_arena_alloc(&arena, BYTES), *tar = cc_arena_alloc(&arena, BYTES + 1);
    size_t count = 0;

    for (size_t i = 0; i < BYTES - 1; i++)
        content[i] = (char)(1 + cc_random_below(255));
    fake_image_push(source, REPOSITORY, "3.12", CC_MERGE_MERGED, content);
    const char *name = boot(&a, IMAGE, false), *digest = parsed(name)->digest;
    const char *blob = cc_memory_registry_blob(own, VK_PREPARED_REPOSITORY, digest, &count);
    z_stream stream = {.next_in = (Bytef *)blob, .avail_in = (uInt)count, .next_out = (Bytef *)tar, .avail_out = BYTES};

    ck_assert(inflateInit2(&stream, MAX_WBITS + 16) == Z_OK && inflate(&stream, Z_FINISH) == Z_STREAM_END);
    inflateEnd(&stream);
    ck_assert(strcmp(tar + 1, content) == 0 && !vk_image_is_plain(name));
    ck_assert_int_eq(vk_snapshots_ensure_base_image(b.snapshots, &(struct vk_snapshot_record){.image = name}, &err), 0);
    ck_assert_str_eq(fake_host_image_digest(b.host, name), digest);
}

static void a_merged_image_in_zstd_is_imported_as_a_tar(void) {
    const char *plain = boot(&a, IMAGE, false);
    struct vk_prepared merged = *parsed(plain);

    merged.is_plain = false;
    ck_assert_int_eq(resume(&b, vk_prepared_name(&merged, &arena)), 0);
    ck_assert_str_eq(fake_host_image_digest(b.host, vk_prepared_name(&merged, &arena)),
                     fake_host_image_digest(a.host, plain));
}

static struct cc_registry_ops limited_ops;
static int64_t layer_bytes_max;

CC_YIELDS static int put_limited(void *ctx, const char *repository, const char *digest, int64_t size,
                                 const struct cc_reader *body, int (*rewind)(void *ctx), bool force,
                                 struct cc_err *error) {
    if (size <= layer_bytes_max)
        return cc_memory_registry_port(own).ops->put_blob(ctx, repository, digest, size, body, rewind, force, error);
    cc_err_set(error, CC_INVALID, "too large");
    error->status = CC_REGISTRY_TOO_LARGE;
    return CC_INVALID;
}

/* The source then has 5 MiB that do not compress well. */
static void limit_layers(int64_t bytes) {
    enum { BYTES = 5 << 20 };
    char *content = cc_arena_alloc(&arena, BYTES);

    for (size_t i = 0; i < BYTES - 1; i++)
        content[i] = (char)(1 + cc_random_below(255));
    fake_image_push(source, REPOSITORY, "3.12", CC_MERGE_PLAIN, content);
    limited_ops = *own_port.ops;
    limited_ops.put_blob = put_limited;
    own_port.ops = &limited_ops;
    layer_bytes_max = bytes;
}

static const char *manifest_of(const char *name) {
    const char *digest = cc_memory_registry_tag(own, VK_PREPARED_REPOSITORY, vk_prepared_tag(parsed(name), &arena));

    return cc_arena_strdup(&arena, cc_memory_registry_manifest(own, VK_PREPARED_REPOSITORY, digest, NULL));
}

static struct cc_blob_parts parts_of(const char *name) {
    struct cc_blob_parts parts = {0};

    ck_assert_int_eq(cc_split_blob_parse(manifest_of(name), strlen(manifest_of(name)), &arena, &parts, &err), 0);
    return parts;
}

static bool is_reported_split(const char *name) {
    return vk_images_port(a.images).is_split(
        a.images, cc_arena_printf(&arena, VK_PREPARED_REPOSITORY ":%s", vk_prepared_tag(parsed(name), &arena)));
}

static void a_refused_image_is_stored_in_parts(void) {
    limit_layers(4 << 20);
    const char *name = boot(&a, IMAGE, false);

    ck_assert(!is_durable(name) && parts_of(name).count == 2 && parts_of(name).items[0].bytes == 4 << 20);
    ck_assert(confirm(&a, name) == 0 && is_reported_split(name));
    ck_assert_int_eq(resume(&b, name), 0);
    ck_assert_str_eq(fake_host_image_digest(b.host, name), fake_host_image_digest(a.host, name));

    cc_memory_registry_drop_blob(own, VK_PREPARED_REPOSITORY, parts_of(name).items[1].digest);
    ck_assert_int_eq(vk_image_store_confirm(&own_port, parsed(name), NULL, &err), CC_NOT_FOUND);
    layer_bytes_max = INT64_MAX;
    ck_assert(confirm(&a, name) == 0 && is_durable(name) && !is_reported_split(name));
}

/* Its blob arrives between this host's refusal and its tag. */
CC_YIELDS static int put_manifest_after_a_rival(void *ctx, const char *repository, const char *reference,
                                                const char *type, const void *bytes, size_t count,
                                                struct cc_err *error) {
    struct cc_blob_parts parts = {0};

    if (cc_split_blob_parse(bytes, count, &arena, &parts, &(struct cc_err){0}) == 0) {
        struct cc_buf whole cc_cleanup(cc_buf_done) = {0};

        cc_buf_init(&whole, INT32_MAX);
        for (size_t i = 0; i < parts.count; i++)
            ck_assert_int_eq(cc_buf_append(&whole,
                                           cc_memory_registry_blob(own, repository, parts.items[i].digest, NULL),
                                           (size_t)parts.items[i].bytes),
                             0);
        cc_memory_registry_put_blob(own, repository, whole.data, whole.len);
    }
    return cc_memory_registry_port(own).ops->put_manifest(ctx, repository, reference, type, bytes, count, error);
}

static void the_tag_names_a_blob_that_another_host_has_stored(void) {
    limit_layers(4 << 20);
    limited_ops.put_manifest = put_manifest_after_a_rival;
    const char *name = boot(&a, IMAGE, false);

    ck_assert(cc_text_contains(manifest_of(name), parsed(name)->digest) &&
              !cc_text_contains(manifest_of(name), CC_TYPE_PART));
}

static void parts_in_another_order_are_not_imported(void) {
    limit_layers(2 << 20);
    const char *name = boot(&a, IMAGE, false);
    const struct cc_blob_parts parts = parts_of(name);
    char *manifest = cc_arena_strdup(&arena, manifest_of(name));
    char *first = strstr(manifest, parts.items[0].digest), *second = strstr(manifest, parts.items[1].digest);

    memcpy(first, parts.items[1].digest, CC_DIGEST_BYTES - 1);
    memcpy(second, parts.items[0].digest, CC_DIGEST_BYTES - 1);
    cc_memory_registry_put_tag(own, VK_PREPARED_REPOSITORY, vk_prepared_tag(parsed(name), &arena), manifest);
    ck_assert(resume(&b, name) == CC_PROTOCOL && !fake_host_has_image(b.host, name));
}

static void no_guest_boots_before_all_parts_are_stored(void) {
    limit_layers(1 << 19);
    expect_failure(IMAGE, "too large");
    layer_bytes_max = 2 << 20;
    cc_memory_registry_fail(own, CC_REGISTRY_PUT_BLOB, 3, 1, CC_UNAVAILABLE, 503, NULL, false);
    ck_assert(!boot(&a, IMAGE, false) && cc_memory_registry_tag_count(own) == 0);
    ck_assert_int_eq(resume(&b, boot(&a, IMAGE, false)), 0);
}

CC_NO_YIELD static int read_zeros(void *ctx CC_UNUSED, int64_t offset CC_UNUSED, void *bytes, size_t count,
                                  struct cc_err *error CC_UNUSED) {
    memset(bytes, 0, count);
    return 0;
}

static void parts_replace_no_blob_and_hide_no_damage(void) {
    enum { BYTES = 3 << 20 };
    const char *digest = cc_memory_registry_put_blob(own, "r", cc_arena_alloc(&arena, BYTES), BYTES);
    struct cc_blob_source zeros = {digest, BYTES, read_zeros, NULL};
    struct cc_blob_parts parts;

    limit_layers(2 << 20);
    ck_assert(cc_split_blob_put(&own_port, "r", &zeros, &arena, &parts, &err) == 0 && parts.count == 0);
    ck_assert(cc_split_blob_put(&own_port, "other", &zeros, &arena, &parts, &err) == 0 && parts.count == 3);
    zeros.digest = CC_EMPTY_JSON_DIGEST;
    ck_assert_int_eq(cc_split_blob_put(&own_port, "other", &zeros, &arena, &parts, &err), CC_IO);
}

static void the_snapshot_registry_comes_first(void) {
    fake_image_push(own, "python", "3.12", CC_MERGE_PLAIN, "ours");
    fake_image_push(own, "os", "1", CC_MERGE_UNCHANGED, "kernel");
    cc_memory_registry_put_snapshot(own, "template", "1", "id", NULL, NULL);
    const char *name = boot(&a, IMAGE, false);

    ck_assert(is_durable(name));
    ck_assert_pstr_eq(boot(&a, "own.example/cocoon/" IMAGE, false), name);
    ck_assert_pstr_eq(boot(&a, "os:1", false), "own.example/cocoon/os:1");
    expect_failure("template:1", "use mode=clone");
    take_down(own, CC_REGISTRY_GET_MANIFEST);
    ck_assert_ptr_null(boot(&a, IMAGE, true));
    ck_assert_int_eq(cc_memory_registry_calls(source, CC_REGISTRY_OP_COUNT), 0);
    boot(&a, "own.example/cocoon/vk-other-0-aaaaaa:hibernate", false);
    ck_assert_ptr_null(strstr(cc_memory_registry_trace(own), " vk-other"));
}

static void without_a_registry_it_is_imported(void) {
    a.options.sources.own = NULL;
    restart(&a);
    const char *name = boot(&a, IMAGE, false);

    restart(&a);
    ck_assert_pstr_eq(boot(&a, IMAGE, true), name);
    ck_assert(vk_image_is_plain(name) && resume(&a, name) == 0 && a.merger.calls == 1);
}

static void failures_name_their_cause(void) {
    ck_assert_pstr_eq(boot(&b, "private:1", false), "private:1");
    fake_host_fail_always(a.host, "image pull", (struct fake_fault){.kind = FAKE_FAIL, .message = "a response"});
    expect_failure("private:1", "not found in registry index.docker.io");
    ck_assert_ptr_null(strstr(err.msg, "a response"));
    fake_image_push(source, REPOSITORY, "bad", CC_MERGE_REJECTED, "noise");
    for (int attempt = 0; attempt < 2; attempt++)
        expect_failure("python:bad", "not a tar");
    cc_memory_registry_damage_blob(source, REPOSITORY, layer, 0);
    expect_failure(IMAGE, "download layer 1");
    a.options.spool.reserve_bytes = INT64_MAX / 2;
    restart(&a);
    expect_failure(IMAGE, "no space left");
    ck_assert_int_eq(a.merger.calls, 1);
    ck_assert_str_eq(fake_host_log(a.host), "image pull private:1\n");
}

static int stall(void *count, enum cc_registry_op op, const char *repository, const char *reference,
                 struct cc_err *error) {
    if (op != CC_REGISTRY_GET_BLOB || cc_text_equal(repository, REPOSITORY) || !cc_text_equal(reference, layer))
        return 0;
    ++*(int *)count;
    return cc_sleep_ms(2 * VK_IMAGE_WORK_MS, error);
}

/* Its registries serve the same manifest as the other namespace's image, and never the layer. */
static void one_namespace_cannot_stall_another(void) {
    struct request requests[2 * VK_PREPARATIONS_AT_ONCE];
    struct cc_fiber *fibers[CC_ARRAY_LENGTH(requests)];
    static int stalled;

    cc_memory_registry_set_hook(source, stall, &stalled);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(requests); i++) {
        requests[i] = (struct request){&a, "greedy", cc_arena_printf(&arena, "slow/%zu", i), NULL};
        fake_image_push(source, requests[i].image, "latest", CC_MERGE_PLAIN, "files");
        fibers[i] = begin(&requests[i]);
    }
    CC_DEADLINE_MS(60000);
    ck_assert_int_eq(cc_sleep_ms(1000, NULL), 0);
    ck_assert(is_durable(boot(&a, IMAGE, false)));
    ck_assert_int_eq(stalled, VK_PREPARATIONS_PER_NAMESPACE);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(fibers); i++) {
        cc_fiber_cancel(fibers[i]);
        cc_fiber_join(fibers[i]);
    }
}

static void a_preparation_ends_unless_a_pod_waits(void) {
    struct request request = {&a, "ns", "slow/app", NULL};
    static int stalled;

    fake_image_push(source, request.image, "latest", CC_MERGE_PLAIN, "files");
    cc_memory_registry_set_hook(source, stall, &stalled);
    for (int pod = 0; pod < 2; pod++) {
        struct cc_fiber *fiber = begin(&request);

        ck_assert_int_eq(cc_sleep_ms(INT64_C(2) * VK_IMAGE_UNWANTED_MS, NULL), 0);
        cc_fiber_cancel(fiber);
        cc_fiber_join(fiber);
        ck_assert_int_eq(cc_sleep_ms(VK_IMAGE_UNWANTED_MS / 2, NULL), 0);
        ck_assert(stalled == 1 && cc_test_open_fds() > descriptors);
    }
    ck_assert_int_eq(cc_sleep_ms(VK_IMAGE_UNWANTED_MS, NULL), 0);
    ck_assert_int_eq(cc_test_open_fds(), descriptors);
}

static int take_a_second(void *ctx CC_UNUSED, enum cc_registry_op op CC_UNUSED, const char *repository CC_UNUSED,
                         const char *reference CC_UNUSED, struct cc_err *error) {
    return cc_sleep_ms(1000, error);
}

/* What the node reports of the image until it boots, each text once. */
static struct cc_strlist progress_of(struct node *node) {
    struct request request = {node, "ns", IMAGE, NULL};
    struct cc_fiber *fiber = begin(&request);
    struct cc_strlist texts = {0};

    for (int i = 0; i < 1000 && !request.result; i++) {
        const char *text = vk_images_port(node->images).progress(node->images, IMAGE, &arena);

        if (text)
            cc_strlist_add_unique(&texts, &arena, text);
        ck_assert_ptr_null(vk_images_port(node->images).progress(node->images, "other", &arena));
        ck_assert_int_eq(cc_sleep_ms(300, NULL), 0);
    }
    cc_fiber_join(fiber);
    ck_assert_ptr_null(vk_images_port(node->images).progress(node->images, IMAGE, &arena));
    return texts;
}

static void a_preparation_and_a_fetch_report_their_progress(void) {
    cc_memory_registry_set_hook(source, take_a_second, NULL);
    cc_memory_registry_set_hook(own, take_a_second, NULL);
    struct cc_strlist first = progress_of(&a), second = progress_of(&b);

    ck_assert(cc_strlist_has(&first, "downloading, 0 of 1 MiB"));
    ck_assert(cc_strlist_has(&first, "uploading to the registry"));
    ck_assert(cc_strlist_has(&second, "downloading, 0 MiB so far"));
    cc_memory_registry_set_hook(own, NULL, NULL);
}

static int steps_left;

static int crash_in_registry(void *ctx CC_UNUSED, enum cc_registry_op op CC_UNUSED, const char *repository CC_UNUSED,
                             const char *reference CC_UNUSED, struct cc_err *error) {
    return steps_left-- > 0 ? 0 : cc_err_set(error, CC_CANCELED, "crashed");
}

static struct fake_fault crash_on_host(void *ctx CC_UNUSED, const char *verb CC_UNUSED, const char *line CC_UNUSED) {
    return (struct fake_fault){.kind = steps_left-- > 0 ? FAKE_OK : FAKE_FAIL};
}

static void a_crash_after_any_step_is_recovered(void) {
    int steps = 0;

    do {
        tear_down();
        set_up();
        steps_left = steps++;
        cc_memory_registry_set_hook(own, crash_in_registry, NULL);
        cc_memory_registry_set_hook(source, crash_in_registry, NULL);
        fake_host_on_call(a.host, crash_on_host, NULL);
        const char *name = boot(&a, IMAGE, false);

        ck_assert(!name || is_durable(name));
        cc_memory_registry_heal(own);
        cc_memory_registry_heal(source);
        cc_memory_registry_collect(own);
        fake_host_on_call(a.host, NULL, NULL);
        json_object_clear(a.journal);
        restart(&a);
        name = boot(&a, IMAGE, false);
        ck_assert(is_durable(name) && fake_host_has_image(a.host, name));
        ck_assert_pstr_eq(boot(&b, IMAGE, false), name);
    } while (steps_left < 0);
    ck_assert_int_gt(steps, 12);
}

/* Two passes, so far apart. True if files are left to collect. */
static bool collect_after(int64_t ms) {
    bool has_garbage = false;

    cc_ignore(vk_images_port(a.images).remove_unused(a.images, &has_garbage, &err), "the images show the result");
    ck_assert_int_eq(cc_sleep_ms(ms, NULL), 0);
    cc_ignore(vk_images_port(a.images).remove_unused(a.images, &has_garbage, &err), "the images show the result");
    return has_garbage;
}

static void only_unused_images_of_our_own_are_removed(void) {
    static const char *const kept[] = {"https://i/of-admin", "https://i/of-vm", "https://i/of-snapshot",
                                       "https://i/pushed"};
    const char *prepared = boot(&a, IMAGE, false), *unused = boot(&a, "https://i/unused", false);

    fake_host_add_image(a.host, kept[0], NULL);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(kept); i++)
        ck_assert_str_eq(boot(&a, kept[i], false), kept[i]);
    fake_host_add_vm(a.host, &(struct fake_vm_spec){.name = "vm", .state = "stopped", .image = kept[1]});
    fake_host_add_snapshot(a.host, &(struct fake_snapshot_spec){.name = "copy", .image = kept[2]});
    vk_images_port(a.images).keep(a.images, kept[3]);
    restart(&a);
    ck_assert(!collect_after(VK_IMAGE_UNUSED_WHEN_SHORT_MS - 1));
    fake_host_fail_nth(a.host, "snapshot inspect", 1, (struct fake_fault){.kind = FAKE_FAIL});
    ck_assert(!collect_after(VK_IMAGE_UNUSED_MS));
    ck_assert(collect_after(1));
    ck_assert(!fake_host_has_image(a.host, prepared) && !fake_host_has_image(a.host, unused));
    for (size_t i = 0; i < CC_ARRAY_LENGTH(kept); i++)
        ck_assert_msg(fake_host_has_image(a.host, kept[i]), "%s", kept[i]);
    ck_assert_int_eq(resume(&a, prepared), 0);
    lose(prepared);
    ck_assert(!collect_after(VK_IMAGE_UNUSED_MS));
    ck_assert(fake_host_has_image(a.host, prepared));
}

static void an_image_stays_while_its_disk_is_lost(void) {
    const struct vk_disk content = {.path = "bytes", .bytes = 5};
    struct vk_prepared stored = {.is_disk = true};

    a.options.disks = fake_disks_port(a.host, 'a');
    restart(&a);
    cc_digest_of("bytes", 5, stored.digest);
    const char *image = boot(&a, IMAGE, false), *disk = vk_prepared_name(&stored, &arena);

    json_object_del(a.journal, "disks"); /* as 0.4.0 wrote it */
    restart(&a);
    ck_assert(!collect_after(VK_IMAGE_UNUSED_MS));
    for (int push = 0; push < 2; push++) {
        ck_assert_int_eq(vk_images_port(a.images).store_disk(a.images, disk, image, &content, &err), 0);
        take_down(own, CC_REGISTRY_PUT_BLOB);
    }
    ck_assert(is_durable(disk));
    lose(disk);
    ck_assert_int_eq(vk_images_port(a.images).store_disk(a.images, disk, image, &content, &err), CC_UNAVAILABLE);
    restart(&a);
    ck_assert(!collect_after(VK_IMAGE_UNUSED_MS) && fake_host_has_image(a.host, image));
    cc_memory_registry_heal(own);
    ck_assert_int_eq(vk_images_port(a.images).store_disk(a.images, disk, image, &content, &err), 0);
    ck_assert(collect_after(VK_IMAGE_UNUSED_MS) && !fake_host_has_image(a.host, image));
}

static void a_short_disk_gets_no_new_image_and_is_freed_soon(void) {
    const char *present = boot(&a, "https://i/present", false);

    a.options.runtime_disk.reserve_bytes = INT64_MAX / 4;
    restart(&a);
    expect_failure("https://i/new", "no space left");
    ck_assert_ptr_null(boot(&a, present, true));
    ck_assert_str_eq(boot(&a, present, false), present);
    ck_assert_int_eq(fake_host_calls(a.host, "image pull"), 1);
    ck_assert(collect_after(VK_IMAGE_UNUSED_WHEN_SHORT_MS));
    ck_assert(!fake_host_has_image(a.host, present));
}

#define PRIVATE "r.example/private/app"

static void expect_refusal(struct node *node, const char *image, const char *item) {
    for (int force = 0; force < 2; force++) {
        ck_assert_msg(!boot_in(node, "other", image, force), "%s", image);
        ck_assert_msg(err.code == CC_DENIED && strstr(err.msg, item) && strstr(err.msg, CC_IMAGE_GRANTS_VALUE), "%s",
                      err.msg);
    }
}

static const char *digest_at(struct cc_memory_registry *registry, const char *repository) {
    const struct cc_registry port = cc_memory_registry_port(registry);
    char digest[CC_DIGEST_BYTES];

    ck_assert_int_eq(port.ops->has_manifest(port.ctx, repository, "1", &(bool){0}, digest, NULL, &err), 0);
    return cc_arena_strdup(&arena, digest);
}

static void a_prepared_private_image_stays_with_its_namespace(void) {
    fake_image_push(source, "private/app", "1", CC_MERGE_PLAIN, "secret");
    const char *names[] = {PRIVATE ":1", "R.example:443/private/app:1",
                           cc_arena_printf(&arena, PRIVATE "@%s", digest_at(source, "private/app"))};

    grant(&a, "ns=r.example/private");
    for (size_t i = 0; i < CC_ARRAY_LENGTH(names); i++) {
        ck_assert(is_durable(boot(&a, names[i], false)));
        expect_refusal(&a, names[i], "/private/app to ");
        expect_refusal(&b, names[i], "add other=r.example");
    }
}

static void a_copy_of_a_manifest_gives_no_layers(void) {
    const char *secret = fake_image_push(source, "private/app", "1", CC_MERGE_PLAIN, "secret");

    fake_image_push(source, "copy", "1", CC_MERGE_PLAIN, "secret");
    cc_memory_registry_damage_blob(source, "copy", secret, 0);
    grant(&a, "ns=r.example/private,other=r.example/copy");
    ck_assert(is_durable(boot(&a, PRIVATE ":1", false)));
    ck_assert_ptr_null(boot_in(&a, "other", "r.example/copy:1", false));
    ck_assert_ptr_null(boot_in(&b, "other", "r.example/copy:1", false));
    ck_assert_msg(strstr(err.msg, "download layer 1"), "%s", err.msg);
}

static void a_guest_keeps_an_image_that_was_taken_back(void) {
    fake_image_push(source, "private/app", "1", CC_MERGE_PLAIN, "secret");
    grant(&a, "other=" PRIVATE);
    const char *name = boot_in(&a, "other", PRIVATE ":1", false);

    grant(&a, "");
    expect_refusal(&a, PRIVATE ":1", "other=" PRIVATE);
    ck_assert_int_eq(resume(&b, name), 0);
    lose(name);
    ck_assert_int_eq(vk_images_port(b.images).confirm(b.images, "other", name, PRIVATE ":1", &err), CC_UNAVAILABLE);
    ck_assert_int_eq(b.merger.calls, 0);
    ck_assert(confirm(&a, name) == 0 && is_durable(name));
}

static void the_runtime_has_no_login_for_other_namespaces(void) {
    fake_image_push(source, "private/app", "1", CC_MERGE_UNCHANGED, "kernel");
    grant(&a, "ns=" PRIVATE);
    ck_assert_pstr_eq(boot(&a, PRIVATE ":1", false), PRIVATE ":1");
    expect_refusal(&a, PRIVATE ":1", "other=" PRIVATE);
    a.options.merger = (struct vk_merger){0};
    restart(&a);
    ck_assert_ptr_null(boot_in(&a, "other", PRIVATE ":1", false));
    ck_assert_pstr_eq(boot_in(&a, "other", "r.example/app", false), "r.example/app");
    /* With a full disk, the host's copy would serve without a pull. */
    a.options.runtime_disk.reserve_bytes = INT64_MAX / 4;
    restart(&a);
    ck_assert_ptr_null(boot_in(&a, "other", PRIVATE ":1", false));
    ck_assert_pstr_eq(boot_in(&a, "other", "r.example/app", false), "r.example/app");
    ck_assert_pstr_eq(boot(&a, PRIVATE ":1", false), PRIVATE ":1");
    ck_assert_int_eq(resume(&b, PRIVATE ":1"), 0);
}

static void a_short_name_means_the_own_then_the_shared_image(void) {
    const char *of_hub = boot(&a, IMAGE, false);

    fake_image_push(own, "namespaces/ns/python", "3.12", CC_MERGE_PLAIN, "mine");
    const char *mine = boot(&a, IMAGE, false);

    ck_assert_str_ne(mine, of_hub);
    ck_assert_pstr_eq(boot_in(&a, "other", IMAGE, false), of_hub);
    fake_image_push(own, "shared/python", "3.12", CC_MERGE_PLAIN, "ours");
    const char *shared = boot_in(&a, "other", IMAGE, false);

    ck_assert(is_durable(shared) && !cc_text_equal(shared, mine) && !cc_text_equal(shared, of_hub));
    ck_assert_pstr_eq(boot(&a, IMAGE, false), mine);
}

static void the_snapshot_registry_gives_only_what_was_given(void) {
    fake_image_push(own, "namespaces/ns/app", "1", CC_MERGE_PLAIN, "mine");
    fake_image_push(own, "python", "3.12", CC_MERGE_PLAIN, "listed");
    ck_assert(is_durable(boot(&a, "app:1", false)) && is_durable(boot(&a, IMAGE, false)));
    const char *digest = digest_at(own, "namespaces/ns/app");

    for (int has_merger = 1; has_merger >= 0; has_merger--) {
        a.options.merger = has_merger ? a.options.merger : (struct vk_merger){0};
        restart(&a);
        expect_refusal(&a, IMAGE, "other=own.example/cocoon/python ");
        expect_refusal(&a, "OWN.example:443/cocoon/" IMAGE, "/cocoon/python ");
        cc_memory_registry_forget_calls(own);
        expect_refusal(&a, "namespaces/ns/app:1", "other=own.example/cocoon/namespaces/ns/app ");
        expect_refusal(&a, "namespaces/ns/absent", "namespaces/ns/absent ");
        expect_refusal(&a, cc_arena_printf(&arena, "own.example/cocoon/namespaces/ns/app@%s", digest), "ns/app ");
        ck_assert_int_eq(cc_memory_registry_calls(own, CC_REGISTRY_OP_COUNT), 0);
    }
    ck_assert_int_eq(cc_memory_registry_calls(source, CC_REGISTRY_OP_COUNT), 0);
}

/* The fake runtime's registries at port 80 have no TLS. */
static void the_runtime_sends_a_login_in_plain_http_only_where_listed(void) {
    const char *const names[] = {"10.0.0.1:80/private/app", "r.local:80/private/app"};

    take_down(source, CC_REGISTRY_GET_MANIFEST);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(names); i++) {
        grant(&a, names[i]);
        ck_assert(!boot(&a, names[i], false) && resume(&a, names[i]) != 0 && !fake_host_has_image(a.host, names[i]));
        grant(&a, cc_arena_printf(&arena, "http://%s", names[i]));
        ck_assert_pstr_eq(boot(&a, names[i], false), names[i]);
    }
    grant(&a, "10.0.0.2");
    ck_assert_pstr_eq(boot(&a, "10.0.0.2/private/app", false), "10.0.0.2/private/app");
    ck_assert_ptr_null(boot(&a, "10.0.0.3:80/app", false));
    ck_assert_int_eq(resume(&a, "10.0.0.3:80/app"), 0);
}

static void a_local_name_or_digest_gives_no_copy(void) {
    const char *const names[] = {CC_EMPTY_JSON_DIGEST, "44136fa355b3", "theirs:1"};

    a.options.runtime_disk.reserve_bytes = INT64_MAX / 4;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(names); i++)
        fake_host_add_image(a.host, names[i], NULL);
    for (int has_merger = 1; has_merger >= 0; has_merger--) {
        a.options.merger = has_merger ? a.options.merger : (struct vk_merger){0};
        grant(&a, "other=docker.io");
        for (size_t i = 0; i < CC_ARRAY_LENGTH(names); i++) {
            ck_assert_msg(!boot(&a, names[i], false) && !boot_in(&a, "other", names[i], false), "%s", names[i]);
            ck_assert_int_eq(resume(&a, names[i]), 0);
        }
    }
}

static void places_at_docker_hub_have_no_folders(void) {
    const struct cc_registry_base hub = {"docker.io", "acme", false};

    a.options.sources.own_base = hub;
    grant(&a, "docker.io/acme");
    ck_assert_str_eq(cc_image_place(&hub, "ns", "team/app", &arena), "namespaces_ns_team_app");
    fake_image_push(own, "namespaces_ns_team_app", "1", CC_MERGE_PLAIN, "mine");
    fake_image_push(own, cc_image_place(&hub, NULL, "common", &arena), "1", CC_MERGE_PLAIN, "ours");
    ck_assert(is_durable(boot(&a, "team/app:1", false)));
    expect_refusal(&a, "namespaces_ns_team_app:1", "other=docker.io/acme/namespaces_ns_team_app ");
    expect_refusal(&a, "docker.io/acme/namespaces_ns_team_app:1", "other=docker.io/acme/namespaces_ns_team_app ");
    grant(&a, "");
    ck_assert(is_durable(boot_in(&a, "other", "common:1", false)));
    ck_assert(is_durable(boot(&a, "docker.io/acme/namespaces_ns_team_app:1", false)));
    ck_assert_ptr_null(boot_in(&a, "n", "docker.io/acme/namespaces_ns_team_app:1", false));
}

static void (*const tests[])(void) = {
    the_runtime_sends_a_login_in_plain_http_only_where_listed,
    a_local_name_or_digest_gives_no_copy,
    places_at_docker_hub_have_no_folders,
    a_prepared_private_image_stays_with_its_namespace,
    a_copy_of_a_manifest_gives_no_layers,
    a_guest_keeps_an_image_that_was_taken_back,
    the_runtime_has_no_login_for_other_namespaces,
    a_short_name_means_the_own_then_the_shared_image,
    the_snapshot_registry_gives_only_what_was_given,
    a_second_host_does_not_prepare,
    racing_hosts_keep_both_results,
    only_force_follows_the_tag,
    a_boot_follows_latest_while_its_registry_responds,
    a_boot_follows_any_tag_of_the_snapshot_registry,
    a_deleted_tag_does_not_lead_to_docker_hub,
    a_new_boot_layer_applies_once_the_source_is_up,
    a_node_without_a_boot_layer_only_resumes,
    a_resume_takes_only_the_recorded_bytes,
    a_lost_image_is_repaired_or_reported,
    a_lost_loaded_image_is_not_sought_at_docker_hub,
    a_public_short_name_is_repaired_on_any_host,
    an_unchanged_image_is_inspected_once,
    a_merged_image_is_a_cloud_image_in_gzip,
    a_merged_image_in_zstd_is_imported_as_a_tar,
    a_refused_image_is_stored_in_parts,
    parts_in_another_order_are_not_imported,
    no_guest_boots_before_all_parts_are_stored,
    parts_replace_no_blob_and_hide_no_damage,
    the_tag_names_a_blob_that_another_host_has_stored,
    the_snapshot_registry_comes_first,
    without_a_registry_it_is_imported,
    failures_name_their_cause,
    one_namespace_cannot_stall_another,
    a_preparation_ends_unless_a_pod_waits,
    an_image_stays_while_its_disk_is_lost,
    a_preparation_and_a_fetch_report_their_progress,
    a_crash_after_any_step_is_recovered,
    only_unused_images_of_our_own_are_removed,
    a_short_disk_gets_no_new_image_and_is_freed_soon,
};

static void run(void *index) {
    set_up();
    tests[*(int *)index]();
    tear_down();
}

START_TEST(images_images__each_test) {
    cc_test_run_virtual(run, &_i);
}
END_TEST

int main(void) {
    TCase *cases = tcase_create("images_images");

    tcase_set_timeout(cases, 60);
    tcase_add_loop_test(cases, images_images__each_test, 0, CC_ARRAY_LENGTH(tests));
    return cc_test_main("images_images", cases);
}
