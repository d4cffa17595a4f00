/* runtime/disks.h for the cocoon CLI, whose files it hashes, and for cocoon-qemu, which knows their digests. */
#ifndef VK_RUNTIME_CLI_DISKS_H
#define VK_RUNTIME_CLI_DISKS_H

#include <jansson.h>

#include "runtime/cocoon_cli.h"
#include "runtime/disks.h"

/* The caller sets the first two fields, which are borrowed, and zeroes the rest. */
struct vk_cli_disks {
    struct vk_cocoon_cli *cli;
    const char *root_directory;
    json_t *digests; /* by version of a file; "" while a fiber hashes it */
};
struct vk_disk_port vk_cli_disks_port(struct vk_cli_disks *disks);
/* No call of the port may be in progress. */
void vk_cli_disks_done(struct vk_cli_disks *disks);

#endif
