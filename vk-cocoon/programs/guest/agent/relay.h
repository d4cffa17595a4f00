/* Carries a command's streams and its exit code over a connection. */
#ifndef CG_AGENT_RELAY_H
#define CG_AGENT_RELAY_H

#include "agent/message.h"
#include "process/spawn.h"

/* Blocks until the command has ended. `pipes` are this side's ends of its standard streams, and are closed.
 * As with cocoon-agent, a command whose peer has gone gets the end of its input, and is killed at its next output. */
void cg_relay(struct cg_reader *reader, struct cg_child *child, int pipes[3]);

#endif
