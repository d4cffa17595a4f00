/* Reads for the file tools. An archive has several small parts for each file, so one descriptor may be read ahead.
 * Everything blocks, and a failure sets errno. */
#ifndef CG_FILES_INPUT_H
#define CG_FILES_INPUT_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define CG_INPUT_BYTES ((size_t)256 << 10)

/* From now on, the process must read `fd` only through these functions. */
void cg_input_read_ahead(int fd);
/* As read(2). The data is valid until the next call. */
ssize_t cg_input_take(int fd, size_t most, const char **ret_data);
/* How many bytes have been taken so far, from all descriptors. */
uint64_t cg_input_taken(void);
/* Whether taking that many bytes needs no read. */
bool cg_input_has(int fd, size_t bytes);
/* ENODATA if the input ends early. */
bool cg_input_read_exactly(int fd, void *data, size_t bytes);

#endif
