/* `host check`: tries what every guest needs of the host, other than KVM. The chart's installer runs it. */
#ifndef CQ_MACHINE_HOST_CHECK_H
#define CQ_MACHINE_HOST_CHECK_H

#include "cli/arguments.h"

/* Dies with the cause and the remedy. It writes no file, and changes no network but one of its own. */
int host_check(struct arguments *arguments);

#endif
