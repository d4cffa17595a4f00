/* Learns from the kernel which pages of its RAM a guest writes during a save. That needs Linux 6.9, and a QEMU whose
 * preloaded library can start the tracking (remap/protocol.h). Tracking ends with this process. A QEMU that lies about
 * it can spoil only its own guest's snapshot.
 *
 * Tracking also needs `userfaultfd` and `CAP_SYS_PTRACE`. It is off for guests of more than 64 GiB or with nested
 * virtualization, and for a guest that release 0.6.0 or earlier started, until its next resume. */
#ifndef CQ_MACHINE_TRACKER_H
#define CQ_MACHINE_TRACKER_H

#include <jansson.h>
#include <stdbool.h>

#include "machine/draft.h"
#include "machine/ram_scan.h"

#define TRACKER_MARK "writes-tracked" /* in the guest's directory, if its last draft was tracked to the end */

/* A zeroed tracker tracks nothing. */
struct tracker {
    bool is_on;
    bool is_mapped;
    const char *directory; /* borrowed */
    struct ram ram;
    int connection, pagemap;
    int64_t freed_address;
};

/* If writes cannot be tracked, the result's is_on is false. The caller calls tracker_end. */
struct tracker tracker_start(const json_t *vm, const char *directory);
/* Protects the pages that were written since the last call, and makes the draft forget them. An error ends tracking. */
void tracker_protect(struct tracker *tracker, struct draft *draft);
/* Call this once the guest is stopped. It makes the draft forget each page that may have changed, and ends tracking. */
void tracker_finish(struct tracker *tracker, struct draft *draft);
void tracker_end(struct tracker *tracker);

#endif
