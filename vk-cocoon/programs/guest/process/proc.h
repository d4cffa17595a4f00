/* What the kernel reports about a process. A process that has gone reports nothing. */
#ifndef CG_PROCESS_PROC_H
#define CG_PROCESS_PROC_H

#include <stdint.h>
#include <sys/types.h>

#define CG_PROC_BYTES_MAX ((size_t)8 << 20)

/* Reads /proc/PID/NAME as cg_read_file does. */
char *cg_proc_read(pid_t pid, const char *name, size_t *ret_bytes);
/* The path of its executable, or "". The caller frees it. */
char *cg_proc_executable(pid_t pid);
/* The number that follows the first `label` in `text`, which may be NULL; otherwise 0. */
uint64_t cg_proc_number(const char *text, const char *label, int base);

#endif
