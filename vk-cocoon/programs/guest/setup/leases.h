/* The process that keeps a DHCP lease for each NIC without a static address. */
#ifndef CG_SETUP_LEASES_H
#define CG_SETUP_LEASES_H

#include "system/guest.h"

/* Follows the machine's record when wake_dhcp is signalled, and NICs as they are plugged in: the node may wait for a
 * clone's lease before it runs `setup`. Returns only after a failure. */
void cg_leases_serve(const struct cg_guest *guest);

#endif
