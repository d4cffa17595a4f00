/* `vm hibernate` stops a guest at the instant of its snapshot; `vm restore` resumes it in place. */
#include "sim.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

int vm_hibernate(struct arguments *arguments) {
    const char *name = take_option(arguments, "--name"), *description = take_option(arguments, "--description");
    expect_words(arguments, 1, "vm hibernate [flags] VM");
    char *prefix cc_cleanup(cc_free_p) = cc_xasprintf("find VM %s: ", arguments->words[0]);
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve_locked(prefix, arguments->words[0]);
    snapshot_capture(vm, "hibernate", name, description);
    fault_middle(); /* the snapshot is complete, the guest is paused and its record says running */
    guest_kill(vm);
    network_detach(vm);
    fault_middle(); /* the guest is gone and its record is stale */
    vm_mark_stopped(vm);
    fault_leave();
    return 0;
}

/* A restore replays the devices of the snapshot, so the VM must still have the same NICs. */
static void check_nics(const json_t *vm, const json_t *snapshot, const char *files) {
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

int vm_restore(struct arguments *arguments) {
    const char *output = take_option(arguments, "--output");
    take_restore_mode(arguments);
    expect_words(arguments, 2, "vm restore [flags] VM SNAPSHOT");
    char *prefix cc_cleanup(cc_free_p) = cc_xasprintf("find VM %s: ", arguments->words[0]);
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve_locked(prefix, arguments->words[0]);
    json_t *snapshot cc_cleanup(cc_json_decref_p) = snapshot_finished("inspect snapshot", arguments->words[1]);
    if (!json_object_get(json_object_get(vm, "snapshot_ids"), cc_json_text(snapshot, "id")))
        die("snapshot %s does not belong to VM %s", arguments->words[1], arguments->words[0]);
    if (profile_is_older() && !cc_text_equal(cc_json_text(vm, "state"), "running"))
        die("restore: vm %s must be running", cc_json_text(vm, "id"));
    char files[PATH_BYTES], directory[PATH_BYTES];
    snapshot_dir(files, snapshot);
    guest_dir(directory, vm);
    check_nics(vm, snapshot, files);
    /* A running guest is ended too: what it did since the snapshot is lost. */
    guest_kill(vm);
    network_detach(vm);
    if (cc_text_equal(cc_json_text(vm, "state"), "running"))
        vm_mark_stopped(vm);
    fault_middle();
    copy_files(files, directory);
    vm_boot(vm);
    fault_leave();
    vm_print(vm, VIEW_INSPECT, output);
    return 0;
}
