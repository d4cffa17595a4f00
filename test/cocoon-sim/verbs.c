/* Verbs that cocoon-qemu lacks or implements differently. */
#include "sim.h"

#include <stdio.h>

#include "base/json.h"
#include "base/text.h"

int vm_stop(struct arguments *arguments) {
    take_flag(arguments, "--force");
    expect_words(arguments, 1, "vm stop [--force] VM");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve_locked("", arguments->words[0]);
    guest_kill(vm);
    network_detach(vm);
    fault_middle();
    vm_mark_stopped(vm);
    return 0;
}

/* NICs are added and removed at the end; one that is added has a new MAC. Only the first is wired to the guest. */
int vm_net(struct arguments *arguments) {
    int64_t count = take_number(arguments, "--nics", 0, NICS_MAX, -1);
    expect_words(arguments, 1, "vm net --nics N VM");
    if (count < 0)
        die("required flag(s) \"nics\" not set");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve_locked("", arguments->words[0]);
    if (cc_text_equal(cc_json_text(vm, "hypervisor"), "firecracker"))
        die("net: unsupported backend firecracker");
    if (!guest_is_alive(vm))
        die("net: vm %s is not running", arguments->words[0]);
    fault_middle();
    json_t *nics = json_object_get(vm, "network_configs");
    bool had_none = json_array_size(nics) == 0;
    nics_resize(nics, (size_t)count, cc_json_text(vm, "id"), cc_json_text(cc_json_member(vm, "config"), "network"));
    if (count == 0)
        network_detach(vm);
    else if (had_none)
        guest_plug_nic(vm);
    console_make_nets(vm);
    vm_save(vm, "running");
    return 0;
}

int vm_logs(struct arguments *arguments) {
    int64_t tail = take_number(arguments, "--tail", 0, INT32_MAX, 200);
    expect_words(arguments, 1, "vm logs [--tail N] VM");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve("logs: ", arguments->words[0]);
    for (int64_t i = tail < 3 ? 3 - tail : 0; i < 3; i++)
        printf("cloud-hypervisor: %s: line %lld\n", vm_name(vm), (long long)i + 1);
    return 0;
}

/* As in the real CLI, a killed removal leaves a record without files. */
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
    return 0;
}
