#include "store/archive.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>
#include <zlib.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "host/files.h"
#include "host/util.h"
#include "oci/base_hashes.h"
#include "oci/layered_file.h"
#include "oci/snapshot_internal.h"
#include "oci/tar.h"

#define RUNS_MAX 16384 /* their map fits CC_TAR_PAX_BYTES_MAX */
#define UNSYNCED_FILES_MAX 16

static char chunk[CHUNK_BYTES];
static const char zeros[2 * CC_TAR_BLOCK_BYTES];

static void put(int out, const void *bytes, size_t count) {
    if (!write_all(out, bytes, count))
        die("export: write: %m");
}

static void put_header(int out, const struct cc_tar_entry *entry) {
    struct cc_buf header cc_cleanup(cc_buf_done);
    struct cc_err err;
    cc_buf_init(&header, 2 * CC_TAR_PAX_BYTES_MAX);
    if (cc_tar_write_header(&header, entry, 0, &err))
        die("export: %s: %s", entry->name, err.msg);
    put(out, header.data, header.len);
}

static void export_file(int out, int folder, const char *directory, const char *name) {
    struct cc_layered_file file cc_cleanup(cc_layered_close);
    struct cc_segment *runs cc_cleanup(cc_free_p) = NULL;
    json_t *map cc_cleanup(cc_json_decref_p) = json_array();
    struct cc_err err;
    size_t count = 0;
    /* A guest decides how fragmented its files are, and must not be able to fail the export. */
    if (cc_layered_open(folder, name, &file, &err) || cc_layered_runs(&file, 0, RUNS_MAX, &runs, &count, &err))
        die("export: %s/%s: %s", directory, name, err.msg);
    struct cc_tar_entry entry = {
        .name = name, .is_regular = true, .mode = 0640, .sparse_size = file.extents.file_bytes};
    for (size_t i = 0; i < count; i++) {
        entry.size += runs[i].length;
        cc_json_append_new(map,
                           json_pack("{s:I,s:I}", "o", (json_int_t)runs[i].offset, "l", (json_int_t)runs[i].length));
    }
    char *text cc_cleanup(cc_free_p) = cc_json_dump(map);
    entry.sparse_map = entry.size < entry.sparse_size ? text : NULL;
    put_header(out, &entry);
    for (size_t i = 0; i < count; i++) {
        for (int64_t done = 0; done < runs[i].length;) {
            size_t part = (size_t)MIN(runs[i].length - done, CHUNK_BYTES);
            if (cc_layered_read(&file, runs[i].offset + done, chunk, part, &err))
                die("export: %s/%s: %s", directory, name, err.msg);
            put(out, chunk, part);
            done += (int64_t)part;
        }
    }
    put(out, zeros, cc_tar_padding(entry.size));
}

void archive_export(int out, json_t *envelope, const char *directory) {
    int folder cc_cleanup(cc_fd_close_p) = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist names;
    struct cc_err err;
    if (folder < 0)
        die("export: open %s: %m", directory);
    if (cc_layered_list(folder, &arena, &names, &err))
        die("export: %s: %s", directory, err.msg);
    json_t *files = json_object_get(envelope, "files");
    for (size_t i = 0; files && i < names.count; i++)
        cc_json_append_new(files, json_string(names.items[i]));
    char *text cc_cleanup(cc_free_p) = json_dumps(envelope, JSON_INDENT(2));
    int64_t size = (int64_t)strlen(text) + 1;
    put_header(out, &(struct cc_tar_entry){.name = ENVELOPE_FILE, .is_regular = true, .mode = 0644, .size = size});
    put(out, text, strlen(text));
    put(out, "\n", 1);
    put(out, zeros, cc_tar_padding(size));
    for (size_t i = 0; i < names.count; i++)
        export_file(out, folder, directory, names.items[i]);
    put(out, zeros, sizeof zeros);
}

struct import {
    int directory;
    bool takes_changes, has_end;
    size_t entries;
    int64_t bytes;
    struct cc_buf envelope;
    int unsynced[UNSYNCED_FILES_MAX]; /* the descriptors of complete files */
    size_t unsynced_count;
    /* The current entry. */
    bool is_envelope, is_change;
    int file; /* -1: its data goes to no file */
    struct cc_arena arena;
    struct cc_file_layout layout;
    size_t next_run;
    int64_t left_in_run;
    int64_t at, submitted; /* offsets in the file: of the next write, and up to which the disk has been given it */
};

/* Only a file that can become a base gets hashes. They are never imported: they describe one inode. */
static int create_hashes(const struct import *import, const char *name, struct cc_err *err) {
    char *entry cc_cleanup(cc_free_p) = cc_xasprintf("%s" CC_LAYERED_HASHES, name);
    if (!cc_layered_owner(entry))
        return 0;
    int fd cc_cleanup(cc_fd_close_p) = openat(import->directory, entry, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    return fd < 0 ? cc_err_errno(err, errno, "create \"%s\"", entry) : 0;
}

static int begin_entry(struct import *import, const struct cc_tar_entry *entry, struct cc_err *err) {
    const char *slash = strrchr(entry->name, '/'), *name = slash ? slash + 1 : entry->name, *map = entry->sparse_map;
    int64_t size = map ? entry->sparse_size : entry->size;
    if (++import->entries > ARCHIVE_ENTRIES_MAX || size < 0 || size > ARCHIVE_BYTES_MAX - import->bytes)
        return cc_err_set(err, CC_LIMIT, "the archive has more than %d entries or 16 TiB", ARCHIVE_ENTRIES_MAX);
    import->bytes += size;
    import->is_envelope = entry->is_regular && cc_text_equal(name, ENVELOPE_FILE);
    if (!entry->is_regular || import->is_envelope)
        return 0;
    if (!cc_utf8_is_valid(name, strlen(name)))
        return cc_err_set(err, CC_PROTOCOL, "an entry's name is not UTF-8");
    const char *owner = cc_layered_owner(name);
    if (owner && cc_text_equal(name + strlen(owner), CC_LAYERED_HASHES)) /* 0.5.0 exports every file of a folder */
        return 0;
    import->is_change = owner && import->takes_changes && !cc_text_ends_with(name, CC_LAYERED_BASE);
    if (owner && !import->is_change)
        return cc_err_set(err, CC_PROTOCOL,
                          "\"%s\" is part of a layered file; export the snapshot with the release that saved it", name);
    int rc = cc_file_layout_parse(map, size, entry->size, &import->arena, &import->layout, err);
    if (rc == 0)
        rc = create_hashes(import, owner ? owner : name, err);
    if (rc)
        return rc;
    import->next_run = 0;
    import->left_in_run = import->submitted = 0;
    import->file = openat(import->directory, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return import->file < 0 || ftruncate(import->file, size) ? cc_err_errno(err, errno, "create \"%s\"", name) : 0;
}

static int write_data(struct import *import, const char *data, size_t count, struct cc_err *err) {
    if (import->is_envelope && cc_buf_append(&import->envelope, data, count))
        return cc_buf_check(&import->envelope, ENVELOPE_FILE, err);
    while (import->file >= 0 && count > 0) {
        if (import->left_in_run == 0) {
            const struct cc_segment *run = &import->layout.segments[import->next_run++];
            import->left_in_run = run->length;
            import->at = run->offset;
            if (lseek(import->file, run->offset, SEEK_SET) < 0)
                return cc_err_errno(err, errno, "seek");
        }
        size_t part = MIN(count, (size_t)import->left_in_run);
        if (!write_all(import->file, data, part))
            return cc_err_errno(err, errno, "write");
        import->left_in_run -= (int64_t)part;
        import->at += (int64_t)part;
        if (!import->is_change)
            write_behind(import->file, &import->submitted, import->at);
        data += part;
        count -= part;
    }
    return 0;
}

static void close_entry(struct import *import) {
    cc_fd_close_p(&import->file);
    import->at = 0;
    cc_arena_done(&import->arena);
}

/* Closes all of them. rc: the result so far; after an error nothing is synced. */
static int sync_complete_files(struct import *import, int rc, struct cc_err *err) {
    for (size_t i = 0; i < import->unsynced_count; i++) {
        if (rc == 0 && fsync(import->unsynced[i]))
            rc = cc_err_errno(err, errno, "fsync");
        cc_fd_close(import->unsynced[i]);
    }
    import->unsynced_count = 0;
    return rc;
}

/* The disk writes the rest of a file while the next one arrives. A sync here would stall the download. */
static int end_entry(struct import *import, struct cc_err *err) {
    if (import->file >= 0 && !import->is_change) {
        sync_file_range(import->file, import->submitted, 0, SYNC_FILE_RANGE_WRITE);
        import->unsynced[import->unsynced_count++] = import->file;
        import->file = -1;
    }
    close_entry(import);
    return import->unsynced_count == UNSYNCED_FILES_MAX ? sync_complete_files(import, 0, err) : 0;
}

/* Returns 0 when the reader needs more input, or has reached the end. */
static int read_events(struct import *import, struct cc_tar_reader *reader, struct cc_err *err) {
    for (;;) {
        enum cc_tar_event event;
        const char *data;
        size_t count;
        int rc = cc_tar_reader_next(reader, &event, &data, &count, err);
        import->has_end = rc == 0 && event == CC_TAR_END;
        if (rc || import->has_end || event == CC_TAR_NEED_INPUT)
            return rc;
        if (event == CC_TAR_ENTRY)
            rc = begin_entry(import, cc_tar_reader_entry(reader), err);
        else if (event == CC_TAR_DATA)
            rc = write_data(import, data, count, err);
        else
            rc = end_entry(import, err);
        if (rc)
            return rc;
    }
}

/* Reads end at multiples of the chunk in the file, because the kernel gives only aligned writes large pages. */
static unsigned next_read_bytes(const struct import *import) {
    return (unsigned)(CHUNK_BYTES - import->at % CHUNK_BYTES);
}

/* Also reads what follows the end marker, so that the writer can finish. */
static int read_entries(struct import *import, gzFile input, struct cc_err *err) {
    struct cc_tar_reader *reader cc_cleanup(cc_tar_reader_free_p) = cc_tar_reader_new();
    for (int got; (got = gzread(input, chunk, next_read_bytes(import))) != 0;) {
        if (got < 0)
            return cc_err_set(err, CC_PROTOCOL, "damaged input");
        if (import->has_end)
            continue;
        cc_tar_reader_feed(reader, chunk, (size_t)got);
        int rc = read_events(import, reader, err);
        if (rc)
            return rc;
    }
    return 0;
}

static int read_envelope(const struct import *import, json_t **ret_envelope, struct cc_err *err) {
    json_t *envelope cc_cleanup(cc_json_decref_p) = NULL;
    if (cc_json_parse(import->envelope.data, import->envelope.len, import->envelope.limit, &envelope, NULL) ||
        !json_is_object(cc_json_member(envelope, "config")))
        return cc_err_set(err, CC_PROTOCOL, ENVELOPE_FILE " is missing or malformed");
    long long version = cc_json_int(envelope, "version", 0);
    if (version != 1)
        return cc_err_set(err, CC_PROTOCOL, "unsupported snapshot archive version %lld", version);
    const json_t *files = cc_json_member(envelope, "files");
    for (size_t i = 0; i < json_array_size(files); i++) {
        const char *name = cc_text_or(json_string_value(json_array_get(files, i)), "");
        if (strchr(name, '/') || faccessat(import->directory, name, F_OK, 0))
            return cc_err_set(err, CC_PROTOCOL, ENVELOPE_FILE " lists %s, which the archive lacks", name);
    }
    if (!import->has_end)
        return cc_err_set(err, CC_PROTOCOL, "the archive is truncated");
    *ret_envelope = cc_take(envelope);
    return 0;
}

static int import_into(int take_input, const char *directory, bool takes_changes, json_t **ret_envelope,
                       struct cc_err *err) {
    gzFile input = gzdopen(take_input, "rb"); /* reads plain input too */
    struct import import = {
        .directory = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC), .takes_changes = takes_changes, .file = -1};
    cc_buf_init(&import.envelope, ARCHIVE_ENVELOPE_BYTES_MAX);
    int rc = import.directory < 0 ? cc_err_errno(err, errno, "open %s", directory) : read_entries(&import, input, err);
    rc = sync_complete_files(&import, rc, err);
    if (rc == 0)
        rc = read_envelope(&import, ret_envelope, err);
    close_entry(&import);
    cc_fd_close(import.directory);
    cc_buf_done(&import.envelope);
    gzclose(input);
    return rc;
}

json_t *archive_finish(const json_t *envelope, const char *directory) {
    int folder cc_cleanup(cc_fd_close_p) = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const char *name;
    json_t *digest;
    json_object_foreach (cc_json_member(envelope, CC_ENVELOPE_FILE_DIGESTS), name, digest)
        if (json_is_string(digest))
            cc_base_hashes_store_digest(folder, name, json_string_value(digest));
    return json_incref(cc_json_member(envelope, "config"));
}

int archive_import(int take_input, const char *directory, json_t **ret_config, struct cc_err *err) {
    json_t *envelope cc_cleanup(cc_json_decref_p) = NULL;
    int rc = import_into(take_input, directory, false, &envelope, err);
    if (rc == 0)
        *ret_config = archive_finish(envelope, directory);
    return rc;
}

int archive_import_changes(int take_input, const char *directory, json_t **ret_envelope, struct cc_err *err) {
    return import_into(take_input, directory, true, ret_envelope, err);
}
