/* The record of a VM: what commands print of it, its operation lock, and its changes of state. */
#ifndef CQ_CLI_VM_RECORD_H
#define CQ_CLI_VM_RECORD_H

#include <jansson.h>
#include <stdbool.h>
#include <sys/types.h>

const char *vm_name(const json_t *vm);
/* Notes the process of the guest in the record, without saving it. */
void vm_set_process(json_t *vm, pid_t pid);
bool guest_is_alive(const json_t *vm);
void guest_kill(const json_t *vm);
/* Its launch has completed and its process is alive. It may be paused. */
bool vm_is_running(const json_t *vm);
/* Commands print different parts of one record. */
enum view { VIEW_INSPECT, VIEW_LIST, VIEW_CLONE };
/* New reference to what the outside sees: no private field; a running record whose process is dead is stale. */
json_t *vm_shown(const json_t *vm, enum view view);
/* Prints it when output is "json". */
void vm_print(const json_t *vm, enum view view, const char *output);
/* New reference; dies with prefix before its message when there is no such VM. */
json_t *vm_resolve(const char *prefix, const char *reference);
/* The operation lock of a VM, held until the process ends. Every verb that changes a VM holds it. False when another
 * process has it and waits is false. */
bool vm_lock(const char *id, bool waits);
/* Waits for the lock, and gives the record as it is then. */
json_t *vm_resolve_locked(const char *prefix, const char *reference);
/* Reserves the name with a locked `creating` record; from here on a killed create leaves it behind. */
json_t *vm_reserve(json_t *config, const char *hypervisor);
void vm_save(json_t *vm, const char *state);
void vm_mark_running(json_t *vm);
void vm_mark_stopped(json_t *vm);
/* Removes directory and record. */
void vm_forget(const json_t *vm);

#endif
