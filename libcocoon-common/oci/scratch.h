/* A file without a name in the spool directory, for data that is too large for memory and is read at any offset. It
 * goes with its descriptor, also when the process dies. Reads and writes block: call them on the worker pool. */
#ifndef CC_OCI_SCRATCH_H
#define CC_OCI_SCRATCH_H

#include <stddef.h>
#include <stdint.h>

#include "base/attributes.h"
#include "base/error.h"

/* *ret_fd is the caller's. IO, DENIED, NOT_FOUND (directory). Small and local: may be called on the loop's thread. */
CC_MUST_USE int cc_scratch_open(const char *directory, int *ret_fd, struct cc_err *err);
/* All bytes, or IO. */
CC_MUST_USE int cc_scratch_write(int fd, int64_t offset, const void *bytes, size_t count, struct cc_err *err);
/* Exactly count bytes, or IO. */
CC_MUST_USE int cc_scratch_read(int fd, int64_t offset, void *bytes, size_t count, struct cc_err *err);

/* Suits a cc_writer: writes at `offset` on the worker pool and advances it. PROTOCOL beyond `end`. */
struct cc_scratch_sink {
    int fd;
    int64_t offset, end;
};
CC_YIELDS int cc_scratch_sink_write(void *sink, const void *bytes, size_t count, struct cc_err *err);

#endif
