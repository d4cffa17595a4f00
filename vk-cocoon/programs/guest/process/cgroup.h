/* Each command has a cgroup, with an equal share of the processors and less than all memory and process slots. */
#ifndef CG_PROCESS_CGROUP_H
#define CG_PROCESS_CGROUP_H

#include "system/guest.h"

#define CG_CGROUPS_NAME "commands"

/* Creates the parent of the commands' cgroups in a mounted hierarchy. Returns its descriptor, or -1 with errno. */
int cg_cgroups_create(const char *hierarchy);
/* Moves the caller into the named cgroup, or into an unused one if `name` is NULL. Best effort: root in the guest may
 * have rearranged the hierarchy, and commands must still run. */
void cg_cgroup_enter(const struct cg_guest *guest, const char *name);
void cg_cgroup_kill(const struct cg_guest *guest, const char *name);

#endif
