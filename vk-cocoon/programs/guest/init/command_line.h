/* The kernel's command line, as the cocoon CLI writes it. */
#ifndef CG_INIT_COMMAND_LINE_H
#define CG_INIT_COMMAND_LINE_H

#include <stdint.h>

#include "network/link.h"

#define CG_COMMAND_LINE_BYTES_MAX 8192
#define CG_LAYERS_MAX 64

struct cg_command_line {
    const char *layers[CG_LAYERS_MAX]; /* the top one first; a disk is a virtio serial or a path in /dev */
    size_t layer_count;
    const char *cow, *hostname;
    uint64_t timeout_s;                       /* for a disk to appear */
    struct cg_address addresses[CG_NICS_MAX]; /* of eth0 and so on */
    in_addr_t resolvers[CG_RESOLVERS_MAX];
    uint64_t mount_count; /* at most CG_MOUNTS_MAX */
    bool states_mounts;   /* it has that number, which may be 0 */
    uint64_t hash;
};
/* Modifies `text`, which the result points into. Returns false unless it names the disks. An `ip=` that is no static
 * IPv4 address is ignored. */
bool cg_command_line_parse(char *text, struct cg_command_line *ret);

#endif
