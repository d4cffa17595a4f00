#include "cli/vm_record.h"

#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cli/backend.h"
#include "host/files.h"
#include "host/process.h"
#include "host/util.h"
#include "store/store.h"

/* cocoon keeps printing the pid of a dead hypervisor. No process has this one, whereas a dead guest stays a zombie in a
 * container whose init does not reap. */
#define DEAD_PID INT32_MAX

const char *vm_name(const json_t *vm) {
    return cc_text_or(cc_json_text(cc_json_member(vm, "config"), "name"), "");
}

void vm_set_process(json_t *vm, pid_t pid) {
    cc_json_set_new(vm, store_name(), process_identity(pid));
    cc_json_set_int(vm, "pid", pid);
}

bool guest_is_alive(const json_t *vm) {
    return process_is_alive((pid_t)cc_json_int(vm, "pid", 0), cc_json_member(vm, store_name()));
}

void guest_kill(const json_t *vm) {
    process_kill((pid_t)cc_json_int(vm, "pid", 0), cc_json_member(vm, store_name()));
}

bool vm_is_running(const json_t *vm) {
    return cc_text_equal(cc_json_text(vm, "state"), "running") && guest_is_alive(vm);
}

json_t *vm_shown(const json_t *vm, enum view view) {
    json_t *copy = json_deep_copy(vm);
    bool stored_running = cc_text_equal(cc_json_text(vm, "state"), "running");
    if (!stored_running || view == VIEW_CLONE) {
        cc_json_set_int(copy, "pid", 0);
    } else if (!guest_is_alive(vm)) {
        cc_json_set_int(copy, "pid", DEAD_PID);
        cc_json_set_text(copy, "state", "stopped");
        cc_json_set_bool(copy, "stale", true);
    }
    if (stored_running)
        guest_show(copy, vm, view);
    json_object_del(copy, store_name());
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

bool vm_lock(const char *id, bool waits) {
    char locks[PATH_BYTES];
    store_dir(locks, "locks");
    /* The descriptor stays open: the end of the process releases the lock. */
    return lock_file(open_file(locks, id, O_RDWR | O_CREAT), waits ? LOCK_EX : LOCK_EX | LOCK_NB);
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

json_t *vm_reserve(json_t *config, const char *hypervisor) {
    const char *name = cc_json_text(config, "name");
    char *id cc_cleanup(cc_free_p) = new_id(), *now cc_cleanup(cc_free_p) = now_text();
    store_lock();
    json_t *taken cc_cleanup(cc_json_decref_p) = store_resolve("vms", name);
    if (taken && strcmp(vm_name(taken), name) == 0)
        die("vm name \"%s\" already exists (id: %s)", name, cc_json_text(taken, "id"));
    vm_lock(id, true);
    json_t *vm = json_object();
    cc_json_set_text(vm, "id", id);
    cc_json_set_text(vm, "hypervisor", hypervisor);
    cc_json_set_int(vm, "pid", 0);
    json_object_set(vm, "config", config);
    cc_json_set_text(vm, "created_at", now);
    vm_save(vm, "creating");
    store_unlock();
    return vm;
}

void vm_mark_running(json_t *vm) {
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
    path_of(path, "%s/%s/locks/%s", root_dir(), store_name(), cc_json_text(vm, "id"));
    unlink(path);
}
