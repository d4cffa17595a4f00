/* The guest's wall clock, which stands still while the guest is stopped. */
#ifndef CG_SETUP_CLOCK_H
#define CG_SETUP_CLOCK_H

#include <time.h>

#include "system/guest.h"

/* SECONDS[.FRACTION] since 1970. Modifies the text. */
bool cg_clock_parse(char *text, struct timespec *ret);
/* Only forwards: the given time is already old, and the hypervisor may have set a better one. */
bool cg_clock_advance(const struct timespec *wanted);
/* clock SECONDS[.FRACTION]. It changes nothing else, so a snapshot may capture it at any point. */
cg_verb cg_clock;

#endif
