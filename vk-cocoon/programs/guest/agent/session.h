/* One connection of cocoon-agent's protocol: an exec or a reseed. */
#ifndef CG_AGENT_SESSION_H
#define CG_AGENT_SESSION_H

#include "system/guest.h"

#define CG_PROGRAM_PATH "/.cocoon/cocoon-guest"

/* Blocks until the session has ended. The caller is a process of its own that ignores SIGPIPE and exits afterwards, so
 * a connection that a snapshot has cut holds up nothing else. An exec of CG_PROGRAM_PATH calls `built_in` in a fork,
 * unless it is joined (serial/chunk.h): then this process runs it and exits. */
void cg_session_serve(const struct cg_guest *guest, int connection, cg_verb *built_in);

#endif
