/* Our files in /etc. As in a container they are bind mounts, here from the top of the writable disk, so
 * they survive a reboot. A boot fills those that are empty. Failures are reported on stderr. */
#ifndef CG_SETUP_ETC_H
#define CG_SETUP_ETC_H

#include "setup/machine.h"

/* Once for each boot. */
void cg_etc_mount(const struct cg_guest *guest);
/* The kernel's host name, /etc/hostname and /etc/machine-id. Unless the identity is new, the user's edits stay. */
bool cg_etc_set_identity(const struct cg_guest *guest, const struct cg_machine *machine, bool is_new);
/* Maps the name to the first NIC's present address in /etc/hosts. Other lines stay. */
bool cg_etc_set_hosts(const struct cg_guest *guest, const struct cg_machine *machine);
/* Replaces the servers of the last call, also of an earlier boot, in /etc/resolv.conf. Other lines stay. Without any
 * server it does nothing. */
bool cg_etc_set_resolvers(const struct cg_guest *guest, const in_addr_t servers[CG_RESOLVERS_MAX]);

#endif
