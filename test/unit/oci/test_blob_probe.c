/* The check of a blob: its requests, and a real registry whose descriptor cache outlives a garbage collection, so that
 * it reports blobs that it no longer has. */
#include "pages_scene.h"

#include <fcntl.h>
#include <signal.h>

#include "oci/http_registry.h"
#include "oci/pack_check.h"
#include "oci/snapshot_copy.h"
#include "support/fake_http.h"
#include "support/real_registry.h"

static struct real_registry *server;

static const char *no_environment(void *ctx CC_UNUSED, const char *name CC_UNUSED) {
    return NULL;
}

static void push_whole(struct scene *scene) {
    const struct cc_snapshot_push_options options = {
        .repository = VM, .tag = CC_TAG_HIBERNATE, .spool_directory = scene->spool};
    const struct cc_archive_source source = paged_guest_source(&scene->guest);
    struct cc_reader archive;
    CHECK_OK(source.open(source.ctx, &archive, &err));
    CHECK_OK(cc_snapshot_push(&scene->port, &options, &archive, NULL, NULL, &scene->pushed, &err));
}

static void delete_and_collect(struct scene *scene) {
    CHECK_OK(cc_registry_delete_tag(&scene->port, VM, CC_TAG_HIBERNATE, &err));
    real_registry_collect(server);
}

static void lost_blobs_are_uploaded_again(struct scene *scene) {
    delete_and_collect(scene);
    push_whole(scene);
    CHECK_OK(wake(scene, VM, CC_TAG_HIBERNATE, &err));
}

static void expect_blob(const struct cc_registry *port, const struct cc_descriptor *blob, bool is_stored) {
    struct cc_err failure = {0};
    bool is_present = false, is_mounted = false;
    CHECK_OK(port->ops->has_blob(port->ctx, VM, blob->digest, &is_present, &err));
    CHECK_OK(port->ops->mount_blob(port->ctx, "fork", blob->digest, VM, &is_mounted, &err));
    ck_assert(is_present == is_stored && is_mounted == is_stored);
    int rc = cc_registry_check_blob(port, VM, blob->digest, blob->size, &failure);
    ck_assert_int_eq(rc, is_stored ? 0 : CC_PROTOCOL);
    /* The registry only cuts its response, as a network fault would. That is no reason to discard a snapshot. */
    ck_assert(!cc_snapshot_is_unusable(rc, &failure));
}

static void lost_blobs_are_not_relied_on(struct scene *scene) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(scene, CC_TAG_HIBERNATE);
    expect_blob(&scene->port, &manifest->layers[0], true);
    delete_and_collect(scene);
    expect_blob(&scene->port, &manifest->layers[0], false);
}

static void empty_file_is_copied(struct scene *scene) {
    char digest[CC_DIGEST_BYTES];
    scene->guest.files[2].size = 0;
    push_whole(scene);
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(scene, CC_TAG_HIBERNATE);
    CHECK_OK(cc_snapshot_copy(&scene->port, VM, manifest, "fork", CC_TAG_HIBERNATE, digest, &err));
    CHECK_OK(wake(scene, "fork", CC_TAG_HIBERNATE, &err));
}

static void each_lost_blob_of_a_copy_is_found(struct scene *scene) {
    hibernate(scene); /* format v3 has no empty blob, which passes unread */
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(scene, CC_TAG_HIBERNATE);
    char digest[CC_DIGEST_BYTES];
    for (size_t i = 0; i <= manifest->layer_count; i++) {
        const char *blob = i < manifest->layer_count ? manifest->layers[i].digest : manifest->config.digest;
        const char *fork = cc_arena_printf(&manifest->arena, "fork-%zu", i);
        char *path cc_cleanup(cc_free_p) = real_registry_blob_path(server, blob);
        const char *aside = cc_arena_printf(&manifest->arena, "%s.aside", path);
        struct cc_err failure = {0};
        ck_assert_int_eq(rename(path, aside), 0);
        CHECK_OK(cc_snapshot_copy_unchecked(&scene->port, VM, manifest, fork, CC_TAG_HIBERNATE, digest, &err));
        ck_assert_msg(cc_snapshot_check_blobs(&scene->port, fork, CC_TAG_HIBERNATE, &failure) == CC_PROTOCOL, "%s",
                      blob);
        ck_assert_ptr_nonnull(strstr(failure.msg, blob));
        ck_assert_int_eq(rename(aside, path), 0);
    }
    CHECK_OK(wake(scene, "fork-0", CC_TAG_HIBERNATE, &err));
}

static void lost_pack_of_a_mounted_base_is_left_out(struct scene *scene) {
    hibernate(scene);
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(scene, CC_TAG_HIBERNATE);
    char *path cc_cleanup(cc_free_p) = real_registry_blob_path(server, manifest->layers[2].digest);
    ck_assert_int_eq(unlink(path), 0);
    scene->check = CC_BASE_CHECK_SIZE;
    CHECK_OK(push(scene, "fork", open_base(scene, VM, "fork"), &err));
    ck_assert_uint_eq(scene->left_out, 1);
    CHECK_OK(wake(scene, "fork", CC_TAG_HIBERNATE, &err));
}

static void flip_byte(const struct cc_descriptor *blob, int64_t at) {
    char *path cc_cleanup(cc_free_p) = real_registry_blob_path(server, blob->digest);
    int fd cc_cleanup(cc_fd_close_p) = open(path, O_RDWR | O_CLOEXEC);
    uint8_t byte;
    ck_assert_int_eq(pread(fd, &byte, 1, at), 1);
    byte ^= 1;
    ck_assert_int_eq(pwrite(fd, &byte, 1, at), 1);
}

static void pull_verifies_pages_and_read_back_digests(struct scene *scene) {
    hibernate(scene);
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(scene, CC_TAG_HIBERNATE);
    const struct cc_descriptor *pack = &manifest->layers[2];
    scene->cache = (struct cc_pack_cache){scene->cache_directory, INT64_C(1) << 30, 1};
    flip_byte(pack, pack->size / 2);
    ck_assert_int_eq(wake(scene, VM, CC_TAG_HIBERNATE, NULL), CC_PROTOCOL);

    /* The cache may now hold the damaged pack. The header's salt is in no page. */
    flip_byte(pack, pack->size / 2);
    flip_byte(pack, CC_PAGE_HEADER_BYTES - 1);
    CHECK_OK(wake(scene, VM, CC_TAG_HIBERNATE, &err));
    ck_assert_int_eq(cc_manifest_read_blobs(&scene->port, VM, manifest, NULL, NULL, NULL), CC_PROTOCOL);
}

static void (*const cases[])(struct scene *scene) = {lost_blobs_are_uploaded_again,
                                                     lost_blobs_are_not_relied_on,
                                                     empty_file_is_copied,
                                                     each_lost_blob_of_a_copy_is_found,
                                                     lost_pack_of_a_mounted_base_is_left_out,
                                                     pull_verifies_pages_and_read_back_digests};

static void run_case(void *arg) {
    struct scene scene;
    struct cc_http_registry *registry;
    server = real_registry_start_caching();
    scene_open(&scene, 1, 50);
    const struct cc_http_registry_options options = {
        .base = {real_registry_host(server), "", false}, .getenv = no_environment, .retry_wait_ms = 1};
    CHECK_OK(cc_http_registry_new(cc_loop_current(), &options, &registry, &err));
    scene.port = cc_http_registry_port(registry);
    push_whole(&scene);
    cases[*(int *)arg](&scene);
    cc_http_registry_free(registry);
    scene_close(&scene);
    real_registry_stop(server);
}

START_TEST(blob_probe__stale_cache) {
    if (real_registry_is_installed())
        cc_test_run(run_case, &_i);
}
END_TEST

/* The manifest says that the blob has 3 bytes. */
static const struct exchange {
    const char *range, *body; /* of the response to GET */
    const char *head;         /* the blob according to HEAD; NULL = absent */
    int status, requests;     /* status 307: to an object store that lacks the blob */
    enum { INTACT, UNUSABLE, UNKNOWN } verdict;
} exchanges[] = {
    {"bytes 0-0/3", "a", "abc", 206, 1, INTACT}, {"bytes 0-0/2", "a", "abc", 206, 1, UNUSABLE},
    {NULL, "", NULL, 404, 1, UNUSABLE},          {NULL, "abc", "abc", 200, 2, INTACT},
    {NULL, "ab", "ab", 200, 2, UNUSABLE},        {"bytes 0-0/*", "a", "abc", 206, 2, INTACT},
    {"bytes 0-0/0", "a", "abc", 206, 2, INTACT}, {"bytes 0-0/99999999999999999999", "a", "ab", 206, 2, UNUSABLE},
    {"bytes 0-0/3", "", "abc", 206, 2, UNKNOWN}, {NULL, "", "abc", 307, 3, UNKNOWN},
    {NULL, "", NULL, 307, 3, UNUSABLE},          {NULL, "", "abc", 503, 3, UNKNOWN},
};

static void respond(void *index, const struct fake_http_request *request, struct fake_http_reply *reply) {
    const struct exchange *exchange = &exchanges[*(int *)index];
    if (!strstr(request->target, "/blobs/")) {
        reply->status = strcmp(request->target, "/store") == 0 ? 404 : 200;
    } else if (strcmp(request->method, "HEAD") == 0) {
        reply->status = exchange->head ? 200 : 404;
        reply->declared_length = exchange->head ? strlen(exchange->head) : 0;
    } else {
        reply->status = exchange->status;
        fake_http_set_text(reply, "%s", exchange->body);
        if (exchange->status == 307)
            fake_http_add_header(reply, "Location", "/store");
        if (exchange->range)
            fake_http_add_header(reply, "Content-Range", "%s", exchange->range);
    }
}

static void run_exchange(void *index) {
    const struct exchange *exchange = &exchanges[*(int *)index];
    struct fake_http *fake = fake_http_start(&(struct fake_http_script){.handle = respond, .ctx = index});
    char *host cc_cleanup(cc_free_p) = cc_xasprintf("127.0.0.1:%d", fake_http_port(fake));
    const struct cc_http_registry_options options = {
        .base = {host, "", false}, .getenv = no_environment, .retry_wait_ms = 1};
    struct cc_http_registry *registry;
    struct cc_err failure = {0};
    char digest[CC_DIGEST_BYTES];
    cc_digest_of("abc", 3, digest);
    CHECK_OK(cc_http_registry_new(cc_loop_current(), &options, &registry, &err));
    const struct cc_registry port = cc_http_registry_port(registry);
    int rc = cc_registry_check_blob(&port, VM, digest, 3, &failure);
    ck_assert_int_eq(rc == 0, exchange->verdict == INTACT);
    ck_assert_int_eq(cc_snapshot_is_unusable(rc, &failure), exchange->verdict == UNUSABLE);
    ck_assert_int_eq(fake_http_request_count(fake), 1 + exchange->requests); /* with the ping */
    if (exchange->requests == 1 && rc == 0) {
        int connections = fake_http_connection_count(fake);
        CHECK_OK(cc_registry_check_blob(&port, VM, digest, 3, &err));
        ck_assert_int_eq(fake_http_connection_count(fake), connections);
    }
    cc_http_registry_free(registry);
    fake_http_stop(fake);
}

START_TEST(blob_probe__requests) {
    cc_test_run(run_exchange, &_i);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    (void)signal(SIGPIPE, SIG_IGN);
    tcase_add_loop_test(tests, blob_probe__stale_cache, 0, CC_ARRAY_LENGTH(cases));
    tcase_add_loop_test(tests, blob_probe__requests, 0, CC_ARRAY_LENGTH(exchanges));
    return run_suite("blob_probe", tests);
}
