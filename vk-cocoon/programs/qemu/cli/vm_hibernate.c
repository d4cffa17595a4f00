#include "cli/vm_hibernate.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cli/arguments.h"
#include "cli/backend.h"
#include "cli/snapshot.h"
#include "cli/vm_record.h"
#include "host/files.h"
#include "host/util.h"

int vm_hibernate_after(struct arguments *arguments, void (*prepare)(const json_t *vm)) {
    const char *name = take_option(arguments, "--name"), *description = take_option(arguments, "--description");
    expect_words(arguments, 1, "vm hibernate [flags] VM");
    char *prefix cc_cleanup(cc_free_p) = cc_xasprintf("find VM %s: ", arguments->words[0]);
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve_locked(prefix, arguments->words[0]);
    if (prepare)
        prepare(vm);
    snapshot_capture(vm, name, description, true);
    guest_end(vm);
    vm_mark_stopped(vm);
    return 0;
}

int vm_hibernate(struct arguments *arguments) {
    return vm_hibernate_after(arguments, NULL);
}

int vm_restore(struct arguments *arguments) {
    const char *output = take_option(arguments, "--output");
    expect_words(arguments, 2, "vm restore [flags] VM SNAPSHOT");
    char *prefix cc_cleanup(cc_free_p) = cc_xasprintf("find VM %s: ", arguments->words[0]);
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve_locked(prefix, arguments->words[0]);
    json_t *snapshot cc_cleanup(cc_json_decref_p) = snapshot_open("inspect snapshot", arguments->words[1]);
    if (!json_object_get(json_object_get(vm, "snapshot_ids"), cc_json_text(snapshot, "id")))
        die("snapshot %s does not belong to VM %s", arguments->words[1], arguments->words[0]);
    char files[PATH_BYTES];
    snapshot_dir(files, snapshot);
    guest_check_restore(vm, snapshot, files);
    /* A running guest is ended too: what it did since the snapshot is lost. */
    guest_end(vm);
    if (cc_text_equal(cc_json_text(vm, "state"), "running"))
        vm_mark_stopped(vm);
    guest_restore(vm, files);
    vm_print(vm, VIEW_INSPECT, output);
    return 0;
}
