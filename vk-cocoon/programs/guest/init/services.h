/* Process 1 after the boot. It accepts sessions itself, since no command can kill it, and leaves all that may block to
 * its forks. It reaps orphans, and restarts the supervisor, the DHCP client and the serial transport. */
#ifndef CG_INIT_SERVICES_H
#define CG_INIT_SERVICES_H

#include "system/guest.h"

_Noreturn void cg_services_run(const struct cg_guest *guest, cg_verb *built_in);

#endif
