/* What the kernel remembers of a checked connection, in its conntrack labels. They outlive the agent, and a later
 * release reads them: keep the numbers. Pure. */
#ifndef VK_NAMES_LABEL_H
#define VK_NAMES_LABEL_H

#include <stdint.h>

#include "meta/egress.h"

#define VK_HTTP_PORT 80
#define VK_HTTPS_PORT 443

/* The numbers of the labels. */
enum vk_label_bit {
    VK_LABEL_WATCHED = 96, /* set by the rules at the SYN. A connection without it is older than they are */
    VK_LABEL_SETTLED,      /* HTTP: the next request begins at `boundary`, and the server has all heads before it */
    VK_LABEL_RELEASED,     /* nothing more is checked */
    VK_LABEL_REFUSED,      /* the rules reset it */
};
#define VK_LABEL_FLAG(bit) (UINT32_C(1) << ((bit) - VK_LABEL_WATCHED))

enum { VK_NO_ENTRY, VK_SEVERAL_ENTRIES };

/* The 128 labels as the kernel of a little-endian machine stores them. */
struct vk_label {
    uint32_t foreign;  /* never written: other programs number their labels from 0 */
    uint32_t boundary; /* a sequence number of the guest */
    uint32_t entry;    /* vk_label_entry of the list's entry that has allowed the connection, or one of the two above */
    uint32_t flags;
};

/* A digest of the entry's name and the port, above VK_SEVERAL_ENTRIES. A guest cannot choose what goes into it. */
uint32_t vk_label_entry(const struct cc_egress_domain *domain, uint16_t port);
/* That of the most specific entry that allows the name on the port, or VK_NO_ENTRY. */
uint32_t vk_label_entry_for(const struct cc_egress *list, const char *name, uint16_t port);

#endif
