/* An exact copy of a directory that nothing else is changing. */
#ifndef CG_FILES_COPY_H
#define CG_FILES_COPY_H

#include <stdbool.h>
#include <stdint.h>

/* Whether its files have more than `most` bytes together. What cannot be read does not count. */
bool cg_directory_exceeds(const char *path, uint64_t most);
/* Creates `to`, which must not exist, with owners, modes, times, extended attributes and hard links. It follows no
 * link, and leaves mount points empty. Adds the size of the files to *bytes. A failure is printed, and leaves a part.
 */
bool cg_copy_directory(const char *from, const char *to, uint64_t *bytes);

#endif
