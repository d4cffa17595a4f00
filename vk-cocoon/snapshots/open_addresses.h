/* The addresses that a guest had open when a local snapshot was saved (network/isolation.h), in one file for each
 * snapshot. A push copies the file into the snapshot's config, and a pull copies it back. The snapshot's description
 * cannot hold them, because 0.8.0 recognises a guest's last save by that exact string.
 *
 * A guest is whole without them, and only has to resolve its names again. So failures are logged and not returned. */
#ifndef VK_SNAPSHOTS_OPEN_ADDRESSES_H
#define VK_SNAPSHOTS_OPEN_ADDRESSES_H

#include "snapshots/snapshots.h"

#define VK_OPEN_ADDRESSES_BYTES_MAX ((size_t)1024 * 1024)

/* After a save or an import. With NULL or "", it removes those of an earlier snapshot of that name. */
CC_YIELDS void vk_open_addresses_store(const struct vk_snapshots *snapshots, const char *snapshot,
                                       const char *document);
void vk_open_addresses_remove(const struct vk_snapshots *snapshots, const char *snapshot);
/* NULL = none. The caller frees it. */
char *vk_open_addresses_load(const struct vk_snapshots *snapshots, const char *snapshot);
/* Removes the files of snapshots that are gone, such as those that were removed by id or by hand. It keeps the files of
 * the last hour, which may be newer than the list. */
void vk_open_addresses_sweep(const struct vk_snapshots *snapshots, const struct vk_snapshot_list *existing);

#endif
