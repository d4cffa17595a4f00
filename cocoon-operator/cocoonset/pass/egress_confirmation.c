#include "cocoonset/pass/egress_confirmation.h"

#include <stdlib.h>

#include "api/conditions.h"
#include "base/text.h"
#include "cocoonset/pass/late_creates.h"
#include "cocoonset/pass/live_pods.h"
#include "meta/guest_network.h"
#include "plan/network.h"
#include "plan/status.h"

/* Condition EgressConfirmed (Feature): With `confirmEgress`, the present `egress` is in force for every guest. The
 * reason is `Confirmed`, or else `Pending` (Unknown) or `NotEnforced` (False). */
static struct cc_condition condition_of(const char *status, const char *reason, const char *message) {
    return (struct cc_condition){
        .type = CC_SET_CONDITION_EGRESS_CONFIRMED, .status = status, .reason = reason, .message = message};
}

/* The generation that the stored status confirms; 0 = none. */
static int64_t confirmed_generation(const struct op_pass *pass) {
    const struct cc_cocoonset_status *status = &pass->set->status;
    const struct cc_condition *condition =
        cc_condition_find(status->conditions, status->condition_count, CC_SET_CONDITION_EGRESS_CONFIRMED);

    return condition && cc_text_equal(condition->status, "True") ? condition->observed_generation : 0;
}

CC_YIELDS static bool may_cache_lack_pods(struct op_pass *pass) {
    struct op_pods live = {0};
    bool may_lack = op_list_live_pods(pass, &live, NULL, &(struct cc_err){0}) != 0 || live.count > pass->pods.count;

    op_pods_done(&live);
    if (may_lack)
        op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
    return may_lack;
}

/* An earlier spec may have had more pods. The watch has shown those if it has reached a pod that confirms the new list,
 * but that pod's version may also be the response to a write. */
static bool may_hide_surplus(const struct op_pass *pass) {
    for (size_t i = 0; i < pass->pods.count && pass->generation > 1; i++) {
        const struct cc_pod *pod = pass->pods.items[i].pod;
        int64_t list_generation = strtoll(cc_pod_annotation(pod, CC_KEY_EGRESS_GENERATION), NULL, 10);

        if (op_network_confirmation_of(pass->set, pod).state != OP_CONFIRMED)
            return false;
        if (confirmed_generation(pass) < list_generation &&
            !cc_cache_has_reached(pass->controller->options.pods, pod->base.meta.resource_version))
            return true;
    }
    return false;
}

/* A pod with an earlier list may be missing from the cache, or its create may still take effect. So a missing pod
 * counts as unconfirmed, unless the set is suspended and both are ruled out. */
CC_YIELDS static bool lacks_pods(struct op_pass *pass, const struct cc_cocoonset_status *status) {
    bool is_new_list = confirmed_generation(pass) != pass->generation;

    if (is_new_list && op_late_create_is_on_its_way(pass))
        return true;
    if (pass->pods.count >= (size_t)status->desired_agents + (size_t)status->desired_toolboxes)
        return is_new_list && may_hide_surplus(pass) && may_cache_lack_pods(pass);
    if (!cc_cocoonset_is_suspended(pass->set) || !cc_text_equal(status->phase, OP_PHASE_SUSPENDED))
        return true;
    return is_new_list && (op_late_create_may_come_from_old_leader(pass) || may_cache_lack_pods(pass));
}

static struct cc_condition judge(struct op_pass *pass, const struct op_pods *pods, bool is_incomplete) {
    struct cc_condition result =
        is_incomplete ? condition_of("Unknown", "Pending", "the set does not have all its pods yet")
                      : condition_of("True", CC_EGRESS_CONFIRMED, "spec.egress is in force for every guest");

    for (size_t i = 0; i < pods->count; i++) {
        const struct cc_pod *pod = pods->items[i].pod;
        struct op_confirmation found = op_network_confirmation_of(pass->set, pod);

        if (found.state == OP_CONFIRMED)
            continue;
        const char *message = cc_arena_printf(&pass->arena, "pod %s: %s", pod->base.meta.name, found.cause);

        if (found.state == OP_CONFIRMATION_REFUSED)
            return condition_of("False", CC_EGRESS_NOT_ENFORCED, message);
        result = condition_of("Unknown", "Pending", message);
    }
    return result;
}

void op_put_egress_confirmation(struct op_pass *pass, struct cc_cocoonset_status *status) {
    struct op_pods pods;

    if (!pass->set->confirms_egress) {
        cc_condition_remove(&status->conditions, &status->condition_count, &pass->arena,
                            CC_SET_CONDITION_EGRESS_CONFIRMED);
        return;
    }
    bool is_incomplete = lacks_pods(pass, status);

    op_pass_all_pods(pass, &pods);
    struct cc_condition condition = judge(pass, &pods, is_incomplete);

    op_pods_done(&pods);
    condition.observed_generation = status->observed_generation;
    cc_condition_merge(&status->conditions, &status->condition_count, &pass->arena, &condition, cc_now_wall());
}
