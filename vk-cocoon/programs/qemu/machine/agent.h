/* Reads the responses of cocoon-agent's protocol, one JSON object on each line, with the additions of cocoon-guest's
 * serial/chunk.h. The guest may be hostile. */
#ifndef CQ_MACHINE_AGENT_H
#define CQ_MACHINE_AGENT_H

#include <stddef.h>

#include "base/error.h"

#define AGENT_LINE_BYTES_MAX ((size_t)1 << 20)

enum agent_framing { AGENT_LINES, AGENT_CHUNKS, AGENT_JOINED };
typedef void agent_on_start(enum agent_framing framing);

/* Copies the command's output to the two descriptors until it exits. on_start may be NULL; it is called once, after a
 * first line that does not end the session. *ret_status: 0 to 255. Errors: PROTOCOL, LIMIT, and IO for the agent's own
 * error or a session that ends early. */
CC_MUST_USE int agent_receive(int session, int out, int error, agent_on_start *on_start, int *ret_status,
                              struct cc_err *err);

#endif
