/* Gives each guest with a domain list a packet queue, and a fiber that judges what render_names.c puts there. The
 * fibers take turns, so a guest can fill only its own queue. */
#ifndef VK_FIREWALL_NAME_CHECKS_H
#define VK_FIREWALL_NAME_CHECKS_H

#include "firewall/context.h"

#define VK_FIRST_QUEUE 52000 /* numbers that other programs have are skipped */

/* Before the rules are rendered: sets model.can_check_names and each guest's `queue`. A guest for which that fails
 * still runs, with ports 80 and 443 closed. That sets names_problem, and the next call tries again. Does not yield. */
void vk_name_checks_update(struct vk_firewall *firewall);
/* Selects the connections of the guests at `clients` that their lists may deny. The result borrows from the arena. */
struct vk_connection_filter vk_name_checks_unlisted(const struct vk_model *model, const struct cc_addresses *clients,
                                                    struct cc_arena *arena);
/* The rules stay, so connections that are not yet checked wait for the next process. */
CC_YIELDS void vk_name_checks_free(struct vk_firewall *firewall);

#endif
