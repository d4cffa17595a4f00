#include "cli/snapshot.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "cli/arguments.h"
#include "cli/backend.h"
#include "cli/vm_record.h"
#include "host/files.h"
#include "host/monitor.h"
#include "host/sync.h"
#include "host/util.h"
#include "store/archive.h"
#include "store/draft_import.h"
#include "store/store.h"

#define NAME_PATTERN "^[a-zA-Z0-9][a-zA-Z0-9._:/-]{0,62}$"
#define SEAL "draft_seal" /* only the record of a draft has this field */

void snapshot_dir(char path[PATH_BYTES], const json_t *snapshot) {
    path_of(path, "%s/snapshot/localfile/%s", root_dir(), cc_json_text(snapshot, "id"));
}

static json_t *snapshot_finished(const char *verb, const char *reference) {
    json_t *snapshot = store_resolve("snapshots", reference);
    if (!snapshot || cc_json_bool(snapshot, "pending"))
        die("%s: snapshot not found", verb);
    return snapshot;
}

static int lock_fd = -1;

void snapshot_unlock(void) {
    cc_fd_close_p(&lock_fd);
}

bool snapshot_lock(const json_t *snapshot, int operation) {
    char path[PATH_BYTES];
    snapshot_dir(path, snapshot);
    snapshot_unlock();
    lock_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (lock_fd < 0 && errno != ENOENT)
        die("open %s: %m", path);
    return lock_fd < 0 || lock_file(lock_fd, operation);
}

json_t *snapshot_open(const char *verb, const char *reference) {
    json_t *before cc_cleanup(cc_json_decref_p) = snapshot_finished(verb, reference);
    if (json_object_get(before, SEAL))
        die("%s: %s is a draft, which only `snapshot import --onto` can use", verb, reference);
    snapshot_lock(before, LOCK_SH);
    return snapshot_finished(verb, cc_json_text(before, "id"));
}

/* A pending record reserves the name: a killed save or import leaves it behind. */
static json_t *reserve(const char *name, bool is_save, char ret_files[PATH_BYTES]) {
    if (!matches(NAME_PATTERN, name))
        die("snapshot name \"%s\" is invalid: must match %s (max 63 chars)", name, NAME_PATTERN);
    store_lock();
    json_t *taken = store_resolve("snapshots", name);
    if (taken && cc_text_equal(cc_json_text(taken, "name"), name)) {
        const char *id = cc_json_text(taken, "id");
        if (is_save && !cc_json_bool(taken, "pending"))
            die("snapshot name \"%s\" already exists", name);
        die("snapshot name \"%s\" already in use by %s", name, id);
    }
    json_decref(taken);
    json_t *snapshot = json_object();
    char *id cc_cleanup(cc_free_p) = new_id(), *now cc_cleanup(cc_free_p) = now_text();
    cc_json_set_text(snapshot, "id", id);
    cc_json_set_text(snapshot, "name", name);
    cc_json_set_text(snapshot, "created_at", now);
    cc_json_set_bool(snapshot, "pending", true);
    store_save("snapshots", id, snapshot);
    snapshot_dir(ret_files, snapshot);
    make_dirs(ret_files);
    snapshot_lock(snapshot, LOCK_SH);
    store_unlock();
    return snapshot;
}

static void finish(json_t *snapshot) {
    json_object_del(snapshot, "pending");
    store_lock();
    store_save("snapshots", cc_json_text(snapshot, "id"), snapshot);
    store_unlock();
}

void settings_inherit(json_t *to, const json_t *from) {
    static const char *const settings[] = {
        "cpu",          "memory",        "storage",   "queue_size",   "disk_queue_size", "image",
        "image_digest", "image_type",    "network",   "no_direct_io", "no_watchdog",     "no_balloon",
        "windows",      "shared_memory", "hugepages", "mergeable",    "mounts"};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(settings); i++) {
        json_t *value = json_object_get(from, settings[i]);
        if (value && !json_object_get(to, settings[i]))
            json_object_set(to, settings[i], value);
    }
}

/* A snapshot has the whole configuration of its VM but the name, also the CPU policy that no clone inherits. */
static void describe(json_t *snapshot, const json_t *vm, const char *description) {
    const json_t *nics = json_object_get(vm, "network_configs");
    json_object_update_missing(snapshot, json_object_get(vm, "config"));
    cc_json_set_text(snapshot, "hypervisor", cc_json_text(vm, "hypervisor"));
    if (!cc_text_is_empty(description))
        cc_json_set_text(snapshot, "description", description);
    if (json_array_size(nics) > 0)
        cc_json_set_int(snapshot, "nics", (int64_t)json_array_size(nics));
}

static void sync_files(const char *directory) {
    json_t *names cc_cleanup(cc_json_decref_p) = list_files(directory);
    for (size_t i = 0; i < json_array_size(names); i++) {
        char path[PATH_BYTES];
        path_of(path, "%s/%s", directory, json_string_value(json_array_get(names, i)));
        sync_path(path);
    }
    sync_path(directory);
}

/* Drops the ids of removed snapshots, or checkpoints would grow the record without bound. */
static void add_snapshot_id(json_t *vm, const json_t *snapshot) {
    json_t *ids = json_pack("{s:{}}", cc_json_text(snapshot, "id")), *value;
    const char *id;
    json_object_foreach (json_object_get(vm, "snapshot_ids"), id, value) {
        json_t *earlier cc_cleanup(cc_json_decref_p) = store_load("snapshots", id);
        if (earlier)
            json_object_set(ids, id, value);
    }
    cc_json_set_new(vm, "snapshot_ids", ids);
    vm_save(vm, "running");
}

static const json_t *paused_vm;

/* A capture that fails resumes its guest. */
static void resume_at_exit(void) {
    if (paused_vm && !guest_resume(paused_vm))
        fprintf(stderr, "vm %s may still be paused; `vm start` resumes it\n", vm_name(paused_vm));
}

static void resume(const json_t *vm) {
    if (!guest_resume(vm))
        die("save: vm %s cannot be resumed: %s", vm_name(vm), monitor_error());
}

void snapshot_capture(json_t *vm, const char *name, const char *description, bool stays_paused) {
    char files[PATH_BYTES];
    if (!vm_is_running(vm))
        die("%s: vm %s is not running", stays_paused ? "hibernate" : "save", cc_json_text(vm, "id"));
    json_t *snapshot cc_cleanup(cc_json_decref_p) = reserve(cc_text_or(name, cc_json_text(vm, "id")), true, files);
    describe(snapshot, vm, description);
    /* Only SIGKILL leaves a guest paused. */
    signal(SIGTERM, SIG_IGN);
    signal(SIGINT, SIG_IGN);
    signal(SIGHUP, SIG_IGN);
    atexit(resume_at_exit);
    paused_vm = vm;
    bool rebases = guest_capture(vm, snapshot, files, stays_paused);
    if (!stays_paused && !rebases)
        resume(vm);
    sync_files(files);
    add_snapshot_id(vm, snapshot);
    finish(snapshot);
    if (rebases) {
        guest_rebase(vm, files);
        resume(vm);
    }
    paused_vm = NULL;
}

int snapshot_save(struct arguments *arguments) {
    const char *name = take_option(arguments, "--name"), *description = take_option(arguments, "--description");
    expect_words(arguments, 1, "snapshot save [flags] VM");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve_locked("save: ", arguments->words[0]);
    snapshot_capture(vm, name, description, false);
    return 0;
}

int snapshot_inspect(struct arguments *arguments) {
    expect_words(arguments, 1, "snapshot inspect SNAPSHOT");
    json_t *snapshot cc_cleanup(cc_json_decref_p) = snapshot_finished("inspect", arguments->words[0]);
    print_json(snapshot);
    return 0;
}

int snapshot_list(struct arguments *arguments) {
    take_option(arguments, "--format");
    expect_words(arguments, 0, "snapshot list -o json");
    json_t *all cc_cleanup(cc_json_decref_p) = store_list("snapshots");
    for (size_t i = json_array_size(all); i-- > 0;)
        if (cc_json_bool(json_array_get(all, i), "pending"))
            json_array_remove(all, i);
    print_json(all);
    return 0;
}

int snapshot_export(struct arguments *arguments) {
    if (!cc_text_equal(cc_text_or(take_option(arguments, "--output"), "-"), "-"))
        die("export: only `--output -` is supported; redirect stdout to the file");
    expect_words(arguments, 1, "snapshot export SNAPSHOT -o -");
    json_t *snapshot cc_cleanup(cc_json_decref_p) = snapshot_open("export", arguments->words[0]);
    char path[PATH_BYTES];
    snapshot_dir(path, snapshot);
    json_t *config cc_cleanup(cc_json_decref_p) = json_copy(snapshot);
    json_object_del(config, "created_at");
    json_t *envelope cc_cleanup(cc_json_decref_p) =
        json_pack("{s:i,s:O,s:[]}", "version", 1, "config", config, "files");
    archive_export(STDOUT_FILENO, envelope, path);
    return 0;
}

static int import_onto(const json_t *draft, const char *files, json_t **ret_config, struct cc_err *err) {
    char path[PATH_BYTES];
    snapshot_dir(path, draft);
    json_t *envelope cc_cleanup(cc_json_decref_p) = NULL;
    int rc = archive_import_changes(dup(STDIN_FILENO), files, &envelope, err);
    if (rc == 0)
        rc = draft_patch(path, json_object_get(draft, SEAL), files, err);
    if (rc == 0)
        *ret_config = archive_finish(envelope, files);
    return rc;
}

int snapshot_import(struct arguments *arguments) {
    const char *name = take_option(arguments, "--name"), *description = take_option(arguments, "--description");
    const char *onto = take_option(arguments, "--onto");
    bool is_draft = take_flag(arguments, "--draft");
    expect_words(arguments, 0, "snapshot import --name NAME < ARCHIVE");
    char path[PATH_BYTES];
    struct cc_err err;
    json_t *draft cc_cleanup(cc_json_decref_p) = onto ? snapshot_finished("import", onto) : NULL;
    if (draft && !json_object_get(draft, SEAL))
        die("import: %s is not a draft", onto);
    json_t *snapshot cc_cleanup(cc_json_decref_p) = reserve(name ? name : "imported", false, path);
    json_t *config cc_cleanup(cc_json_decref_p) = NULL;
    if (draft ? import_onto(draft, path, &config, &err) : archive_import(dup(STDIN_FILENO), path, &config, &err))
        die("import: %s", err.msg);
    sync_path(path);
    /* The id is new and the name the caller's, whatever the envelope says. */
    json_object_del(config, SEAL);
    json_object_update_missing(snapshot, config);
    if (is_draft)
        cc_json_set_new(snapshot, SEAL, draft_seal(path));
    if (!cc_text_is_empty(description))
        cc_json_set_text(snapshot, "description", description);
    finish(snapshot);
    return 0;
}
