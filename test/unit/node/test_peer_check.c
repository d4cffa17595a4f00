/* What a node accepts from a peer for a snapshot in format v3. The peer is played by a port that writes real files. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/file.h"
#include "oci/tar.h"
#include "snapshots/snapshots.h"
#include "snapshots/staging.h"
#include "support/fiber_test.h"
#include "support/memory_registry.h"
#include "support/runner.h"

#define VM "vm"
#define MEMORY "memory-ranges"
#define PAGE 4096
#define MEMORY_BYTES (3 * PAGE + 100) /* the second page is zero */

enum flaw {
    NONE,
    DAMAGED_INDEX,
    DAMAGED_PACK,
    CHANGED_BYTE,
    BYTE_IN_A_ZERO_PAGE,
    SWAPPED_PAGES,
    LONGER_BY_ZEROS,
    SHORTER,
    EXTRA_FILE,
    RENAMED_FILE,
    DAMAGED_MAP,
    KEY_OF_ANOTHER_NAMESPACE,
    FLAW_COUNT,
};

static struct {
    enum flaw flaw;
    struct cc_arena arena;
    char memory[MEMORY_BYTES + 1];
    struct cc_buf archive;
    size_t read;
    int fetches;
} scene;

static void add_entry(const char *name, const char *bytes, size_t count) {
    static const char zeros[CC_TAR_BLOCK_BYTES];
    const struct cc_tar_entry entry = {.name = name, .is_regular = true, .mode = 0600, .size = (int64_t)count};

    ck_assert_int_eq(cc_tar_write_header(&scene.archive, &entry, 0, NULL), 0);
    ck_assert_int_eq(cc_buf_append(&scene.archive, bytes, count), 0);
    ck_assert_int_eq(cc_buf_append(&scene.archive, zeros, cc_tar_padding(entry.size)), 0);
}

static int read_archive(void *ctx CC_UNUSED, void *bytes, size_t capacity, size_t *ret, struct cc_err *err CC_UNUSED) {
    *ret = scene.archive.len - scene.read < capacity ? scene.archive.len - scene.read : capacity;
    memcpy(bytes, scene.archive.data + scene.read, *ret);
    scene.read += *ret;
    return 0;
}

static int open_archive(void *ctx CC_UNUSED, struct cc_reader *ret, struct cc_err *err CC_UNUSED) {
    scene.read = 0;
    *ret = (struct cc_reader){read_archive, NULL};
    return 0;
}

static int close_archive(void *ctx CC_UNUSED, int rc, struct cc_err *err CC_UNUSED) {
    return rc;
}

CC_YIELDS static void push(const struct cc_registry *registry, const char *spool) {
    static const char envelope[] = "{\"version\":1,\"config\":{\"id\":\"ID\"}}";
    const struct cc_snapshot_key key = cc_snapshot_key_make("other", cc_cipher_key_random());
    const struct cc_pages_push_options options = {
        .snapshot = {.repository = VM, .tag = "hibernate", .from_node = "peer", .spool_directory = spool},
        .key = scene.flaw == KEY_OF_ANOTHER_NAMESPACE ? &key : NULL};
    const struct cc_archive_source source = {open_archive, close_archive, NULL};
    struct cc_snapshot_push_result result;
    struct cc_err err = {0};

    for (size_t i = 0; i < MEMORY_BYTES; i++)
        scene.memory[i] = (char)(i / PAGE == 1 ? 0 : 1 + i / PAGE);
    cc_buf_init(&scene.archive, (size_t)1 << 20);
    add_entry(CC_SNAPSHOT_ENVELOPE, envelope, strlen(envelope));
    add_entry(MEMORY, scene.memory, MEMORY_BYTES);
    add_entry("empty", "", 0);
    cc_tar_write_end(&scene.archive);
    ck_assert_msg(cc_pages_push(registry, &options, &source, NULL, &result, &err) == 0, "%s", err.msg);
    cc_buf_done(&scene.archive);
}

static int locate(void *ctx CC_UNUSED, const char *node, struct cc_arena *arena CC_UNUSED, const char **ret,
                  struct cc_err *err CC_UNUSED) {
    *ret = node;
    return 0;
}

static void write_file(const char *directory, const char *name, size_t count) {
    const char *path = cc_arena_printf(&scene.arena, "%s/%s", directory, name);

    ck_assert_int_eq(cc_file_replace(path, scene.memory, count, 0600, NULL), 0);
}

static int fetch(void *ctx CC_UNUSED, const char *location CC_UNUSED, const struct vk_peer_fetch *wanted,
                 struct cc_arena *arena, const char **ret, struct cc_err *err) {
    scene.fetches++;
    ck_assert_int_eq(vk_staging_make(wanted->staging_root, VM "-", arena, ret, err), 0);
    if (scene.flaw == CHANGED_BYTE || scene.flaw == BYTE_IN_A_ZERO_PAGE)
        scene.memory[scene.flaw == CHANGED_BYTE ? MEMORY_BYTES - 1 : PAGE] = 9;
    if (scene.flaw == SWAPPED_PAGES) {
        memset(scene.memory, 0, PAGE);
        memset(scene.memory + PAGE, 1, PAGE);
    }
    write_file(*ret, MEMORY, (size_t)MEMORY_BYTES + (scene.flaw == LONGER_BY_ZEROS) - (scene.flaw == SHORTER));
    write_file(*ret, scene.flaw == RENAMED_FILE ? "other" : "empty", 0);
    if (scene.flaw == EXTRA_FILE)
        write_file(*ret, "extra", 1);
    return wanted->verify(wanted->verify_ctx, *ret, err);
}

CC_YIELDS static void damage_layer(struct cc_memory_registry *store, const struct cc_registry *registry, size_t layer) {
    struct cc_base_tag tag cc_cleanup(cc_base_tag_done) = {0};

    ck_assert_int_eq(cc_base_tag_read(registry, VM, "hibernate", &tag, NULL), 0);
    cc_memory_registry_damage_blob(store, VM, tag.manifest->layers[layer].digest, 30);
}

static void restore(void *arg CC_UNUSED) {
    const char *root = mkdtemp(cc_arena_strdup(&scene.arena, "/tmp/vk-peer-check-XXXXXX"));
    struct cc_memory_registry *store = cc_memory_registry_new();
    const struct cc_registry registry = cc_memory_registry_port(store);
    const struct vk_snapshots_options options = {.registry = &registry,
                                                 .node_name = "here",
                                                 .spool_directory = cc_arena_printf(&scene.arena, "%s/spool", root),
                                                 .staging_directory = root,
                                                 .cache_directory = cc_arena_printf(&scene.arena, "%s/packs", root),
                                                 .cache_mib = 16,
                                                 .peers = {.locate = locate, .fetch = fetch}};
    struct vk_snapshots *snapshots;
    struct vk_peer_source source = {0};
    struct cc_err err = {0};

    ck_assert_int_eq(vk_snapshots_new(cc_loop_current(), &options, &snapshots, &err), 0);
    push(&registry, options.spool_directory);
    if (scene.flaw == DAMAGED_MAP || scene.flaw == DAMAGED_INDEX || scene.flaw == DAMAGED_PACK)
        damage_layer(store, &registry, scene.flaw == DAMAGED_MAP ? 0 : scene.flaw == DAMAGED_INDEX ? 1 : 2);
    int rc = vk_snapshots_peer_restore(snapshots, "ns", VM, &scene.arena, &source, &(bool){false}, &err);
    int expected = scene.flaw < CHANGED_BYTE ? 0 : scene.flaw == KEY_OF_ANOTHER_NAMESPACE ? CC_DENIED : CC_PROTOCOL;

    ck_assert_msg(rc == expected, "%s: %s", cc_code_name(rc), err.msg);
    ck_assert_int_eq(scene.fetches, scene.flaw < DAMAGED_MAP);
    vk_snapshot_record_free(source.record);
    vk_snapshots_free(snapshots);
    cc_memory_registry_free(store);
    vk_staging_remove(root);
    cc_arena_done(&scene.arena);
}

START_TEST(peer_check__accepts_only_the_files_of_the_manifest) {
    memset(&scene, 0, sizeof scene);
    scene.flaw = (enum flaw)_i;
    cc_test_run(restore, NULL);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_add_loop_test(tests, peer_check__accepts_only_the_files_of_the_manifest, 0, FLAW_COUNT);
    return cc_test_main("peer_check", tests);
}
