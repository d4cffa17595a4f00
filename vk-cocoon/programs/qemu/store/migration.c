#include "store/migration.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "base/json.h"
#include "base/text.h"
#include "host/files.h"
#include "host/sync.h"
#include "host/util.h"
#include "store/store.h"

static int is_layered(const struct dirent *entry) {
    return cc_text_ends_with(entry->d_name, ".layered");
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

static void migrate(const char *directory, const char *file, const json_t *visible) {
    char from[PATH_BYTES], to[PATH_BYTES];
    path_of(from, "%s/%s", directory, file);
    json_t *snapshot cc_cleanup(cc_json_decref_p) = read_json(from);
    const char *id = cc_json_text(snapshot, "id");
    if (!snapshot) /* another process has migrated it */
        return;
    if (!is_id(cc_text_or(id, "")))
        die("read %s: the record has no valid id", from);
    path_of(to, "%s/%s.json", directory, id);
    if (is_replaced(snapshot, visible)) {
        /* It is then removed like a snapshot whose save was interrupted. */
        cc_json_set_text(snapshot, "name", id);
        json_object_set_new(snapshot, "pending", json_true());
        store_save("snapshots", id, snapshot);
        if (unlink(from))
            die("remove %s: %m", from);
    } else if (rename(from, to)) {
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
        json_t *visible cc_cleanup(cc_json_decref_p) = store_list("snapshots");
        for (int i = 0; i < count; i++) {
            migrate(directory, entries[i]->d_name, visible);
            free(entries[i]);
        }
        store_unlock();
    }
    free(entries);
}
