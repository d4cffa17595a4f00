/* How a host tells the activator that a connection is a guest's, although NAT may hide the guest's address.
 *
 * A host cannot recognize an activator whose pod it has not seen, and other servers use the same ports. So it marks
 * a guest's SYN to these ports with a window that no TCP stack chooses. The window survives any number of address
 * translations, and the next segment replaces it, so other servers are not affected. The activator refuses a marked
 * connection unless its address is that of a known pod. A client that sets the mark itself only loses access. */
#ifndef CC_POLICY_HOLDING_PORTS_H
#define CC_POLICY_HOLDING_PORTS_H

/* The activator's ports: below the ephemeral ones, and few enough for one ConfigMap. */
#define CC_HOLDING_PORT_FIRST 20000
#define CC_HOLDING_PORT_LAST 29999
#define CC_GUEST_SYN_WINDOW 49339 /* bytes; a prime, so no multiple of a segment size */

#endif
