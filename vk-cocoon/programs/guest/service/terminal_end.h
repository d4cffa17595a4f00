/* The end of a terminal's input. A terminal cannot be closed in one direction, and each Ctrl-D ends only one read, or
 * merely delivers an unfinished line. So Ctrl-D is typed again whenever the programs have read all their input.
 * In raw mode it is an ordinary byte, and is typed only once until that mode or the foreground job changes. */
#ifndef CG_SERVICE_TERMINAL_END_H
#define CG_SERVICE_TERMINAL_END_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* It starts zeroed. */
struct cg_terminal_end {
    bool is_active; /* set by its owner, after the last byte of input */
    bool was_typed_raw;
    pid_t group; /* in the foreground, at the last step */
    int64_t due_ms, pause_ms;
};

/* Does nothing before due_ms, and then advances it. It never blocks. */
void cg_terminal_end_step(struct cg_terminal_end *end, int master);

#endif
