/* If a killed save, hibernate or import leaves a partial snapshot, the next of those removes it. So does `gc`, which
 * the agent runs a minute after its start. If a hibernate was killed before it ended its guest, `vm start` removes
 * its snapshot. */
#include "machine/removal.h"

#include <sys/file.h>

#include "base/json.h"
#include "base/text.h"
#include "cli/arguments.h"
#include "cli/backend.h"
#include "cli/snapshot.h"
#include "host/files.h"
#include "host/util.h"
#include "machine/disk.h"
#include "store/store.h"

/* The record of the snapshot whose files are being removed. A directory that merely lacks a record is never removed. */
#define REMOVED "removed-snapshot"

static void remove_files(const json_t *snapshot) {
    char path[PATH_BYTES];
    snapshot_dir(path, snapshot);
    remove_tree(path);
}

/* The host is locked. */
static void finish_removal(void) {
    json_t *snapshot cc_cleanup(cc_json_decref_p) = store_load(".", REMOVED);
    char trash[PATH_BYTES];
    path_of(trash, "%s/snapshot/trash", root_dir()); /* from an interrupted removal by 0.4.0 */
    remove_tree(trash);
    if (!snapshot)
        return;
    remove_files(snapshot);
    store_delete(".", REMOVED);
}

/* The host is locked. The record goes first, so that no snapshot ever lacks files. This works without free space. */
static void discard(const json_t *snapshot) {
    const char *id = cc_json_text(snapshot, "id");
    finish_removal();
    if (store_move("snapshots", id, ".", REMOVED)) {
        finish_removal();
    } else {
        store_delete("snapshots", id);
        remove_files(snapshot);
    }
}

void remove_abandoned_snapshots(void) {
    snapshot_unlock();
    store_unlock();
    store_lock();
    finish_removal();
    json_t *all cc_cleanup(cc_json_decref_p) = store_list("snapshots"), *snapshot;
    size_t index;
    json_array_foreach (all, index, snapshot)
        if (cc_json_bool(snapshot, "pending") && snapshot_lock(snapshot, LOCK_EX | LOCK_NB))
            discard(snapshot);
    store_unlock();
}

void remove_snapshots_sharing(const char *directory) {
    json_t *all cc_cleanup(cc_json_decref_p) = disk_is_shared(directory) ? store_list("snapshots") : NULL, *snapshot;
    size_t index;
    json_array_foreach (all, index, snapshot) {
        char files[PATH_BYTES];
        snapshot_dir(files, snapshot);
        if (cc_json_bool(snapshot, "pending") || !disk_is_shared_with(directory, files))
            continue;
        store_unlock();
        snapshot_lock(snapshot, LOCK_EX);
        store_lock();
        discard(snapshot);
        store_unlock();
    }
}

int snapshot_remove(struct arguments *arguments) {
    expect_words(arguments, 1, "snapshot rm SNAPSHOT");
    store_lock();
    json_t *snapshot cc_cleanup(cc_json_decref_p) = store_resolve("snapshots", arguments->words[0]);
    if (!snapshot)
        die("rm: resolve \"%s\": snapshot not found", arguments->words[0]);
    if (!snapshot_lock(snapshot, LOCK_EX | LOCK_NB))
        die("rm: snapshot %s is in use by an active clone, export, import or save; try again", arguments->words[0]);
    discard(snapshot);
    store_unlock();
    return 0;
}
