#include "provider/publish/enforcement.h"

#include "meta/guest_network.h"
#include "provider/publish/condition.h"

/* Reason Audit (NetworkPolicyEnforced, False): A node is in the mode `Audit`, so it only counts what a NetworkPolicy
 * denies. */
static const char *const reasons[] = {[VK_ENFORCEMENT_ON] = "Enforced",
                                      [VK_ENFORCEMENT_AUDIT] = CC_GUEST_NETWORK_AUDIT,
                                      [VK_ENFORCEMENT_PENDING] = "Pending",
                                      [VK_ENFORCEMENT_FAILED] = "NotEnforced",
                                      [VK_ENFORCEMENT_CUT_OFF] = "NotEnforced"};

json_t *vk_enforcement_patch(struct vk_enforcement enforcement, const struct cc_pod *server, struct cc_wall now) {
    const struct cc_condition wanted = {.type = CC_POD_CONDITION_NETWORK_POLICY,
                                        .status = enforcement.state == VK_ENFORCEMENT_ON ? "True" : "False",
                                        .reason = reasons[enforcement.state],
                                        .message = enforcement.message};

    return enforcement.state == VK_ENFORCEMENT_UNKNOWN ? NULL : vk_condition_patch(&wanted, server, now);
}
