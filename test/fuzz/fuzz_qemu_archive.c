/* A snapshot archive is refused with an error, or gives files that survive an export and another import. It never
 * writes beside its directory, and gives no layered file and no filled hashes. That holds onto a draft too. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "fuzz/fuzz.h"
#include "host/files.h"
#include "oci/layered_file.h"
#include "store/archive.h"
#include "store/draft_import.h"

static void check_flat(const char *directory) {
    json_t *names cc_cleanup(cc_json_decref_p) = list_files(directory);
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        int fd cc_cleanup(cc_fd_close_p) = open_file(directory, name, O_RDONLY);
        /* Hashes may have one entry, that of the file's digest. */
        struct run run = {0};
        bool is_one_entry = next_run(fd, &run) && run.length <= (int64_t)CC_PAGE_BYTES && !next_run(fd, &run);
        fuzz_require(!cc_layered_owner(name) ||
                     (cc_text_ends_with(name, CC_LAYERED_HASHES) && (file_size(fd) == 0 || is_one_entry)));
    }
}

static void check_round_trip(json_t *config, const char *directory) {
    json_t *names cc_cleanup(cc_json_decref_p) = list_files(directory), *again cc_cleanup(cc_json_decref_p) = NULL;
    json_t *envelope cc_cleanup(cc_json_decref_p) =
        json_pack("{s:i,s:O,s:O}", "version", 1, "config", config, "files", names);
    int archive = memfd_create("archive", 0);
    archive_export(archive, envelope, directory);
    remove_tree(directory);
    make_dirs(directory);
    lseek(archive, 0, SEEK_SET);
    fuzz_require(archive_import(archive, directory, &again, NULL) == 0 && json_equal(config, again));
}

static void check_onto_draft(const char *archive, const char *parent, const char *directory) {
    char draft[PATH_BYTES];
    json_t *config cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err err = {0};
    path_of(draft, "%s/draft", parent);
    make_dirs(draft);
    make_dirs(directory);
    int memory cc_cleanup(cc_fd_close_p) = open_file(draft, "memory-ranges", O_WRONLY | O_CREAT);
    fuzz_require(ftruncate(memory, 4 * CC_PAGE_BYTES) == 0);
    json_t *seal cc_cleanup(cc_json_decref_p) = draft_seal(draft);
    int rc = archive_import_changes(open(archive, O_RDONLY), directory, &config, &err);
    if (rc == 0)
        rc = draft_patch(draft, seal, directory, &err);
    fuzz_require_error(rc, &err);
    if (rc == 0)
        check_flat(directory);
    fuzz_require(file_size(memory) == 4 * CC_PAGE_BYTES);
    remove_tree(draft);
    remove_tree(directory);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    char parent[] = "/dev/shm/cocoon-fuzz-XXXXXX", directory[PATH_BYTES]; /* in memory, since every file is synced */
    json_t *config cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err err = {0};
    fuzz_require(mkdtemp(parent));
    path_of(directory, "%s/files", parent);
    make_dirs(directory);
    int rc = archive_import(open(fuzz_file(data, size), O_RDONLY), directory, &config, &err);
    fuzz_require_error(rc, &err);
    check_flat(directory);
    if (rc == 0)
        check_round_trip(config, directory);
    remove_tree(directory);
    check_onto_draft(fuzz_file(data, size), parent, directory);
    fuzz_require(rmdir(parent) == 0);
    return 0;
}
