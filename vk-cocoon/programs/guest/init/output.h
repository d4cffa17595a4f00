/* The pipe from the pod's command to its log. Programs made for containers also open it as /proc/1/fd/1 and 2. */
#ifndef CG_INIT_OUTPUT_H
#define CG_INIT_OUTPUT_H

#include "system/guest.h"

/* Sets guest->output. Prints the cause of a failure. */
bool cg_output_open(struct cg_guest *guest);
/* Makes the pipe the standard output and error of process 1, which must print nothing afterwards: it could block. */
void cg_output_publish(const struct cg_guest *guest);
/* Gives a fork of process 1 the console again. */
void cg_output_use_console(void);

#endif
