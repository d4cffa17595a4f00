/* The process that keeps the pod's command running, and its log. */
#ifndef CG_SUPERVISE_SUPERVISOR_H
#define CG_SUPERVISE_SUPERVISOR_H

#include "system/guest.h"

/* Follows the order whenever wake_supervisor is signalled. Never returns. */
void cg_supervisor_serve(const struct cg_guest *guest);

#endif
