/* The read-only disks of a simulated host, as cocoon-qemu has them: a clone needs the very disk of its snapshot. */
#ifndef CC_TEST_FAKE_DISKS_H
#define CC_TEST_FAKE_DISKS_H

#include "runtime/disks.h"
#include "support/node/fake_host.h"

/* From now on, the host's disk of a plain image consists of `tool`, a letter, and the image's name. */
struct vk_disk_port fake_disks_port(struct fake_host *host, char tool);
/* The host's directory is a copy of the peer's snapshot, and so needs the same disk. */
void fake_disks_name_in_directory(struct fake_host *host, const char *path, const struct fake_host *peer,
                                  const char *snapshot);

#endif
