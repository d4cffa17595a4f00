/* How the memory of a guest differs from its base. The result is exact only while the guest is stopped. */
#ifndef CQ_MACHINE_RAM_CHANGES_H
#define CQ_MACHINE_RAM_CHANGES_H

#include <jansson.h>

#include "machine/changes.h"
#include "machine/ram_scan.h"

#define RAM_COMPARE_NOTHING (-1)

struct ram_changes {
    struct ram ram;
    int file;
    int base;        /* -1: the guest is not mapped, and `file` is its memory */
    uint8_t *states; /* of ram_scan */
};

struct ram_changes ram_changes_open(const json_t *vm, const char *directory);
/* Of a mapped guest; the result borrows `ram`. Written pages are read, to leave out those that are zero or equal the
 * base, until more than limit_bytes have turned out to differ. It replaces an earlier result. */
struct changes ram_changes_scan(struct ram_changes *ram, int64_t limit_bytes);
void ram_changes_close(struct ram_changes *ram);

#endif
