/* The output of the pod's command: a sparse file in memory for each order, whose old part is released. */
#ifndef CG_SUPERVISE_LOG_H
#define CG_SUPERVISE_LOG_H

#include "system/guest.h"

#define CG_LOG_BYTES_KEPT (1 << 20)

/* Returns a descriptor for cg_log_append, or -1. */
int cg_log_open(const struct cg_guest *guest, unsigned number);
void cg_log_remove(const struct cg_guest *guest, unsigned number);
/* Never blocks: output that cannot be stored is dropped. */
void cg_log_append(int log, const void *data, size_t bytes);
/* logs NUMBER OFFSET: prints a line with the NUMBER and OFFSET that it really begins at, and then the output. */
cg_verb cg_logs;

#endif
