/* Ends a command with its descendants. Root in the guest can escape this. */
#ifndef CG_PROCESS_KILL_H
#define CG_PROCESS_KILL_H

#include "process/spawn.h"

/* Sends SIGKILL to every process that has inherited `run_id`, and, unless the child is reaped, to its cgroup and its
 * session. Blocks until they have exited, for at most a second. */
void cg_kill_tree(const struct cg_guest *guest, const struct cg_child *child, const char *run_id);

#endif
