/* Makes an init system process 1. A process cannot change its PID namespace, so a new one repeats its exec.
 *
 * Processes that a script has left running before it executes an init system stay outside the namespaces. */
#ifndef CG_SUPERVISE_PROMOTE_H
#define CG_SUPERVISE_PROMOTE_H

#include "supervise/program.h"
#include "system/guest.h"

#define CG_INIT_CGROUP "init"

/* Replaces `pid`, which is stopped at its exec of `program`, with process 1 of new PID, mount and cgroup namespaces.
 * That has the same user, directory, descriptors, limits and umask, is a child of the caller's parent, and is recorded
 * as the leader before `pid` is killed. A failure is printed, and ends the command. The caller gets those limits too.
 */
void cg_promote(const struct cg_guest *guest, pid_t pid, const struct cg_program *program);

#endif
