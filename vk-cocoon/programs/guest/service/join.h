/* The verb `session`: joins an exec session to the command service, which it starts if necessary. The service's socket
 * is in a directory that only root can enter. */
#ifndef CG_SERVICE_JOIN_H
#define CG_SERVICE_JOIN_H

#include "system/guest.h"

/* Never exits with 0, which tells a client that the guest has no service. */
cg_verb cg_join_service;

#endif
