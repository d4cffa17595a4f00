/* A guest's NIC: a tap on the bridge of a conflist in COCOON_CNI_CONF_DIR, with a static IPv4 address. No CNI plugin
 * runs. The records of the VMs are the list of addresses in use. */
#ifndef CQ_MACHINE_NETWORK_H
#define CQ_MACHINE_NETWORK_H

#include <jansson.h>

/* Gives a reserved VM its NIC and a free address, and saves the record. */
void network_assign(json_t *vm);
/* Creates the tap, which is down and on no bridge. It exists while a process holds the returned descriptor. */
int network_open(const json_t *nic);
/* Connects that tap to its bridge, which is created when it is missing. The guest must not have run yet. */
void network_connect(const json_t *nic);
/* Connects a tap as for a guest, and dies if that fails or its port is not locked. It first moves the caller into an
 * empty network namespace, for good. */
void network_probe(void);
/* The kernel's `ip=` parameter, with the first two IPv4 servers of COCOON_DNS. Caller frees. */
char *network_parameter(const json_t *nic, const char *hostname);

#endif
