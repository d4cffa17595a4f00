/* Free space on the file system of a directory, in bytes. */
#ifndef CQ_MACHINE_SPACE_H
#define CQ_MACHINE_SPACE_H

#include <stdbool.h>
#include <stdint.h>

/* A copy that would leave less free space fails, so that the host's servers can still write. */
#define SPACE_FLOOR_BYTES (INT64_C(128) << 20)
#define SPACE_NONE "No space left on device, apart from 128 MiB for the host; free some and try again"

/* What is missing to write that much and leave floor_bytes. 0 also if the file system does not tell. */
int64_t space_missing(const char *directory, int64_t bytes, int64_t floor_bytes);
/* Dies with the operation and that amount, unless it is 0. */
void space_require(const char *directory, int64_t bytes, int64_t floor_bytes, const char *operation);
/* Returns the reserve (meta/space_reserve.h), which optional files must leave free. It covers stopped VMs too, since
 * the VMs that a shutdown has saved are restored one after another. */
int64_t space_reserve(const char *directory);
/* Whether `bytes` can be written without cutting into the reserve. */
bool space_can_spare(const char *directory, int64_t bytes);

#endif
