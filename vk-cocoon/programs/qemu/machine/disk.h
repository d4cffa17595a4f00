/* The writable disk of a VM. Each call replaces DISK_FILE atomically and durably, and a killed one leaves no partial
 * copy. `directory` is the VM's and `files` a snapshot's.
 *
 * A VM that does not run may share its disk with a snapshot, as a hard link, so that neither a hibernate nor a restore
 * needs space for it. The guest must not run while a complete snapshot shares its disk (machine/pause.h). */
#ifndef CQ_MACHINE_DISK_H
#define CQ_MACHINE_DISK_H

#include <stdbool.h>
#include <stdint.h>

#define DISK_FILE "cow.raw"
/* A copy that would leave less free space fails, so that the host's servers can still write. */
#define DISK_FLOOR_BYTES (INT64_C(128) << 20)
#define DISK_NO_SPACE "No space left on device, apart from 128 MiB for the host; free some and try again"

/* An empty, sparse ext4. */
void disk_create(const char *directory, int64_t bytes);
/* Both arguments are directories. */
void disk_copy(const char *from, const char *to);
/* Likewise as a hard link; between two file systems it copies. */
void disk_share(const char *from, const char *to);
/* Gives a VM without a process its own copy of a shared disk. False if that would leave less than floor_bytes free. */
bool disk_unshare(const char *directory, int64_t floor_bytes);
bool disk_is_shared(const char *directory);
bool disk_is_shared_with(const char *directory, const char *files);

#endif
