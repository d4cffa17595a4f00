/* Which machine the guest is. The record is in memory, so each snapshot has it. A copy on the disk serves the next
 * boot, which runs this same program: the layout is no stored format. */
#ifndef CG_SETUP_MACHINE_H
#define CG_SETUP_MACHINE_H

#include "network/link.h"
#include "system/guest.h"

#define CG_NAME_BYTES 256
#define CG_MACHINE_ID_DIGITS 32

struct cg_nic {
    struct ether_addr mac;
    char name[IFNAMSIZ];
    struct cg_address address; /* ip 0 = DHCP */
};
struct cg_nics {
    struct cg_nic items[CG_NICS_MAX];
    size_t count;
    bool are_kept; /* by the hypervisor in a clone, so the guest sets their MACs */
};
struct cg_machine {
    char name[CG_NAME_BYTES], id[CG_MACHINE_ID_DIGITS + 1];
    bool is_confirmed; /* it has had a pool's new identity */
    struct cg_nics nics;
    uint64_t command_line_hash; /* of the last boot */
    struct {
        char vm[CG_NAME_BYTES];
        int64_t setup_began_ms;
        bool is_root_locked, is_fork;
    } since_boot;
};

/* nics->count if no NIC has that MAC. */
size_t cg_nics_position(const struct cg_nics *nics, const struct ether_addr *mac);

/* Blocks for the lock that guards the record, the NICs and our files in /etc, and reads the record. Returns the
 * descriptor to close, or -1. A holder never waits for a session's peer. */
int cg_machine_lock(const struct cg_guest *guest, struct cg_machine *ret);
bool cg_machine_save(const struct cg_guest *guest, const struct cg_machine *machine);
/* The record of the previous boot; zeroed if there is none, or if it is damaged. */
struct cg_machine cg_machine_recall(const struct cg_guest *guest);
/* Takes `wanted` if that is a machine id, and otherwise a random one. */
void cg_machine_set_id(struct cg_machine *machine, const char *wanted);

#endif
