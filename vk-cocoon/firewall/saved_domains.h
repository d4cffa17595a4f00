/* A guest's open addresses as a document that is kept with its snapshots. Pure.
 *
 *     {"list": the annotation that they were opened for,
 *      "open": [[address, port, seconds left], ...], "names": [[address, name, seconds left], ...]}
 *
 * An address is a number. The guest's timers stand still in a snapshot, and so do these, which needs no common clock.
 * Later releases read what this one stored: keep the format. */
#ifndef VK_FIREWALL_SAVED_DOMAINS_H
#define VK_FIREWALL_SAVED_DOMAINS_H

#include "firewall/domains.h"

#define VK_SAVED_DOMAINS_BYTES_MAX ((size_t)512 * 1024) /* the longest list, and the most and longest names */

/* As of `when`, which may be past. NULL if no address is open. The caller frees it. */
char *vk_domains_save(const struct vk_domains *domains, struct cc_mono when);
/* Adds what the guest would still have open if its list had been edited to that of `domains`. It leaves out `private`,
 * malformed items and those beyond VK_RESOLVED_MAX. LIMIT or PROTOCOL for the whole document, which adds nothing. */
CC_MUST_USE int vk_domains_restore(struct vk_domains *domains, const char *document, const struct cc_addresses *private,
                                   struct cc_mono now, struct cc_err *err);

#endif
