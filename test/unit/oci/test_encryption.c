/* Encrypted snapshots: any history is read back, and nothing is read without its key or after a change. */
#include "pages_scene.h"

#include "base/text.h"
#include "oci/snapshot_config.h"
#include "oci/snapshot_copy.h"

static void open_encrypted(struct scene *scene, uint64_t seed, size_t pages) {
    scene_open(scene, seed, pages);
    scene->key = paged_key();
    scene->port.keys = &paged_keys;
}

static void put_manifest(struct scene *scene, const struct cc_manifest *manifest) {
    struct cc_buf text cc_cleanup(cc_buf_done);
    cc_buf_init(&text, CC_MANIFEST_BYTES_MAX);
    cc_snapshot_manifest_encode(manifest, &text);
    cc_memory_registry_put_tag(scene->store, VM, CC_TAG_HIBERNATE, text.data);
}

/* An absent or unusable snapshot would let a guest boot fresh. */
static void expect_refusal(struct scene *scene, const char *part) {
    struct cc_err err = {0};
    int rc = wake(scene, VM, CC_TAG_HIBERNATE, &err);
    ck_assert(rc != 0 && rc != CC_NOT_FOUND && !cc_snapshot_is_unusable(rc, &err));
    ck_assert_msg(strstr(err.msg, part), "%s", err.msg);
}

static void history(void *arg CC_UNUSED) {
    struct scene scene;
    open_encrypted(&scene, 1, 600);
    for (int round = 0; round < 16; round++) {
        scene.check = round % 2 ? CC_BASE_CHECK_SIZE : CC_BASE_CHECK_CONTENT;
        scene.cache = (struct cc_pack_cache){round % 3 ? scene.cache_directory : NULL, round % 3 ? 1 << 26 : 0, 1};
        hibernate(&scene);
        ck_assert_uint_eq(scene.left_out, 0);
        cc_memory_registry_collect(scene.store);
        CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
        for (int edits = 0; edits < 6; edits++)
            paged_guest_edit(&scene.guest);
    }
    scene_close(&scene);
}

static void plain_template_and_plain_push(void *arg CC_UNUSED) {
    struct scene scene;
    open_encrypted(&scene, 2, 600);
    scene.key = NULL;
    hibernate(&scene);
    scene.key = paged_key();
    paged_guest_touch(&scene.guest, 3, 5, 50);
    hibernate(&scene);
    ck_assert_int_lt(scene.pushed.uploaded_bytes, 6 * 4096);
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    scene.key = NULL;
    hibernate(&scene);
    scene.port.keys = NULL;
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    scene_close(&scene);
}

/* Once under the old digest, and once under a matching one in an edited manifest. */
static void changed_byte(void *arg CC_UNUSED) {
    struct scene scene;
    open_encrypted(&scene, 3, 16);
    for (size_t i = 0; i < 12; i++) {
        CHECK_OK(push(&scene, VM, NULL, &err));
        struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(&scene, CC_TAG_HIBERNATE);
        struct cc_descriptor *blob = i % 4 < 3 ? &manifest->layers[i % 4] : &manifest->config;
        size_t size = (size_t)blob->size;
        cc_memory_registry_damage_blob(scene.store, VM, blob->digest, (size - 1) * (i / 4) / 2);
        expect_refusal(&scene, "sha256:");
        blob->digest = cc_memory_registry_put_blob(scene.store, VM,
                                                   cc_memory_registry_blob(scene.store, VM, blob->digest, NULL), size);
        put_manifest(&scene, manifest);
        expect_refusal(&scene, "config");
    }
    scene_close(&scene);
}

static void without_the_key(void *arg CC_UNUSED) {
    struct scene scene;
    struct cc_snapshot_facts facts;
    struct cc_snapshot_key other = cc_snapshot_key_make("other", paged_key()->secret);
    open_encrypted(&scene, 4, 16);
    hibernate(&scene);
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(&scene, CC_TAG_HIBERNATE);
    scene.port.keys = NULL;
    expect_refusal(&scene, "encryption is off");
    CHECK_OK(cc_snapshot_examine(&scene.port, VM, manifest, &facts, &err));
    ck_assert(cc_wall_is_set(facts.created));
    scene.port.keys = &paged_keys;
    manifest->annotations = (struct cc_strmap){0};
    put_manifest(&scene, manifest);
    expect_refusal(&scene, CC_TYPE_ENCRYPTED_SUFFIX);
    scene.key = &other;
    hibernate(&scene);
    expect_refusal(&scene, "cannot be shared");
    scene_close(&scene);
}

static uint32_t one_layer(void *ctx CC_UNUSED) {
    return 1;
}

static void too_large_is_not_pushed_as_v2(void *arg CC_UNUSED) {
    struct scene scene;
    struct cc_err err = {0};
    open_encrypted(&scene, 5, 16);
    struct cc_registry_ops ops = *scene.port.ops;
    ops.layer_limit = one_layer;
    scene.port.ops = &ops;
    ck_assert_int_eq(push(&scene, VM, NULL, &err), CC_LIMIT);
    ck_assert_uint_eq(scene.guest.exports, 1);
    ck_assert_int_eq(cc_memory_registry_calls(scene.store, CC_REGISTRY_PUT_BLOB), 0);
    scene_close(&scene);
}

static int run_stream(bool encrypts, const char *bytes, size_t count, struct cc_buf *into) {
    struct cc_cipher_stream *stream cc_cleanup(cc_free_p) =
        cc_cipher_stream_new(&paged_key()->secret, encrypts, (struct cc_writer){paged_append, into});
    cc_buf_clear(into);
    int rc = cc_cipher_stream_write(stream, bytes, 7, NULL);
    rc = rc ? rc : cc_cipher_stream_write(stream, bytes + 7, count - 7, NULL);
    return rc ? rc : cc_cipher_stream_flush(stream, NULL);
}

static void long_map(void *arg CC_UNUSED) {
    static const char plain[3 * CC_CIPHER_CHUNK_BYTES] = "map";
    const size_t message = CC_CIPHER_CHUNK_BYTES + CC_CIPHER_TAG_BYTES;
    struct cc_buf stored cc_cleanup(cc_buf_done), found cc_cleanup(cc_buf_done);
    cc_buf_init(&stored, sizeof plain);
    cc_buf_init(&found, sizeof plain);
    for (size_t count = 2 * CC_CIPHER_CHUNK_BYTES - 1; count <= 2 * CC_CIPHER_CHUNK_BYTES + 1; count++) {
        ck_assert_int_eq(run_stream(true, plain, count, &stored), 0);
        ck_assert_int_eq(run_stream(false, stored.data, stored.len, &found), 0);
        ck_assert(found.len == count && memcmp(found.data, plain, count) == 0);
        ck_assert_int_eq(run_stream(false, stored.data + message, stored.len - message, &found), CC_PROTOCOL);
    }
}

/* It has a plain pack of a template, and an encrypted one. */
static void golden(void *arg CC_UNUSED) {
    struct scene scene;
    open_encrypted(&scene, 6, 16);
    paged_guest_touch(&scene.guest, 2, 1, 1);
    load_golden(&scene, "snapshot-encrypted");
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    scene_close(&scene);
}

static void (*const CASES[])(void *) = {history,         plain_template_and_plain_push, changed_byte,
                                        without_the_key, too_large_is_not_pushed_as_v2, long_map,
                                        golden};

START_TEST(encryption__case) {
    cc_test_run(CASES[_i], NULL);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_add_loop_test(tests, encryption__case, 0, (int)CC_ARRAY_LENGTH(CASES));
    return run_suite("encryption", tests);
}
