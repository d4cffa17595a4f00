/* The read-only image mounts of a VM. The field `mounts` of its config, and of its snapshots, is a list of
 * api/mounts.h in which each `prepared` names a data image (machine/layer.h). The field is present, also as an empty
 * list, exactly if the guest's process 1 can mount. Each function dies if the list is invalid. */
#ifndef CQ_MACHINE_MOUNTS_H
#define CQ_MACHINE_MOUNTS_H

#include <jansson.h>
#include <stddef.h>

#include "api/mounts.h"
#include "cli/arguments.h"

#define MOUNTS_FIELD "mounts"
#define MOUNT_DISKS_MAX (1 + CC_MOUNTS_MAX)

/* Reads --mounts into a new VM's config. Returns whether the flag was given. */
bool mounts_take_flag(json_t *config, struct arguments *arguments);
/* For a new VM's config whose image is on this host: adds or removes the field. Dies if the guest cannot mount what it
 * lists. */
void mounts_settle(json_t *config);
/* Dies unless this host has each data image. */
void mounts_check(const json_t *config);
/* For a guest with a new disk: dies if a subPath is no directory of its image, or a mountPath is a file of the guest's.
 * The guest would find that too, but could only power off. */
void mounts_check_paths(const json_t *config);
/* Returns a new array with the digest of each mount's disk, or NULL if there are no mounts. */
json_t *mounts_digests(const json_t *config);
/* Opens the table of mounts and then each mount's disk, read-only. Returns the number of descriptors, which the caller
 * closes; 0 if there are no mounts. */
size_t mounts_open(const json_t *config, int ret_disks[MOUNT_DISKS_MAX]);

#endif
