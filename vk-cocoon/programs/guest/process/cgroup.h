/* Each command has a cgroup, with an equal share of the processors and less than all memory and process slots. */
#ifndef CG_PROCESS_CGROUP_H
#define CG_PROCESS_CGROUP_H

#include "system/guest.h"

#define CG_CGROUPS_PATH "/sys/fs/cgroup"
#define CG_CGROUPS_NAME "commands"

/* Creates the parent of the commands' cgroups in a mounted hierarchy. Returns its descriptor, or -1 with errno. */
int cg_cgroups_create(const char *hierarchy);
/* Opens the named cgroup, or for NULL an unused one, which stays reserved until the descriptor is closed. Returns -1
 * if there is none: root in the guest may have rearranged the hierarchy, and commands must still run. */
int cg_cgroup_open(const struct cg_guest *guest, const char *name);
/* Sets the cgroup's limits and moves the caller into it. A failure sets errno. */
bool cg_cgroup_enter(int cgroup);
/* How many of its processes the kernel has ever killed for lack of memory. For -1, those of the whole guest. */
uint64_t cg_cgroup_oom_kills(int cgroup);
/* Removes it with the cgroups below it, as far as they are empty. */
void cg_cgroup_remove(const struct cg_guest *guest, const char *name);
void cg_cgroup_kill(const struct cg_guest *guest, const char *name);

#endif
