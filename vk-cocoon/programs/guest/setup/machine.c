#include "setup/machine.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "system/entropy.h"
#include "system/io.h"

#define RECORD "machine"

struct stored {
    uint64_t hash;
    struct cg_machine machine;
};

size_t cg_nics_position(const struct cg_nics *nics, const struct ether_addr *mac) {
    size_t position = 0;

    while (position < nics->count && !cg_mac_equal(&nics->items[position].mac, mac))
        position++;
    return position;
}

int cg_machine_lock(const struct cg_guest *guest, struct cg_machine *ret) {
    int lock = cg_lock(guest->state, RECORD ".lock", true);

    if (!cg_read_record(guest->state, RECORD, ret, sizeof *ret))
        cg_close(&lock);
    return lock;
}

/* In place, which works on a full disk. No fsync: that would make a resume wait until the host has flushed the disk. */
static void store(const struct cg_guest *guest, const struct cg_machine *machine) {
    int fd CG_AUTO_CLOSE = openat(guest->disk, RECORD, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    struct stored stored;

    memcpy(&stored.machine, machine, sizeof *machine);
    memset(&stored.machine.since_boot, 0, sizeof machine->since_boot);
    stored.hash = cg_hash(&stored.machine, sizeof *machine);
    if (fd < 0 || !cg_write_all(fd, &stored, sizeof stored) || sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE) < 0)
        cg_fail("store the name and addresses for the next boot");
}

bool cg_machine_save(const struct cg_guest *guest, const struct cg_machine *machine) {
    store(guest, machine);
    return cg_replace_file(guest->state, RECORD, machine, sizeof *machine) || cg_fail("record the machine's identity");
}

struct cg_machine cg_machine_recall(const struct cg_guest *guest) {
    struct stored stored;

    cg_read_record(guest->disk, RECORD, &stored, sizeof stored);
    return stored.hash == cg_hash(&stored.machine, sizeof stored.machine) ? stored.machine : (struct cg_machine){0};
}

void cg_machine_set_id(struct cg_machine *machine, const char *wanted) {
    if (strspn(wanted, "0123456789abcdef") != CG_MACHINE_ID_DIGITS || !cg_copy(machine->id, sizeof machine->id, wanted))
        snprintf(machine->id, sizeof machine->id, "%016" PRIx64 "%016" PRIx64, cg_random(), cg_random());
}
