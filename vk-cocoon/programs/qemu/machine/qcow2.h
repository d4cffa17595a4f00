/* The one kind of qcow2 file that is a guest's overlay: version 3, clusters of 4 KiB, and no snapshots, compression,
 * encryption or name of a backing file. Clusters are that small so that deleting a small file frees its space.
 *
 * QEMU appends a write for which no gap is large enough, so an aged overlay can be much longer than its disk. The gaps
 * are holes: only the file's allocated blocks say how much it holds. */
#ifndef CQ_MACHINE_QCOW2_H
#define CQ_MACHINE_QCOW2_H

#include <stdint.h>

#include "base/attributes.h"
#include "base/error.h"
#include "machine/changes.h"

#define QCOW2_CLUSTER_BYTES 4096
#define QCOW2_DISK_BYTES_MAX (INT64_C(1) << 40)

/* Writes an overlay without changes into an empty file. disk_bytes: a multiple of the cluster size. Does not sync. */
CC_MUST_USE int qcow2_create(int fd, int64_t disk_bytes, struct cc_err *err);
/* Visits what the overlay changes, in ascending order; delta offsets are within the file. QEMU writes the file, so it
 * may be hostile: the data visited and the tables read are never larger than the file. PROTOCOL for any other kind of
 * file, another size of disk or a bad offset, possibly after some visits. IO. */
CC_MUST_USE int qcow2_walk(int fd, int64_t disk_bytes, struct visitor visitor, struct cc_err *err);

#endif
