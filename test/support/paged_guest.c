#include "support/paged_guest.h"

#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "oci/snapshot_config.h"
#include "oci/tar.h"
#include "support/snapshot_fixture.h"

#define ARCHIVE_BYTES_MAX ((size_t)256 << 20)
#define ENVELOPE "{\"version\":1,\"config\":{\"id\":\"" FIXTURE_ID "\",\"hypervisor\":\"cloud-hypervisor\"}}"

static uint64_t next(struct paged_guest *guest) {
    guest->random ^= guest->random << 13;
    guest->random ^= guest->random >> 7;
    guest->random ^= guest->random << 17;
    return guest->random;
}

size_t paged_guest_below(struct paged_guest *guest, size_t bound) {
    return bound > 0 ? (size_t)(next(guest) % bound) : 0;
}

static void fill(struct paged_guest *guest, struct paged_file *file, size_t at, size_t count, bool is_compressible) {
    uint64_t word = next(guest);
    for (size_t i = 0; i < count; i += sizeof word) {
        word = is_compressible && i % 512 != 0 ? word : next(guest);
        memcpy(file->bytes + at + i, &word, count - i < sizeof word ? count - i : sizeof word);
    }
    memset(file->is_hole + at, false, count);
}

static void clear(struct paged_file *file, size_t at, size_t count, bool is_hole) {
    memset(file->bytes + at, 0, count);
    memset(file->is_hole + at, is_hole, count);
}

void paged_guest_init(struct paged_guest *guest, uint64_t seed, size_t pages) {
    static const char *const names[PAGED_FILES] = {"memory-ranges", "cow.raw", "state.json", "extra.raw"};
    const size_t sizes[PAGED_FILES] = {pages * CC_PAGE_BYTES, pages * CC_PAGE_BYTES / 4, 300, 0};
    *guest = (struct paged_guest){.random = seed * UINT64_C(0x9e3779b97f4a7c15) | 1};
    cc_buf_init(&guest->archive, ARCHIVE_BYTES_MAX);
    for (size_t i = 0; i < PAGED_FILES; i++) {
        size_t capacity = sizes[i] + sizes[i] / 4 + 3 * CC_PAGE_BYTES;
        guest->files[i] =
            (struct paged_file){names[i], true, sizes[i], capacity, cc_xcalloc(capacity, 1), cc_xcalloc(capacity, 1)};
    }
    for (size_t page = 0; page < pages; page++)
        if (page / 16 % 2 == 0)
            fill(guest, &guest->files[0], page * CC_PAGE_BYTES, CC_PAGE_BYTES, page % 3 != 0);
    clear(&guest->files[1], 0, sizes[1], true);
    fill(guest, &guest->files[1], sizes[1] / 3, sizes[1] / 4, true);
    fill(guest, &guest->files[2], 0, sizes[2], true);
}

void paged_guest_done(struct paged_guest *guest) {
    for (size_t i = 0; i < PAGED_FILES; i++) {
        free(guest->files[i].bytes);
        free(guest->files[i].is_hole);
    }
    cc_buf_done(&guest->archive);
}

void paged_guest_touch(struct paged_guest *guest, size_t first, size_t count, size_t stride) {
    struct paged_file *memory = &guest->files[0];
    for (size_t i = 0; i < count; i++)
        fill(guest, memory, (first + i * stride) % (memory->size / CC_PAGE_BYTES) * CC_PAGE_BYTES, CC_PAGE_BYTES,
             false);
}

void paged_guest_edit(struct paged_guest *guest) {
    struct paged_file *file = &guest->files[paged_guest_below(guest, 2) ? 0 : paged_guest_below(guest, PAGED_FILES)];
    size_t at = paged_guest_below(guest, file->size);
    at -= paged_guest_below(guest, 2) ? at % CC_PAGE_BYTES : 0;
    size_t most = paged_guest_below(guest, 8) ? 3 * CC_PAGE_BYTES : file->size;
    size_t count = paged_guest_below(guest, (file->size - at < most ? file->size - at : most) + 1);
    size_t kind = paged_guest_below(guest, 20);
    if (kind < 11) {
        fill(guest, file, at, count, kind % 2);
    } else if (kind < 16) {
        clear(file, at, count, kind % 2);
    } else if (kind == 16) {
        count = paged_guest_below(guest, file->capacity - file->size + 1);
        fill(guest, file, file->size, count, true);
        file->size += count;
    } else if (kind == 17) {
        file->size -= count;
    } else if (kind == 18) {
        file->is_present = file == guest->files || !file->is_present;
    } else {
        guest->first = (unsigned)paged_guest_below(guest, PAGED_FILES);
    }
}

/* --- archives ----------------------------------------------------------------------------------------------------- */

int paged_append(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    return cc_buf_append(ctx, bytes, count) == 0 ? 0 : cc_err_set(err, CC_LIMIT, "the sink is full");
}

static void add_file(struct cc_buf *archive, const struct paged_file *file) {
    struct cc_buf map cc_cleanup(cc_buf_done);
    struct cc_buf body cc_cleanup(cc_buf_done);
    cc_buf_init(&map, CC_TAR_PAX_BYTES_MAX);
    cc_buf_init(&body, ARCHIVE_BYTES_MAX);
    cc_assert(cc_buf_puts(&map, "[") == 0);
    for (size_t at = 0, end; at < file->size; at = end) {
        const bool *change = memchr(file->is_hole + at, !file->is_hole[at], file->size - at);
        end = change ? (size_t)(change - file->is_hole) : file->size;
        if (!file->is_hole[at])
            cc_assert(cc_buf_printf(&map, "%s{\"o\":%zu,\"l\":%zu}", map.len > 1 ? "," : "", at, end - at) == 0 &&
                      cc_buf_append(&body, file->bytes + at, end - at) == 0);
    }
    cc_assert(cc_buf_puts(&map, "]") == 0);
    bool is_sparse = body.len < file->size;
    fixture_add_entry(archive, file->name, body.len > 0 ? body.data : "", body.len, is_sparse ? map.data : NULL,
                      is_sparse ? (int64_t)file->size : 0);
}

static void export(struct paged_guest *guest) {
    cc_buf_clear(&guest->archive);
    fixture_add_entry(&guest->archive, CC_SNAPSHOT_ENVELOPE, ENVELOPE, strlen(ENVELOPE), NULL, 0);
    for (unsigned i = 0; i < PAGED_FILES; i++)
        if (guest->files[(guest->first + i) % PAGED_FILES].is_present)
            add_file(&guest->archive, &guest->files[(guest->first + i) % PAGED_FILES]);
    cc_tar_write_end(&guest->archive);
}

/* In parts of odd sizes, as a pipe gives them. */
static int read_export(void *ctx, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err CC_UNUSED) {
    struct paged_guest *guest = ctx;
    size_t left = guest->archive.len - guest->read, most = 1 + guest->read * 7919 % 100000;
    *ret_count = left < capacity ? left : capacity;
    *ret_count = *ret_count < most ? *ret_count : most;
    memcpy(bytes, guest->archive.data + guest->read, *ret_count);
    guest->read += *ret_count;
    return 0;
}

static int open_export(void *ctx, struct cc_reader *ret, struct cc_err *err CC_UNUSED) {
    struct paged_guest *guest = ctx;
    export(guest);
    guest->read = 0;
    guest->exports++;
    *ret = (struct cc_reader){read_export, guest};
    return 0;
}

static int close_export(void *ctx CC_UNUSED, int rc, struct cc_err *err CC_UNUSED) {
    return rc;
}

struct cc_archive_source paged_guest_source(struct paged_guest *guest) {
    return (struct cc_archive_source){open_export, close_export, guest};
}

/* All but the envelope and the times. False when the archive is cut or malformed. */
static bool flatten(const struct cc_buf *archive, struct cc_buf *into) {
    struct cc_tar_reader *reader cc_cleanup(cc_tar_reader_free_p) = cc_tar_reader_new();
    enum cc_tar_event event;
    const char *data = NULL;
    size_t count = 0;
    cc_tar_reader_feed(reader, archive->data, archive->len);
    while (cc_tar_reader_next(reader, &event, &data, &count, NULL) == 0 && event != CC_TAR_NEED_INPUT) {
        const struct cc_tar_entry *entry = cc_tar_reader_entry(reader);
        if (event == CC_TAR_END)
            return true;
        if (strcmp(entry->name, CC_SNAPSHOT_ENVELOPE) == 0)
            continue;
        if (event == CC_TAR_ENTRY)
            cc_assert(cc_tar_write_header(into, entry, 0, NULL) == 0);
        else if (event == CC_TAR_DATA)
            cc_assert(cc_buf_append(into, data, count) == 0);
    }
    return false;
}

bool paged_guest_equals(struct paged_guest *guest, const struct cc_buf *archive) {
    struct cc_buf wanted cc_cleanup(cc_buf_done);
    struct cc_buf found cc_cleanup(cc_buf_done);
    cc_buf_init(&wanted, ARCHIVE_BYTES_MAX);
    cc_buf_init(&found, ARCHIVE_BYTES_MAX);
    export(guest);
    return flatten(&guest->archive, &wanted) && flatten(archive, &found) && wanted.len == found.len &&
           memcmp(wanted.data, found.data, wanted.len) == 0;
}

const struct cc_snapshot_key *paged_key(void) {
    static struct cc_snapshot_key key;
    key = cc_snapshot_key_make(PAGED_NAMESPACE, (struct cc_cipher_key){{1, 2, 3}});
    return &key;
}

static int get_key(void *ctx CC_UNUSED, const char *name, struct cc_snapshot_key *ret, struct cc_err *err) {
    *ret = *paged_key();
    return strcmp(name, ret->name) == 0 ? 0 : cc_err_set(err, CC_PROTOCOL, "the key is missing");
}

const struct cc_key_source paged_keys = {get_key, NULL};
