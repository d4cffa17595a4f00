/* Notices when the pod's command executes an init system, before that runs its first instruction.
 *
 * Other programs are not made process 1: they would ignore their stop signal, leave orphans unreaped, and take all
 * other commands with them when they exit. The watcher traces the command only while that is a launcher, or for the
 * first CG_INTERPRETER_WATCH_MS of an interpreter, so debuggers can attach to the application. */
#ifndef CG_SUPERVISE_EXEC_WATCH_H
#define CG_SUPERVISE_EXEC_WATCH_H

#include "process/spawn.h"

#define CG_INTERPRETER_WATCH_MS 10000

/* Forks a watcher for the caller's child `pid`, and blocks until it is attached. The watcher calls cg_promote for an
 * init system, and exits with the command at the latest. The caller reaps it, unless ret->fd is -1: after a failure
 * the command runs unwatched. */
void cg_exec_watch_start(const struct cg_guest *guest, pid_t pid, struct cg_child *ret);

#endif
