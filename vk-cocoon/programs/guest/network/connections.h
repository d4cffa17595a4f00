/* What becomes of the guest's connections when it continues in another VM, or with another address.
 *
 * A connection counts as within the guest also if it uses the guest's host name or its former IPv4 address. Those
 * through a translated address, such as a Service of a cluster in the guest, are aborted. */
#ifndef CG_NETWORK_CONNECTIONS_H
#define CG_NETWORK_CONNECTIONS_H

#include <stdbool.h>

/* Aborts the connections that have ended, so that no program waits for them, and keeps those within the guest working.
 * A connection to the outside has ended if its local address is gone; in a new VM, so has every one that uses TCP.
 *
 * Call it after the NICs have their new addresses. Then a program can connect again at once, and no reset is sent from
 * the old address, which would end the same connection of a fork's source. It may be repeated. Failures are printed. */
void cg_connections_review(bool is_new_vm);

#endif
