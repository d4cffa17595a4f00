#include "sim.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

#define NAME_PATTERN "^[a-zA-Z0-9][a-zA-Z0-9._:/-]{0,62}$"
#define OLDER_NAME_PATTERN "^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$"

void snapshot_dir(char path[PATH_BYTES], const json_t *snapshot) {
    path_of(path, "%s/snapshot/localfile/%s", root_dir(), cc_json_text(snapshot, "id"));
}

json_t *snapshot_finished(const char *verb, const char *reference) {
    json_t *snapshot = store_resolve("snapshots", reference);
    if (!snapshot || cc_json_bool(snapshot, "pending"))
        die("%s: snapshot not found", verb);
    return snapshot;
}

/* A pending record reserves the name: a killed save or import leaves it behind. The host is locked by the caller. */
static json_t *reserve(const char *name, bool is_save) {
    const char *pattern = profile_is_older() ? OLDER_NAME_PATTERN : NAME_PATTERN;
    if (!matches(pattern, name))
        die("snapshot name \"%s\" is invalid: must match %s (max 63 chars)", name, pattern);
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
        "windows",      "shared_memory", "hugepages", "mergeable"};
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
    if (json_array_size(nics) == 0)
        return;
    cc_json_set_int(snapshot, "nics", (int64_t)json_array_size(nics));
    if (profile_is_older())
        return;
    json_t *mtus = json_array();
    for (size_t i = 0; i < json_array_size(nics); i++)
        json_array_append_new(mtus, json_integer(1500));
    cc_json_set_new(snapshot, "nic_mtus", mtus);
}

static void copy_guest(const json_t *vm, const json_t *snapshot) {
    static const char *const of_the_host[] = {"console.log", "console.pty", "qemu.log"};
    char from[PATH_BYTES], to[PATH_BYTES];
    guest_dir(from, vm);
    snapshot_dir(to, snapshot);
    guest_write_devices(vm);
    copy_files(from, to);
    guest_shell_save(vm, to);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(of_the_host); i++) {
        path_of(from, "%s/%s", to, of_the_host[i]);
        unlink(from);
    }
}

static const json_t *paused_vm;

/* A capture that fails resumes its guest. */
static void resume_at_exit(void) {
    if (paused_vm)
        guest_pause(paused_vm, false);
}

void snapshot_capture(json_t *vm, const char *verb, const char *name, const char *description) {
    if (!guest_is_alive(vm))
        die("%s: vm %s is not running", verb, cc_json_text(vm, "id"));
    store_lock();
    json_t *snapshot cc_cleanup(cc_json_decref_p) = reserve(cc_text_or(name, cc_json_text(vm, "id")), true);
    store_unlock();
    describe(snapshot, vm, description);
    signal(SIGTERM, SIG_IGN); /* only SIGKILL leaves a guest paused */
    atexit(resume_at_exit);
    guest_pause(vm, true);
    paused_vm = vm;
    fault_middle();
    copy_guest(vm, snapshot);
    if (!json_object_get(vm, "snapshot_ids"))
        cc_json_set_new(vm, "snapshot_ids", json_object());
    cc_json_set_new(json_object_get(vm, "snapshot_ids"), cc_json_text(snapshot, "id"), json_object());
    vm_save(vm, "running");
    finish(snapshot);
    paused_vm = NULL;
}

int snapshot_save(struct arguments *arguments) {
    const char *name = take_option(arguments, "--name"), *description = take_option(arguments, "--description");
    expect_words(arguments, 1, "snapshot save [flags] VM");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve_locked("save: ", arguments->words[0]);
    snapshot_capture(vm, "save", name, description);
    guest_pause(vm, false);
    fault_leave();
    return 0;
}

int snapshot_inspect(struct arguments *arguments) {
    expect_words(arguments, 1, "snapshot inspect SNAPSHOT");
    json_t *snapshot cc_cleanup(cc_json_decref_p) = snapshot_finished("inspect", arguments->words[0]);
    fault_leave();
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
    fault_leave();
    if (profile_is_older() && json_array_size(all) == 0)
        puts("No snapshots found.");
    else
        print_json(all);
    return 0;
}

int snapshot_remove(struct arguments *arguments) {
    expect_words(arguments, 1, "snapshot rm SNAPSHOT");
    json_t *snapshot cc_cleanup(cc_json_decref_p) = store_resolve("snapshots", arguments->words[0]);
    if (!snapshot)
        die("rm: resolve \"%s\": snapshot not found", arguments->words[0]);
    char path[PATH_BYTES];
    snapshot_dir(path, snapshot);
    remove_tree(path);
    fault_middle();
    store_lock();
    store_delete("snapshots", cc_json_text(snapshot, "id"));
    store_unlock();
    fault_leave();
    return 0;
}

int snapshot_export(struct arguments *arguments) {
    take_option(arguments, "--output");
    expect_words(arguments, 1, "snapshot export SNAPSHOT -o -");
    json_t *snapshot cc_cleanup(cc_json_decref_p) = snapshot_finished("export", arguments->words[0]);
    char path[PATH_BYTES];
    snapshot_dir(path, snapshot);
    json_t *config cc_cleanup(cc_json_decref_p) = json_copy(snapshot);
    json_object_del(config, "created_at");
    fault_middle();
    archive_export(stdout, config, path);
    fault_leave();
    return 0;
}

int snapshot_import(struct arguments *arguments) {
    const char *name = take_option(arguments, "--name"), *description = take_option(arguments, "--description");
    expect_words(arguments, 0, "snapshot import --name NAME < ARCHIVE");
    store_lock();
    json_t *snapshot cc_cleanup(cc_json_decref_p) = reserve(name ? name : "imported", false);
    store_unlock();
    char path[PATH_BYTES];
    snapshot_dir(path, snapshot);
    make_dirs(path);
    fault_middle();
    json_t *config cc_cleanup(cc_json_decref_p) = archive_import(dup(STDIN_FILENO), path);
    const char *key;
    json_t *value;
    /* The id is new and the name the caller's, whatever the envelope says (contract/05 chapter 5). */
    json_object_foreach (config, key, value) {
        if (strcmp(key, "id") != 0 && strcmp(key, "name") != 0)
            json_object_set(snapshot, key, value);
    }
    if (!cc_text_is_empty(description))
        cc_json_set_text(snapshot, "description", description);
    finish(snapshot);
    fault_leave();
    return 0;
}
