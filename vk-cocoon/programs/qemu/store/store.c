#include "store/store.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "host/files.h"
#include "host/sync.h"
#include "host/util.h"

static const char *folder;
static int lock_fd = -1;

void store_init(const char *name) {
    folder = name;
}

const char *store_name(void) {
    return folder;
}

const char *root_dir(void) {
    return env_or("COCOON_ROOT_DIR", "/var/lib/cocoon");
}

const char *run_dir(void) {
    static char path[PATH_BYTES];
    path_of(path, "%s", env_or("COCOON_RUN_DIR", ""));
    if (!*path)
        path_of(path, "%s/run", root_dir());
    return path;
}

void store_dir(char path[PATH_BYTES], const char *kind) {
    path_of(path, "%s/%s/%s", root_dir(), folder, kind);
    make_dirs(path);
}

void store_lock(void) {
    char path[PATH_BYTES];
    store_dir(path, ".");
    lock_fd = open_file(path, "lock", O_RDWR | O_CREAT);
    lock_file(lock_fd, LOCK_EX);
}

void store_unlock(void) {
    close(lock_fd);
    lock_fd = -1;
}

static void record_path(char path[PATH_BYTES], const char *kind, const char *id) {
    path_of(path, "%s/%s/%s/%s.json", root_dir(), folder, kind, id);
}

json_t *store_load(const char *kind, const char *id) {
    char path[PATH_BYTES];
    record_path(path, kind, id);
    return read_json(path);
}

void store_save(const char *kind, const char *id, json_t *record) {
    char directory[PATH_BYTES], path[PATH_BYTES], temporary[PATH_BYTES];
    store_dir(directory, kind);
    record_path(path, kind, id);
    path_of(temporary, "%s.%d", path, (int)getpid());
    /* One that could not be read back would fail every list. */
    if (json_dumpb(record, NULL, 0, JSON_INDENT(2)) >= JSON_FILE_BYTES_MAX)
        die("write %s: the record is larger than %zu bytes", path, JSON_FILE_BYTES_MAX);
    if (json_dump_file(record, temporary, JSON_INDENT(2))) {
        int cause = errno;
        unlink(temporary);
        die("write %s: %s", path, strerror(cause));
    }
    sync_path(temporary);
    if (rename(temporary, path))
        die("write %s: %m", path);
    sync_path(directory);
}

void store_delete(const char *kind, const char *id) {
    char path[PATH_BYTES];
    record_path(path, kind, id);
    if (unlink(path) && errno != ENOENT)
        die("remove %s: %m", path);
    store_dir(path, kind);
    sync_path(path);
}

bool store_move(const char *kind, const char *id, const char *new_kind, const char *new_id) {
    char from[PATH_BYTES], to[PATH_BYTES];
    record_path(from, kind, id);
    record_path(to, new_kind, new_id);
    if (rename(from, to))
        return false;
    store_dir(to, new_kind);
    sync_path(to);
    store_dir(from, kind);
    sync_path(from);
    return true;
}

static int by_creation(const void *a, const void *b) {
    const char *first = cc_json_text(*(json_t *const *)a, "created_at");
    const char *second = cc_json_text(*(json_t *const *)b, "created_at");
    return strcmp(first ? first : "", second ? second : "");
}

json_t *store_list(const char *kind) {
    char path[PATH_BYTES];
    path_of(path, "%s/%s/%s", root_dir(), folder, kind);
    json_t *all = json_array();
    DIR *directory = opendir(path);
    if (!directory && errno != ENOENT)
        die("list %s: %m", path);
    if (!directory)
        return all;
    json_t **records = NULL;
    size_t count = 0;
    for (struct dirent *entry; (entry = readdir(directory));) {
        const char *suffix = strrchr(entry->d_name, '.');
        if (!cc_text_equal(suffix, ".json"))
            continue;
        char *id cc_cleanup(cc_free_p) = cc_xstrndup(entry->d_name, (size_t)(suffix - entry->d_name));
        json_t *record = store_load(kind, id);
        if (!record) /* deleted meanwhile */
            continue;
        records = cc_xrealloc(records, (count + 1) * sizeof *records);
        records[count++] = record;
    }
    closedir(directory);
    if (count)
        qsort(records, count, sizeof *records, by_creation);
    for (size_t i = 0; i < count; i++)
        json_array_append_new(all, records[i]);
    free(records);
    return all;
}

static const char *name_of(const char *kind, const json_t *record) {
    return strcmp(kind, "vms") == 0 ? cc_json_text(cc_json_member(record, "config"), "name")
                                    : cc_json_text(record, "name");
}

json_t *store_resolve(const char *kind, const char *reference) {
    json_t *by_id cc_cleanup(cc_json_decref_p) = is_id(reference) ? store_load(kind, reference) : NULL;
    if (by_id && cc_text_equal(cc_json_text(by_id, "id"), reference))
        return json_incref(by_id);
    json_t *all cc_cleanup(cc_json_decref_p) = store_list(kind);
    json_t *by_name = NULL, *by_prefix = NULL, *record;
    size_t index, prefixes = 0;
    json_array_foreach (all, index, record) {
        const char *id = cc_json_text(record, "id");
        if (cc_text_equal(id, reference))
            return json_incref(record);
        if (cc_text_equal(name_of(kind, record), reference))
            by_name = record;
        if (strlen(reference) >= 3 && cc_text_starts_with(id, reference)) {
            by_prefix = record;
            prefixes++;
        }
    }
    if (by_name)
        return json_incref(by_name);
    if (prefixes > 1)
        die("ambiguous ref \"%s\": multiple matches", reference);
    return by_prefix ? json_incref(by_prefix) : NULL;
}
