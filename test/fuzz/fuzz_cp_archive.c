/* A guest's archive, extracted twice into a directory that has links to the outside. Nothing outside changes or gets
 * another name, no new link leads there, and no draft or set-id bit is left.
 *
 * An input with a NUL is the archive itself, whose checksums are corrected. Any other has a line "TYPE NAME TARGET" for
 * each entry, where TYPE is the flag of a tar header. */
#include <dirent.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/text.h"
#include "files/extract.h"
#include "fuzz/fuzz.h"

#define BLOCK_BYTES 512
enum { MODE_AT = 100, SIZE_AT = 124, SUM_AT = 148, TYPE_AT = 156, TARGET_AT = 157, MAGIC_AT = 257 };
#define OUTWARD "../outside"

struct source {
    const struct cc_buf *archive;
    size_t at;
    struct fuzz_dice dice;
};

static char top[PATH_MAX];

static int read_source(void *ctx, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err CC_UNUSED) {
    struct source *source = ctx;
    size_t part = fuzz_roll(&source->dice, 2000);

    *ret_count = MIN(MIN(capacity, part), source->archive->len - source->at);
    memcpy(bytes, source->archive->data + source->at, *ret_count);
    source->at += *ret_count;
    return 0;
}

static void add_entry(struct cc_buf *archive, char *line) {
    char blocks[2 * BLOCK_BYTES] = {[BLOCK_BYTES] = 'x'};
    const char *type = strsep(&line, " "), *name = cc_text_or(strsep(&line, " "), "");

    snprintf(blocks, MODE_AT, "%s", name);
    snprintf(blocks + TARGET_AT, MAGIC_AT - TARGET_AT, "%s", cc_text_or(line, ""));
    memcpy(blocks + MODE_AT, "0006755", 8);
    memcpy(blocks + SIZE_AT, *type == '0' ? "00000000001" : "00000000000", 12);
    memcpy(blocks + MAGIC_AT, "ustar  ", 8);
    blocks[TYPE_AT] = *type;
    cc_buf_append(archive, blocks, *type == '0' ? 2 * BLOCK_BYTES : BLOCK_BYTES);
}

static void make_archive(const uint8_t *data, size_t size, struct cc_buf *archive) {
    if (memchr(data, 0, size))
        cc_buf_append(archive, data, size);
    else
        for (struct fuzz_input input = fuzz_input_of(data, size); input.at < input.end;) {
            char *line cc_cleanup(cc_free_p) = fuzz_line(&input);

            add_entry(archive, line);
        }
    for (char *block = archive->data; block + BLOCK_BYTES <= archive->data + archive->len; block += BLOCK_BYTES) {
        unsigned sum = 0;

        if (memcmp(block + MAGIC_AT, "ustar", 5) != 0)
            continue;
        memset(block + SUM_AT, ' ', 8);
        for (size_t i = 0; i < BLOCK_BYTES; i++)
            sum += (uint8_t)block[i];
        snprintf(block + SUM_AT, 8, "%06o", sum);
    }
}

static int check_entry(const char *path, const struct stat *status, int type, struct FTW *place) {
    char target[PATH_MAX] = "", resolved[PATH_MAX];

    fuzz_require(!(status->st_mode & (S_ISUID | S_ISGID)));
    fuzz_require(!cc_text_starts_with(path + place->base, ".cocoon-download-") || strlen(path + place->base) != 33);
    if (type != FTW_SL)
        return 0;
    fuzz_require(readlink(path, target, sizeof target - 1) > 0);
    bool is_own = (cc_text_equal(path, "t/out") && cc_text_equal(target, OUTWARD)) ||
                  (cc_text_equal(path, "t/d/via") && cc_text_equal(target, "../out"));

    fuzz_require(is_own || !realpath(path, resolved) || cc_text_starts_with(resolved, top));
    return 0;
}

static void remove_below(int parent, const char *name) {
    if (unlinkat(parent, name, 0) == 0)
        return;
    fuzz_require(fchmodat(parent, name, S_IRWXU, 0) == 0);
    DIR *directory = fdopendir(openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));

    fuzz_require(directory);
    for (const struct dirent *entry; (entry = readdir(directory));) {
        if (!cc_text_equal(entry->d_name, ".") && !cc_text_equal(entry->d_name, ".."))
            remove_below(dirfd(directory), entry->d_name);
    }
    closedir(directory);
    fuzz_require(unlinkat(parent, name, AT_REMOVEDIR) == 0);
}

static void check_and_remove(int own) {
    struct stat status;

    nftw("t", check_entry, 16, FTW_PHYS);
    fuzz_require(fstat(own, &status) == 0 && status.st_nlink <= 1 && status.st_size == 0);
    fuzz_require(lstat("outside/file", &status) == 0 && status.st_mode == (S_IFREG | 0600) && status.st_size == 0 &&
                 status.st_nlink <= 2);
    remove_below(AT_FDCWD, "t");
    fuzz_require(unlink("outside/file") == 0 && rmdir("outside") == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    char directory[] = "/tmp/cocoon-fuzz-XXXXXX";
    struct cc_buf archive cc_cleanup(cc_buf_done);
    struct kc_omissions omissions = {.out = fopen("/dev/null", "we")};
    int before = open(".", O_PATH | O_CLOEXEC);

    cc_buf_init(&archive, 1 << 20);
    make_archive(data, size, &archive);
    fuzz_require(mkdtemp(directory) && chdir(directory) == 0 && mkdir("outside", 0700) == 0 &&
                 mknod("outside/file", S_IFREG | 0600, 0) == 0 && mkdir("t", 0700) == 0 && mkdir("t/d", 0700) == 0 &&
                 symlink(OUTWARD, "t/out") == 0 && symlink("../out", "t/d/via") == 0 &&
                 link("outside/file", "t/twin") == 0 && realpath("t", top));
    int own = open("t/own", O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

    for (int round = 0; round < 2; round++) {
        struct kc_extraction extraction = {{"t", "own"}, {".", "t"}, &omissions, 1 << 20, false};
        struct source source = {&archive, 0, fuzz_dice_of(data, size)};
        struct cc_err err = {0};

        fuzz_require_error(kc_extract(&extraction, &(struct cc_reader){read_source, &source}, &err), &err);
    }
    check_and_remove(own);
    fuzz_require(fchdir(before) == 0 && rmdir(directory) == 0);
    close(own);
    close(before);
    fclose(omissions.out);
    return 0;
}
