#include "store/migration.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "host/files.h"
#include "host/sync.h"
#include "host/util.h"
#include "store/store.h"

#define SUFFIX ".layered"

static int is_layered(const struct dirent *entry) {
    return cc_text_ends_with(entry->d_name, SUFFIX);
}

/* A release that did not see this snapshot has saved another of its name, in place of replacing it. */
static bool is_replaced(const json_t *snapshot, const json_t *visible) {
    size_t index;
    json_t *other;
    json_array_foreach (visible, index, other)
        if (cc_text_equal(cc_json_text(other, "name"), cc_json_text(snapshot, "name")) &&
            !cc_text_equal(cc_json_text(other, "id"), cc_json_text(snapshot, "id")) && !cc_json_bool(other, "pending"))
            return true;
    return false;
}

/* Damaged records are left out here, so that they stop only the verbs that need them. */
static json_t *readable_records(const char *directory) {
    json_t *files cc_cleanup(cc_json_decref_p) = list_files(directory), *records = json_array(), *file;
    size_t index;
    json_array_foreach (files, index, file) {
        char path[PATH_BYTES];
        path_of(path, "%s/%s", directory, json_string_value(file));
        if (cc_text_ends_with(path, ".json"))
            json_array_append_new(records, json_load_file(path, 0, NULL));
    }
    return records;
}

static void migrate(const char *directory, const char *file, const json_t *visible) {
    char from[PATH_BYTES], to[PATH_BYTES];
    char *id cc_cleanup(cc_free_p) = cc_xstrndup(file, strlen(file) - strlen(SUFFIX));
    path_of(from, "%s/%s", directory, file);
    path_of(to, "%s/%s.json", directory, id);
    json_t *snapshot cc_cleanup(cc_json_decref_p) = json_load_file(from, 0, NULL);
    if (snapshot && is_replaced(snapshot, visible)) {
        /* It is then removed like a snapshot whose save was interrupted. */
        cc_json_set_text(snapshot, "name", id);
        json_object_set_new(snapshot, "pending", json_true());
        store_save("snapshots", id, snapshot);
        if (unlink(from))
            die("remove %s: %m", from);
    } else if (rename(from, to) && errno != ENOENT) { /* another process may have migrated it */
        die("write %s: %m", to);
    }
    sync_path(directory);
}

void store_migrate(void) {
    char directory[PATH_BYTES];
    struct dirent **entries = NULL;
    path_of(directory, "%s/%s/snapshots", root_dir(), store_name());
    int count = scandir(directory, &entries, is_layered, NULL);
    if (count < 0 && errno != ENOENT && errno != EACCES) /* without access, a later read fails */
        die("list %s: %m", directory);
    if (count > 0) {
        store_lock();
        json_t *visible cc_cleanup(cc_json_decref_p) = readable_records(directory);
        for (int i = 0; i < count; i++) {
            migrate(directory, entries[i]->d_name, visible);
            free(entries[i]);
        }
        store_unlock();
    }
    free(entries);
}
