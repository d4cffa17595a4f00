/* The program that a process has just executed, and whether it has to be process 1. */
#ifndef CG_SUPERVISE_PROGRAM_H
#define CG_SUPERVISE_PROGRAM_H

#include <sys/types.h>

#include "system/text.h"

struct cg_program {
    char *path;       /* as given to execve; for a script, the script's */
    char *executable; /* without links; for a script, its interpreter */
    struct cg_words argv, env;
};
enum cg_program_kind {
    CG_PROGRAM_ORDINARY,
    CG_PROGRAM_LAUNCHER,    /* a shell or wrapper, which often ends in an exec */
    CG_PROGRAM_INTERPRETER, /* may run an entrypoint script, but more often the application */
    CG_PROGRAM_INIT,
};

/* The process must be stopped at its exec. What cannot be read is empty. Release the result with cg_program_done. */
struct cg_program cg_program_read(pid_t pid);
void cg_program_done(struct cg_program *program);
/* Decides by names alone. */
enum cg_program_kind cg_program_kind(const struct cg_program *program);

#endif
