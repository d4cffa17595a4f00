/* What the readers of a guest's TLS and HTTP streams have in common. */
#ifndef VK_NAMES_READING_H
#define VK_NAMES_READING_H

#include <stdbool.h>
#include <stddef.h>

#include "meta/egress.h"

#define VK_NAME_BYTES (CC_EGRESS_NAME_BYTES_MAX + 2) /* with a final dot and the NUL */

/* The result of one step. A reader stops after each name, so that the caller can refuse before the next byte. */
struct vk_reading {
    size_t used;       /* at least 1, unless there is a problem */
    bool is_opaque;    /* other bytes in their place would change nothing for the reader or for the server's routing */
    bool ends_message; /* a hello, or the head of a request */
    const char *name;  /* valid by cc_egress_name_is_valid; borrowed until the next step; or NULL */
    const char *problem; /* a literal that says why the stream cannot be checked, or NULL */
};

/* Puts the name into `ret` in lower case and without a final dot. False unless it is a valid name. The two may be the
 * same storage. */
bool vk_name_read(const char *bytes, size_t count, char ret[VK_NAME_BYTES]);

#endif
