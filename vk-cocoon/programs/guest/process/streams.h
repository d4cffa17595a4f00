/* The standard streams of a command. `theirs` is for cg_spawn. Both arrays start as -1, and the caller closes both,
 * also after a failure, which sets errno. */
#ifndef CG_PROCESS_STREAMS_H
#define CG_PROCESS_STREAMS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/ioctl.h>
#include <sys/types.h>

#define CG_TERMINAL_TYPE "xterm"
#define CG_WIDE_PIPE_BYTES (256 << 10)

/* `ours` do not block. */
bool cg_streams_open_pipes(int ours[3], int theirs[3]);
/* A terminal has one output, so ours[2] stays -1. */
bool cg_streams_open_terminal(const struct winsize *size, int ours[3], int theirs[3]);
/* Call it with the result of each read or write. Once a stream carries bulk data, its pipe grows to
 * CG_WIDE_PIPE_BYTES, so that both ends wake less often. Not every pipe gets that size, because Linux limits the total
 * for each user. *is_wide starts false. */
void cg_streams_widen(int fd, ssize_t moved, bool *is_wide);
/* When to write again after a write of `moved` bytes has left some over; 0 = at once. A command that reads a full pipe
 * in small parts would otherwise wake its writer for each of them. */
int64_t cg_streams_next_write_ms(size_t moved, bool is_wide);
void cg_streams_close(int ends[3]);

#endif
