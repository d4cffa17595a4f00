/* cli/backend.h for simulated guests, with the half-way points of the shared verbs. */
#include "sim.h"

#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/file.h"
#include "base/json.h"
#include "base/text.h"

void copy_files(const char *from, const char *to) {
    json_t *names cc_cleanup(cc_json_decref_p) = list_files(from);
    make_dirs(to);
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        int in cc_cleanup(cc_fd_close_p) = open_file(from, name, O_RDONLY);
        int out cc_cleanup(cc_fd_close_p) = open_file(to, name, O_WRONLY | O_CREAT | O_TRUNC);
        copy_data(in, out, false, name);
        if (fsync(out))
            die("copy %s: %m", name);
    }
}

static void show_paths(json_t *shown, const json_t *vm) {
    char directory[PATH_BYTES], path[PATH_BYTES];
    guest_dir(directory, vm);
    path_of(path, "%s/" API_SOCKET, directory);
    cc_json_set_text(shown, "socket_path", path);
    if (!profile_is_older() && console_path(path, vm))
        cc_json_set_text(shown, "console_path", path);
}

void guest_show(json_t *shown, const json_t *vm, enum view view) {
    if (view != VIEW_CLONE || !profile_is_older())
        show_paths(shown, vm);
    if (profile_is_older() && json_object_del(shown, "stale") == 0)
        cc_json_set_text(shown, "state", view == VIEW_LIST ? "running" : "stopped (stale)");
}

void vm_boot(json_t *vm) {
    guest_start(vm);
    vm_mark_running(vm);
}

void guest_boot(json_t *vm) {
    fault_middle();
    guest_make_files(vm, 1);
    vm_boot(vm);
}

/* A restore replays the devices of the snapshot, so the VM must still have the same NICs. */
void guest_check_restore(const json_t *vm, const json_t *snapshot, const char *files) {
    if (profile_is_older() && !cc_text_equal(cc_json_text(vm, "state"), "running"))
        die("restore: vm %s must be running", cc_json_text(vm, "id"));
    const json_t *nics = json_object_get(vm, "network_configs");
    int64_t count = cc_json_int(snapshot, "nics", 0);
    if (count != (int64_t)json_array_size(nics))
        die("nic count mismatch: vm has %zu, snapshot has %lld", json_array_size(nics), (long long)count);
    char path[PATH_BYTES];
    path_of(path, "%s/config.json", files);
    json_t *devices cc_cleanup(cc_json_decref_p) = json_load_file(path, 0, NULL);
    if (!devices)
        die("restore: snapshot preflight: parse snapshot config: %s", path);
    for (size_t i = 0; i < json_array_size(nics); i++) {
        const char *then = cc_json_text(json_array_get(json_object_get(devices, "net"), i), "mac");
        const char *now = cc_json_text(json_array_get(nics, i), "mac");
        if (!cc_text_equal(then, now))
            die("restore: snapshot preflight: nic %zu MAC drifted since snapshot (%s -> %s, net resize?)", i,
                cc_text_or(then, ""), now);
    }
}

void guest_restore(json_t *vm, const char *files) {
    char directory[PATH_BYTES];
    fault_middle();
    guest_dir(directory, vm);
    copy_files(files, directory);
    vm_boot(vm);
}

static void describe_mtus(json_t *snapshot) {
    json_t *mtus cc_cleanup(cc_json_decref_p) = json_array();
    for (int64_t i = 0; i < cc_json_int(snapshot, "nics", 0); i++)
        json_array_append_new(mtus, json_integer(1500));
    if (json_array_size(mtus) > 0 && !profile_is_older())
        json_object_set(snapshot, "nic_mtus", mtus);
}

bool guest_capture(const json_t *vm, json_t *snapshot, const char *files, bool stays_paused CC_UNUSED) {
    static const char *const of_the_host[] = {CONSOLE_LOG, PTY_FILE};
    char path[PATH_BYTES];
    describe_mtus(snapshot);
    guest_pause(vm);
    fault_middle();
    guest_dir(path, vm);
    guest_write_devices(vm);
    copy_files(path, files);
    guest_shell_save(vm, files);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(of_the_host); i++) {
        path_of(path, "%s/%s", files, of_the_host[i]);
        unlink(path);
    }
    return false;
}

void guest_rebase(json_t *vm CC_UNUSED, const char *files CC_UNUSED) {
    abort(); /* no capture asks for it */
}

bool guest_resume(const json_t *vm) {
    if (profile_is_older() && fault_verb_is("vm.start"))
        return true;
    return kill((pid_t)cc_json_int(vm, "pid", 0), SIGCONT) == 0;
}

void guest_end(const json_t *vm) {
    if (fault_verb_is("vm.hibernate"))
        fault_middle(); /* the snapshot is complete, the guest is paused and its record says running */
    guest_kill(vm);
    network_detach(vm);
    if (fault_verb_is("vm.hibernate") || fault_verb_is("vm.rm"))
        fault_middle(); /* the guest is gone and its record is stale */
}
