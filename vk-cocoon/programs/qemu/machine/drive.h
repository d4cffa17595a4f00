/* The writable disk as QEMU sees it, and how a stopped guest moves to a new overlay.
 *
 * QEMU switches first, and the files are renamed afterwards. The monitor is held throughout (host/monitor.h), so the
 * guest cannot run, and the old disk and the new one stay equal. If QEMU ends meanwhile, either can be booted. */
#ifndef CQ_MACHINE_DRIVE_H
#define CQ_MACHINE_DRIVE_H

#include <jansson.h>
#include <stdbool.h>

#include "machine/disk.h"

#define DRIVE_DEVICE "cow"

/* A new object with the options of the disk's block node, whose files QEMU has in these sets of descriptors. */
json_t *drive_node(struct disk disk, json_int_t top_set, json_int_t base_set);
/* Moves the guest to an empty overlay on the snapshot's flat disk, which is durable and equals the guest's. If that
 * cannot be done, the guest keeps its disk, with a warning. */
void drive_rebase(const json_t *vm, const char *directory, const char *files);
/* Asks QEMU to write the tables of the overlay that it has in memory. A failure is ignored. */
void drive_flush(const char *directory, struct disk disk);
/* Makes the disk that QEMU uses the VM's, and drops the other. False: monitor_error(). */
bool drive_settle(int monitor, const char *directory);

enum drive_status { DRIVE_OK, DRIVE_LACKS_SPACE, DRIVE_HAS_FAILED };
/* Sets *ret to whether a failed disk request keeps the guest stopped. The kind of failure is always that of the first
 * one in this QEMU. False: monitor_error(). */
bool drive_query(int monitor, enum drive_status *ret);

#endif
