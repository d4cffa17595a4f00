/* Extracts an archive with the caller's rights. A failure is printed, and sets errno. */
#ifndef CG_FILES_UNPACK_H
#define CG_FILES_UNPACK_H

#include "files/write.h"

/* Extracts standard input into the working directory. It ignores the archive's owners, times and set-id bits. New
 * directories get the archive's modes, and existing ones keep theirs. It continues after an entry that it cannot
 * create, unless the disk is full; errno is then that of the first. */
bool cg_unpack(cg_writer *write_file);

#endif
