/* The writable disk of a VM: the flat DISK_FILE, or an overlay on a base (machine/overlay.h). Its *top* is the file
 * that the guest writes. Each call replaces the disk atomically and durably, and a killed one leaves no partial copy.
 * `directory` is the VM's and `files` a snapshot's.
 *
 * A VM that does not run may share its top with a snapshot, as a hard link, so that neither a hibernate nor a restore
 * needs space for it. The guest must not run while a complete snapshot shares its top (machine/pause.h). */
#ifndef CQ_MACHINE_DISK_H
#define CQ_MACHINE_DISK_H

#include <stdbool.h>
#include <stdint.h>

#include "machine/changes.h"
#include "machine/sharing.h"
#include "meta/qemu_layout.h"

#define DISK_FILE CC_QEMU_FLAT_DISK
#define DISK_HASHES "cow.hashes" /* of an overlay's base */
#define DISK_DRAFT DISK_FILE ".new"
/* A delta of up to this size is cheap to copy. So a save does not replace it with a new base, and a restore copies it
 * instead of sharing it with the snapshot. */
#define DELTA_BYTES_SMALL (INT64_C(64) << 20)

struct disk {
    int top;
    int base; /* read-only; -1 if the disk is flat */
};

/* These five are for a VM without a process. An empty, sparse ext4. */
void disk_create(const char *directory, int64_t bytes);
/* The first disk of a new VM. It never changes the snapshot. */
void disk_clone(const char *files, const char *directory, enum sharing sharing);
/* Like disk_clone, but makes a flat copy that is extended to `bytes`. The guest has to extend its file system. */
void disk_clone_larger(const char *files, const char *directory, int64_t bytes);
/* Restores the disk from a snapshot, and needs no free space. The top file stays shared with the snapshot if it is a
 * large overlay, or if the host is short of space. */
void disk_restore(const char *files, const char *directory, enum sharing sharing);
/* Recovers from an interrupted replacement, and gives the VM its own copy of a shared top. */
void disk_prepare_boot(const char *directory);

/* The size of a snapshot's disk. Dies if the disk is missing or damaged. */
int64_t disk_saved_bytes(const char *files);
/* Dies unless the file system of `directory` has space for a clone of a snapshot's disk. */
void disk_require_clone_space(const char *files, const char *directory, enum sharing sharing);

/* access: O_RDONLY or O_RDWR. The caller calls disk_close. */
struct disk disk_open(const char *directory, int access);
void disk_close(struct disk *disk);
/* Of an overlay that is not being written. Borrows the disk. */
struct changes disk_changes(struct disk *disk);
/* An empty file in the directory, which the caller closes. It has no name, so it goes with a process that is killed.
 * On a file system without O_TMPFILE, it is DISK_DRAFT. */
int disk_draft(const char *directory);

bool disk_is_overlay(const char *directory);
bool disk_is_shared(const char *directory);
bool disk_is_shared_with(const char *directory, const char *files);

#endif
