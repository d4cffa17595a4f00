/* The standard streams of a command. `theirs` is for cg_spawn. Both arrays start as -1, and the caller closes both,
 * also after a failure, which sets errno. */
#ifndef CG_PROCESS_STREAMS_H
#define CG_PROCESS_STREAMS_H

#include <stdbool.h>
#include <sys/ioctl.h>

#define CG_TERMINAL_TYPE "xterm"

/* `ours` do not block. */
bool cg_streams_open_pipes(int ours[3], int theirs[3]);
/* A terminal has one output, so ours[2] stays -1. */
bool cg_streams_open_terminal(const struct winsize *size, int ours[3], int theirs[3]);
void cg_streams_close(int ends[3]);

#endif
