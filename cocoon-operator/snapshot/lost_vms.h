/* Gives each VM that a returned host has uploaded (meta/lost_vms.h) a CocoonSnapshot. The node's tag is deleted only
 * when that has a copy, which also tells the node that it may forget the VM. */
#ifndef OP_SNAPSHOT_LOST_VMS_H
#define OP_SNAPSHOT_LOST_VMS_H

#include "snapshot/options.h"

/* Runs until cancelled. options: op_snapshot_options with a registry and virtual_nodes. */
CC_YIELDS void op_lost_vms_loop(void *options);

#endif
