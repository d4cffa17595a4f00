/* What users see of the firewall: conditions, Warnings and counts of denied packets. Nothing yields. */
#ifndef VK_FIREWALL_REPORT_H
#define VK_FIREWALL_REPORT_H

#include "firewall/context.h"

extern const struct vk_firewall_problem vk_problem_off, vk_problem_starting, vk_problem_forbidden;

/* Logs it when it is new. */
void vk_problem_set(struct vk_firewall_problem *problem, const char *reason, const char *cause, const char *remedy);
/* Why the guest's rules cannot be enforced, or any guest's if guest is NULL. Borrowed; NULL = they can. */
const struct vk_firewall_problem *vk_problem_of(const struct vk_firewall *firewall,
                                                const struct vk_firewall_guest *guest);
struct vk_enforcement vk_report_enforcement(const struct vk_firewall *firewall, const struct vk_firewall_guest *guest);
/* Implements `confirmation` of network/isolation.h, as of the last update. `guest` has the pod's VM name, or is
 * NULL. */
enum vk_enforcement_state vk_report_confirmation(const struct vk_firewall *firewall,
                                                 const struct vk_firewall_guest *guest, const struct cc_pod *pod);
/* Call this before a guest leaves the model. It reports a change of the pod, because the domain list of a pod without a
 * guest counts as confirmed. */
void vk_report_removal(const struct vk_firewall *firewall, const struct vk_firewall_guest *guest);
/* Publishes the Node's condition, and those of pods that have changed. */
void vk_report_changes(struct vk_firewall *firewall);
void vk_report_invalid_policy(const struct vk_firewall *firewall, const struct cc_pod *pod, const char *problem);

void vk_report_declare_metrics(struct vk_firewall *firewall);
/* Adds what the kernel has counted since the last call. */
void vk_report_counters(struct vk_firewall *firewall);
/* Removes the pod's series. NULL is fine. */
void vk_report_forget(struct vk_firewall *firewall, const struct cc_pod *pod);

#endif
