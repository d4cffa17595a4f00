/* Calls inside the shared verbs that the linker redirects here (--wrap), so that cocoon-qemu has no hooks for faults or
 * profiles. */
#include "sim.h"

#include <stdio.h>

typeof(print_json) __real_print_json, __wrap_print_json;
typeof(archive_export) __real_archive_export, __wrap_archive_export;
typeof(archive_import) __real_archive_import, __wrap_archive_import;
typeof(sync_path) __wrap_sync_path;

void __wrap_print_json(const json_t *value) {
    fault_leave();
    if (profile_is_older() && fault_verb_is("snapshot.list") && json_array_size(value) == 0)
        puts("No snapshots found.");
    else
        __real_print_json(value);
}

void __wrap_archive_export(int out, json_t *envelope, const char *directory) {
    fault_middle();
    if (profile_is_older())
        json_object_del(envelope, "files");
    __real_archive_export(out, envelope, directory);
}

int __wrap_archive_import(int take_input, const char *directory, json_t **ret_config, struct cc_err *err) {
    fault_middle();
    return __real_archive_import(take_input, directory, ret_config, err);
}

/* A simulated host never loses its page cache, and benchmarks of the daemons should not time its records. */
void __wrap_sync_path(const char *path) {
    (void)path;
}
