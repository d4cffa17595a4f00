/* A pull that omits zero pages gives the same files in fewer bytes. */
#include "pages_scene.h"

#include "base/alloc.h"
#include "oci/page_format.h"
#include "oci/tar.h"

static void expect_file(const struct paged_file *file, const struct cc_tar_entry *entry, const char *body) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_file_layout layout;
    char *bytes cc_cleanup(cc_free_p) = cc_xcalloc(1, file->size + 1);
    CHECK_OK(cc_file_layout_parse(entry->sparse_map, entry->sparse_size, entry->size, &arena, &layout, &err));
    ck_assert_int_eq(layout.file_bytes, (int64_t)file->size);
    for (size_t i = 0; i < layout.count; body += layout.segments[i++].length)
        memcpy(bytes + layout.segments[i].offset, body, (size_t)layout.segments[i].length);
    ck_assert(memcmp(bytes, file->bytes, file->size) == 0);
}

/* Returns the size of the memory's entry. */
static int64_t push_and_compare(struct scene *scene) {
    const struct cc_snapshot_pull_options options = {
        .repository = VM, .tag = CC_TAG_HIBERNATE, .spool_directory = scene->spool, .omits_zeros = true};
    struct cc_tar_reader *reader cc_cleanup(cc_tar_reader_free_p) = cc_tar_reader_new();
    struct cc_buf archive cc_cleanup(cc_buf_done);
    int64_t sizes[PAGED_FILES] = {-1, -1, -1, -1};
    const char *body = "";
    cc_buf_init(&archive, (size_t)256 << 20);
    hibernate(scene);
    CHECK_OK(cc_snapshot_pull_with(&scene->port, &options, &(struct cc_writer){paged_append, &archive}, &err));
    cc_tar_reader_feed(reader, archive.data, archive.len);
    for (enum cc_tar_event event = CC_TAR_ENTRY; event != CC_TAR_END;) {
        const char *data = NULL;
        CHECK_OK(cc_tar_reader_next(reader, &event, &data, &(size_t){0}, &err));
        ck_assert_int_ne(event, CC_TAR_NEED_INPUT);
        const struct cc_tar_entry *entry = cc_tar_reader_entry(reader);
        body = event == CC_TAR_DATA ? data : body;
        for (size_t i = 0; event == CC_TAR_ENTRY_END && i < PAGED_FILES; i++) {
            if (strcmp(entry->name, scene->guest.files[i].name) != 0)
                continue;
            expect_file(&scene->guest.files[i], entry, body);
            sizes[i] = entry->size;
        }
    }
    for (size_t i = 0; i < PAGED_FILES; i++)
        ck_assert((sizes[i] >= 0) == scene->guest.files[i].is_present);
    return sizes[0];
}

static void random_history(void *arg) {
    struct scene scene;
    scene_open(&scene, (uint64_t)*(int *)arg, 200);
    ck_assert_int_lt(push_and_compare(&scene), 150 * (int64_t)CC_PAGE_BYTES);
    for (int round = 0; round < 12; round++) {
        paged_guest_edit(&scene.guest);
        push_and_compare(&scene);
    }
    scene_close(&scene);
}

START_TEST(page_holes__any_history_gives_the_same_files) {
    cc_test_run(random_history, &_i);
}
END_TEST

static void edges(void *arg CC_UNUSED) {
    struct scene scene;
    scene_open(&scene, 1, 8);
    struct paged_file *memory = &scene.guest.files[0];
    memset(memory->bytes, 0, memory->size);
    memory->size = 7 * CC_PAGE_BYTES + 5;
    ck_assert_int_eq(push_and_compare(&scene), (int64_t)memory->size);
    memory->bytes[memory->size - 1] = 1;
    ck_assert_int_eq(push_and_compare(&scene), 5);
    memory->bytes[0] = 1;
    ck_assert_int_eq(push_and_compare(&scene), (int64_t)CC_PAGE_BYTES + 5);
    scene_close(&scene);
}

/* More holes than a map can list. */
static void scattered(void *arg CC_UNUSED) {
    struct scene scene;
    scene_open(&scene, 1, 33000);
    struct paged_file *memory = &scene.guest.files[0];
    memset(memory->bytes, 0, memory->size);
    for (size_t at = 0; at < memory->size; at += 2 * CC_PAGE_BYTES)
        memory->bytes[at] = 1;
    ck_assert_int_eq(push_and_compare(&scene), (int64_t)memory->size);
    scene_close(&scene);
}

START_TEST(page_holes__case) {
    cc_test_run(_i == 0 ? edges : scattered, NULL);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_add_loop_test(tests, page_holes__any_history_gives_the_same_files, 1, cc_test_is_slow() ? 3 : 17);
    tcase_add_loop_test(tests, page_holes__case, 0, cc_test_is_slow() ? 1 : 2);
    return run_suite("page_holes", tests);
}
