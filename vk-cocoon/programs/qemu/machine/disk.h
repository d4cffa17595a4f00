/* The writable disk of a VM. Both calls replace DISK_FILE in the directory atomically and durably. */
#ifndef CQ_MACHINE_DISK_H
#define CQ_MACHINE_DISK_H

#include <stdint.h>

#define DISK_FILE "cow.raw"

/* An empty, sparse ext4. */
void disk_create(const char *directory, int64_t bytes);
/* A copy of the one in a snapshot's directory. */
void disk_restore(const char *directory, const char *files);

#endif
