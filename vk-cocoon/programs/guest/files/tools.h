/* File operations that run in place of a program, so that an image needs none. */
#ifndef CG_FILES_TOOLS_H
#define CG_FILES_TOOLS_H

#include "process/spawn.h"

/* The client's operations; see docs/internals/guest-program.md. The exit code is 0 or an errno. */
cg_tool cg_file_tool;

#endif
