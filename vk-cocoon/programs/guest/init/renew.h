/* The reboot that ends the steps of a build, after which neither the memory nor a free block has anything of them.
 * A record outside the root file system names the machine that has asked for it. Copies of that machine have other
 * names, so the record does not apply to them. Only a boot of this same program reads it, so it is no stored format. */
#ifndef CG_INIT_RENEW_H
#define CG_INIT_RENEW_H

#include "system/guest.h"

#define CG_EXIT_RENEWING 80
#define CG_EXIT_NOT_ERASED 81

/* renew [idle|check]. The first call of a machine reboots it, and exits with CG_EXIT_RENEWING. Once the pod's command
 * has started again, calls exit with 0. A failure is CG_EXIT_NOT_ERASED with a message. With `idle`, this machine
 * starts no command any more, so that each of its copies starts its own. `check` only exits with 0, which tells this
 * program from one without the verb. */
cg_verb cg_renew;
/* For process 1, once all other processes have ended. Erases the disk if `renew` has asked for that. */
void cg_renew_finish(const struct cg_guest *guest);
/* cg_ensure, except in the very machine that `renew idle` has rebooted. */
cg_verb cg_ensure_unless_idle;

#endif
