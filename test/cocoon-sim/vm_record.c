/* The record of a VM: what the outside sees of it, its operation lock, and its changes of state. */
#include "sim.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

/* cocoon keeps printing the pid of a dead hypervisor. No process has this one, whereas a dead guest stays a zombie in a
 * container whose init does not reap. */
#define DEAD_PID INT32_MAX

const char *vm_name(const json_t *vm) {
    return cc_text_or(cc_json_text(cc_json_member(vm, "config"), "name"), "");
}

static void show_paths(json_t *shown, const json_t *vm) {
    char directory[PATH_BYTES], path[PATH_BYTES];
    guest_dir(directory, vm);
    path_of(path, "%s/" API_SOCKET, directory);
    cc_json_set_text(shown, "socket_path", path);
    if (!profile_is_older() && console_path(path, vm))
        cc_json_set_text(shown, "console_path", path);
}

static void show_stale(json_t *shown, enum view view) {
    cc_json_set_int(shown, "pid", DEAD_PID);
    if (!profile_is_older()) {
        cc_json_set_text(shown, "state", "stopped");
        cc_json_set_bool(shown, "stale", true);
    } else if (view != VIEW_LIST) {
        cc_json_set_text(shown, "state", "stopped (stale)");
    }
}

json_t *vm_shown(const json_t *vm, enum view view) {
    json_t *copy = json_deep_copy(vm);
    bool stored_running = cc_text_equal(cc_json_text(vm, "state"), "running");
    if (stored_running && !(view == VIEW_CLONE && profile_is_older()))
        show_paths(copy, vm);
    if (!stored_running || view == VIEW_CLONE)
        cc_json_set_int(copy, "pid", 0);
    else if (!guest_is_alive(vm))
        show_stale(copy, view);
    json_object_del(copy, "sim");
    if (!json_array_size(json_object_get(copy, "network_configs")))
        json_object_del(copy, "network_configs");
    return copy;
}

void vm_print(const json_t *vm, enum view view, const char *output) {
    json_t *shown cc_cleanup(cc_json_decref_p) = vm_shown(vm, view);
    if (cc_text_equal(output, "json"))
        print_json(shown);
}

json_t *vm_resolve(const char *prefix, const char *reference) {
    json_t *vm = store_resolve("vms", reference);
    if (!vm)
        die("%svm %s: VM not found", prefix, reference);
    return vm;
}

static void lock_path(char path[PATH_BYTES], const char *id) {
    path_of(path, "%s/sim/locks", root_dir());
    make_dirs(path);
    path_of(path, "%s/sim/locks/%s", root_dir(), id);
}

bool vm_lock(const char *id, bool waits) {
    char path[PATH_BYTES];
    lock_path(path, id);
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0644);
    if (fd >= 0 && flock(fd, waits ? LOCK_EX : LOCK_EX | LOCK_NB) == 0)
        return true; /* the descriptor stays open: the end of the process releases the lock */
    if (errno != EWOULDBLOCK)
        die("lock %s: %s", path, strerror(errno));
    close(fd);
    return false;
}

json_t *vm_resolve_locked(const char *prefix, const char *reference) {
    json_t *before cc_cleanup(cc_json_decref_p) = vm_resolve(prefix, reference);
    vm_lock(cc_json_text(before, "id"), true);
    return vm_resolve(prefix, cc_json_text(before, "id"));
}

void vm_save(json_t *vm, const char *state) {
    char *now cc_cleanup(cc_free_p) = now_text();
    cc_json_set_text(vm, "state", state);
    cc_json_set_text(vm, "updated_at", now);
    store_save("vms", cc_json_text(vm, "id"), vm);
}

json_t *vm_reserve(const char *name) {
    char *id cc_cleanup(cc_free_p) = new_id(), *now cc_cleanup(cc_free_p) = now_text();
    store_lock();
    json_t *taken cc_cleanup(cc_json_decref_p) = store_resolve("vms", name);
    if (taken && strcmp(vm_name(taken), name) == 0)
        die("vm name \"%s\" already exists (id: %s)", name, cc_json_text(taken, "id"));
    vm_lock(id, true);
    json_t *vm = json_object(), *config = json_object();
    cc_json_set_text(vm, "id", id);
    cc_json_set_text(vm, "hypervisor", "cloud-hypervisor");
    cc_json_set_int(vm, "pid", 0);
    cc_json_set_text(config, "name", name);
    cc_json_set_new(vm, "config", config);
    cc_json_set_text(vm, "created_at", now);
    vm_save(vm, "creating");
    store_unlock();
    return vm;
}

void vm_boot(json_t *vm) {
    guest_start(vm);
    char *now cc_cleanup(cc_free_p) = now_text();
    cc_json_set_text(vm, "started_at", now);
    json_object_del(vm, "stopped_at");
    cc_json_set_bool(vm, "first_booted", true);
    vm_save(vm, "running");
}

void vm_mark_stopped(json_t *vm) {
    char *now cc_cleanup(cc_free_p) = now_text();
    cc_json_set_text(vm, "stopped_at", now);
    vm_save(vm, "stopped");
}

void vm_forget(const json_t *vm) {
    char path[PATH_BYTES];
    guest_dir(path, vm);
    remove_tree(path);
    store_delete("vms", cc_json_text(vm, "id"));
    lock_path(path, cc_json_text(vm, "id"));
    unlink(path);
}
