/* What the verbs need from the program that links them: cocoon-qemu, or the simulated host of the tests. The caller of
 * a function that changes a guest holds the VM's lock. */
#ifndef CQ_CLI_BACKEND_H
#define CQ_CLI_BACKEND_H

#include <jansson.h>
#include <stdbool.h>

#include "cli/arguments.h"
#include "cli/vm_record.h"
#include "host/files.h"

void guest_dir(char path[PATH_BYTES], const json_t *vm);
/* Adds to what is printed of a VM whose record says running. */
void guest_show(json_t *shown, const json_t *vm, enum view view);
/* Cold-boots a VM that has no process, and records it as running. */
void guest_boot(json_t *vm);
/* Dies, with nothing changed, unless the VM can resume from the snapshot in the directory `files`. */
void guest_check_restore(const json_t *vm, const json_t *snapshot, const char *files);
/* Resumes a VM that has no process from a snapshot, which it does not need afterwards, and records it as running. */
void guest_restore(json_t *vm, const char *files);
/* Pauses the guest and writes its state into the directory, without syncing it. May add to the snapshot's record.
 * stays_paused: the guest ends once the snapshot is complete. True if guest_rebase is to be called at that point. */
bool guest_capture(const json_t *vm, json_t *snapshot, const char *files, bool stays_paused);
/* Moves a guest that has not run since its capture onto the files of that snapshot. guest_resume follows. */
void guest_rebase(json_t *vm, const char *files);
/* Lets a paused guest run; false when it cannot. Also called at exit. */
bool guest_resume(const json_t *vm);
/* Ends the guest's process, if there is one, and takes it off the network. */
void guest_end(const json_t *vm);

verb_fn vm_exec, vm_logs, snapshot_remove;

#endif
