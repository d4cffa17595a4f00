/* Whether this call lets a guest run on the files of a snapshot. Guests that share a file can time each other's reads,
 * so nothing is shared unless the caller, who knows whose guests they are, passes --share.
 *
 * A snapshot that is used as an image is not shared, and neither is one of `clone-from-dir`, since several
 * namespaces can use those. On a host with less than its reserve, a resume copies the memory too, unless another
 * guest or snapshot uses the same base. Sharing needs `COCOON_RUN_DIR` on the same mount as the root directory, and
 * a save needs `CAP_SYS_PTRACE`. A base keeps what its guest has since deleted or overwritten, until the host is
 * short of space. */
#ifndef CQ_MACHINE_SHARING_H
#define CQ_MACHINE_SHARING_H

#include <jansson.h>
#include <stdbool.h>

#include "cli/arguments.h"

enum sharing {
    SHARE_NOTHING,
    SHARE_IF_FULL, /* only the disk, and only if there is little space for a copy */
    SHARE_ALL,
};

/* Reads --share and --restore-mode, which defaults to `mode`. Until this is called, nothing is shared. */
void sharing_take_flags(struct arguments *arguments, const char *mode);
/* `vm` is NULL for a VM that is not yet reserved. The result then does not depend on its memory. */
enum sharing sharing_for(const json_t *vm);
/* Whether any call could map this VM's memory. */
bool sharing_can_map(const json_t *vm);
/* Whether the comma-separated COCOON_QEMU_TEST has the word. */
bool test_asks_for(const char *word);

#endif
