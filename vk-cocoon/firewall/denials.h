/* Turns the flows that the kernel has denied into Warnings of their guests' pods. Nothing yields. */
#ifndef VK_FIREWALL_DENIALS_H
#define VK_FIREWALL_DENIALS_H

#include "firewall/context.h"

#define VK_DENIALS_READ_MS 2000
/* For each guest and direction. */
#define VK_DENIAL_EVENTS_BURST 10
#define VK_DENIAL_EVENT_INTERVAL_MS 60000 /* one more event */
#define VK_DENIAL_REPEAT_MS 1800000       /* before a flow is reported again; events expire after an hour */

void vk_denials_report(struct vk_firewall *firewall);

#endif
