#include "support/image/fixture.h"

#include <archive.h>
#include <archive_entry.h>
#include <search.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "pax.h"

/* All blobs are appended to one file. */
static struct ci_extent next_extent(const struct image_fixture *fixture) {
    int fd = fixture->image.config.fd;
    return (struct ci_extent){.fd = fd, .offset = lseek(fd, 0, SEEK_END)};
}

struct ci_extent image_fixture_blob(struct image_fixture *fixture, const void *bytes, size_t count) {
    struct ci_extent extent = next_extent(fixture);
    extent.bytes = write(extent.fd, bytes, count);
    cc_assert(extent.bytes == (int64_t)count);
    return extent;
}

static void write_entry(struct ci_output *output, char *word) {
    struct ci_entry entry = {.type = word[strlen(word) - 1] == '/' ? CI_DIRECTORY : CI_FILE, .path = word};
    char *mark = word + strcspn(word, ">=!:");
    if (*mark)
        entry.type = *mark == '>'   ? CI_SYMLINK
                     : *mark == '=' ? CI_HARD_LINK
                     : *mark == '!' ? CI_CHARACTER_DEVICE
                                    : CI_FILE;
    entry.target = *mark == '>' || *mark == '=' ? mark + 1 : NULL;
    entry.size = *mark == ':' ? (int64_t)strlen(mark + 1) : 0;
    *mark = '\0';
    cc_assert(ci_pax_begin(output, &entry, NULL) == 0 && ci_output_write(output, mark + 1, entry.size, NULL) == 0);
}

static struct ci_extent write_layer(struct image_fixture *fixture, char *words) {
    struct ci_extent extent = next_extent(fixture);
    struct ci_output *output = fixture->layer_writer;
    for (char *word; (word = strsep(&words, " \n"));)
        if (*word && strlen(word) < 2 * CI_PATH_BYTES)
            write_entry(output, word);
    cc_assert(ci_pax_end(output, NULL) == 0 && ci_output_finish(output, NULL) == 0);
    extent.bytes = next_extent(fixture).offset - extent.offset;
    return extent;
}

void image_fixture_init(struct image_fixture *fixture, const char *config, const char *script) {
    *fixture = (struct image_fixture){.image.config.fd = memfd_create("image", 0), .limits = CI_LIMITS};
    fixture->layer_writer = ci_output_new(fixture->image.config.fd);
    cc_buf_init(&fixture->listing, 1 << 20);
    struct ci_image *image = &fixture->image;
    char boot[] = ".cocoon/ boot/ boot/vmlinuz-cocoon:ours boot/initrd.img-cocoon .cocoon/cocoon-guest";
    image->config = image_fixture_blob(fixture, config, strlen(config));
    image->boot_layer = write_layer(fixture, boot);
    char *copy = cc_xstrdup(script);
    for (char *rest = copy; rest && image->layer_count < CC_MERGE_LAYERS_MAX;)
        image->layers[image->layer_count++] = write_layer(fixture, strsep(&rest, "|"));
    free(copy);
}

void image_fixture_done(struct image_fixture *fixture) {
    ci_output_free(fixture->layer_writer);
    close(fixture->image.config.fd);
    cc_buf_done(&fixture->listing);
}

static int compare_paths(const void *a, const void *b) {
    return strcmp(a, b);
}

struct seen {
    void *directories, *files;
};

static void check_entry(struct archive_entry *entry, struct seen *seen) {
    const char *path = archive_entry_pathname(entry), *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
    cc_assert(*name && strcmp(name, ".") != 0 && strcmp(name, "..") != 0 && strncmp(name, ".wh.", 4) != 0);
    cc_assert(strlen(path) < CI_PATH_BYTES && strlen(name) <= CI_NAME_BYTES_MAX);
    cc_assert(!tfind(path, &seen->directories, compare_paths) && !tfind(path, &seen->files, compare_paths));
    char *parent cc_cleanup(cc_free_p) = slash ? cc_xstrndup(path, slash - path) : NULL;
    cc_assert(!parent || tfind(parent, &seen->directories, compare_paths));
    cc_assert(!archive_entry_hardlink(entry) || tfind(archive_entry_hardlink(entry), &seen->files, compare_paths));
    cc_assert(archive_entry_filetype(entry) != AE_IFCHR || archive_entry_rdev(entry) != 0);
    const void *value;
    size_t bytes;
    archive_entry_xattr_reset(entry);
    while (archive_entry_xattr_next(entry, &name, &value, &bytes) == ARCHIVE_OK)
        cc_assert(strstr(name, "trusted.overlay.") != name);
    tsearch(cc_xstrdup(path), archive_entry_filetype(entry) == AE_IFDIR ? &seen->directories : &seen->files,
            compare_paths);
}

static void list_entry(struct archive *archive, struct archive_entry *entry, struct cc_buf *listing) {
    cc_buf_printf(listing, "%s%s", listing->len ? " " : "", archive_entry_pathname(entry));
    if (archive_entry_hardlink(entry))
        cc_buf_printf(listing, "=%s", archive_entry_hardlink(entry));
    else if (archive_entry_filetype(entry) == AE_IFLNK)
        cc_buf_printf(listing, ">%s", archive_entry_symlink(entry));
    else
        cc_buf_puts(listing, archive_entry_filetype(entry) == AE_IFDIR ? "/" : archive_entry_size(entry) ? ":" : "");
    char content[256];
    la_ssize_t count = archive_read_data(archive, content, sizeof content);
    for (la_ssize_t i = 0; i < count; i++)
        cc_buf_putc(listing, content[i] ? content[i] : ',');
}

static la_ssize_t on_read(struct archive *archive CC_UNUSED, void *blob, const void **ret) {
    size_t count = 0;
    cc_assert(ci_blob_read(blob, ret, &count, NULL) == 0);
    return (la_ssize_t)count;
}

static void check_and_list(struct image_fixture *fixture) {
    struct ci_blob *blob = ci_blob_new(fixture->output);
    struct archive *archive = archive_read_new();
    struct archive_entry *entry = NULL;
    struct seen seen = {0};
    archive_read_support_format_tar(archive);
    cc_assert(archive_read_open(archive, blob, NULL, on_read, NULL) == ARCHIVE_OK);
    cc_assert(archive_read_next_header(archive, &entry) == ARCHIVE_OK);
    cc_assert(strcmp(archive_entry_pathname(entry), "./") == 0);
    for (int status; (status = archive_read_next_header(archive, &entry)) != ARCHIVE_EOF;) {
        cc_assert(status == ARCHIVE_OK || status == ARCHIVE_WARN);
        check_entry(entry, &seen);
        list_entry(archive, entry, &fixture->listing);
    }
    cc_assert(fixture->verdict != CC_MERGE_PLAIN || fixture->listing.overflown ||
              strstr(fixture->listing.data, IMAGE_BOOT_FILES));
    tdestroy(seen.directories, free);
    tdestroy(seen.files, free);
    archive_read_free(archive);
    ci_blob_free(blob);
}

static int merge_once(struct image_fixture *fixture) {
    fixture->output = next_extent(fixture);
    struct ci_output *output cc_cleanup(ci_output_free_p) = ci_output_new(fixture->output.fd);
    int rc = ci_merge(&fixture->image, fixture->limits, output, &fixture->verdict, &fixture->err);
    if (rc < 0 || fixture->verdict == CC_MERGE_UNCHANGED)
        return rc;
    rc = ci_output_finish(output, &fixture->err);
    fixture->output.bytes = next_extent(fixture).offset - fixture->output.offset;
    return rc;
}

static char *content_of(struct ci_extent extent) {
    char *content = cc_xmalloc(extent.bytes);
    cc_assert(ci_extent_take(&extent, content, extent.bytes, NULL) == 0);
    return content;
}

/* Every output has a kernel, so it takes a whiteout to have it written again. */
static void check_fixed_point(struct image_fixture *fixture) {
    struct image_fixture again = {
        .image = {.config = fixture->image.config, .layers = {fixture->output}, .layer_count = 2}, .limits = CI_LIMITS};
    char whiteout[] = ".wh..wh.absent";
    again.image.layers[1] = write_layer(fixture, whiteout);
    cc_assert(merge_once(&again) == 0 && again.verdict == CC_MERGE_MERGED);
    char *first cc_cleanup(cc_free_p) = content_of(fixture->output);
    char *second cc_cleanup(cc_free_p) = content_of(again.output);
    cc_assert(again.output.bytes == fixture->output.bytes && memcmp(first, second, again.output.bytes) == 0);
}

int image_fixture_merge(struct image_fixture *fixture) {
    cc_buf_clear(&fixture->listing);
    int rc = merge_once(fixture);
    if (rc == 0 && fixture->verdict != CC_MERGE_UNCHANGED) {
        check_and_list(fixture);
        check_fixed_point(fixture);
    }
    return rc;
}
