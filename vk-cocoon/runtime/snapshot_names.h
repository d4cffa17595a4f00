/* cocoon has one limit for the names of VMs and snapshots, so a long VM name leaves no space for a prefix or suffix.
 * Such a snapshot is stored with a mark in place of the VM's "vk-". Only the CLI sees that name. Pure. */
#ifndef VK_RUNTIME_SNAPSHOT_NAMES_H
#define VK_RUNTIME_SNAPSHOT_NAMES_H

#include "base/arena.h"

/* Each returns its argument, which may be NULL, or a string in the arena. A name that fits is unchanged. */
const char *vk_snapshot_name_to_cli(const char *name, struct cc_arena *arena);
const char *vk_snapshot_name_from_cli(const char *stored, struct cc_arena *arena);

#endif
