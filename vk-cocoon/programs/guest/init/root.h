/* From the initramfs to the image's root file system. */
#ifndef CG_INIT_ROOT_H
#define CG_INIT_ROOT_H

#include "init/command_line.h"

/* Loads the modules, stacks the disks, empties the initramfs and changes the root. Returns a descriptor of the writable
 * disk's top directory, or -1 after a message on stderr. */
int cg_root_enter(const struct cg_command_line *line);
/* Waits for the disk with that virtio serial or path. Returns its path in /dev, which the caller frees, or NULL with
 * ENODEV. */
char *cg_await_disk(const char *disk, uint64_t timeout_s);

#endif
