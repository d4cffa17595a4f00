/* The command service: one process that owns the clients' commands. It has no timer while it is unused. */
#ifndef CG_SERVICE_SERVICE_H
#define CG_SERVICE_SERVICE_H

#include "system/guest.h"

#define CG_SESSIONS_MAX 512
/* A client pings more often, so this only ends sessions whose transport has vanished. */
#define CG_SILENCE_MS 120000

/* Each connection to `listener` passes the input and output of one session. Either side closes it to end the session.
 */
_Noreturn void cg_service_run(const struct cg_guest *guest, int listener);
/* Passes this process's standard input and output. A failure sets errno. */
bool cg_service_hand_over(int connection);

#endif
