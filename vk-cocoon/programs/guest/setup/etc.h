/* Our files in /etc. As in a container they are bind mounts, here from the state directory, so they can be written when
 * the disk is full. Failures are reported on stderr. */
#ifndef CG_SETUP_ETC_H
#define CG_SETUP_ETC_H

#include "setup/machine.h"

/* Once, while the state directory is still attached. */
void cg_etc_mount(const struct cg_guest *guest);
/* The kernel's host name, /etc/hostname and /etc/machine-id. */
bool cg_etc_set_identity(const struct cg_guest *guest, const struct cg_machine *machine);
/* Maps the name to the first NIC's present address in /etc/hosts. Other lines stay. */
bool cg_etc_set_hosts(const struct cg_guest *guest, const struct cg_machine *machine);
/* Rewrites /etc/resolv.conf only if the servers differ from the last call's, so that edits survive a lease's renewal.
 */
bool cg_etc_set_resolvers(const struct cg_guest *guest, const in_addr_t servers[CG_RESOLVERS_MAX]);

#endif
