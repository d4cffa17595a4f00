/* The host's end of a NIC. */
#ifndef CQ_HOST_TAP_H
#define CQ_HOST_TAP_H

#include <jansson.h>
#include <stddef.h>

/* A new entry of a VM's network_configs, with the name of its tap and a random MAC. */
json_t *nic_new(const char *vm_id, size_t index);
/* Creates the tap, which exists while a process holds the descriptor (close-on-exec). flags: further IFF_ flags. */
int tap_open(const json_t *nic, short flags);

#endif
