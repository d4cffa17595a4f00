/* After convergence every claim is served, the pool is full, and no other set is left. rest.c judges the sets' guests.
 */
#include <stdio.h>

#include "api/cocoonclaim.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "pools.h"

static int64_t count_in(const json_t *object, const char *part, const char *key) {
    return cc_json_int(cc_json_member(object, part), key, 0);
}

static bool is_ready(const json_t *object) {
    return cc_text_equal(sim_condition(object, "Ready", "status"), "True");
}

static const char *expect_reason(const json_t *claim, const char *reason) {
    return cc_text_equal(sim_condition(claim, "Ready", "reason"), reason) ? NULL : "has the wrong reason";
}

static const char *judge_guest(struct sim_world *world, const json_t *claim, const json_t *set) {
    const struct sim_vm *vm = sim_ledger_of_pod(world, sim_text(claim, "status", "podName"));
    const json_t *pod = sim_pod(world, vm->pod);

    if (!is_ready(pod) || !cc_text_equal(sim_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_READY))
        return is_ready(claim) ? "is Ready, and its pod is not" : NULL;
    if (!is_ready(claim) || !cc_text_equal(sim_text(claim, "status", "podIP"), sim_text(pod, "status", "podIP")))
        return "is not Ready with the address of its pod";
    if (*sim_annotation(claim, SIM_TOKEN) && !sim_pools_guest_has(world, vm, "written"))
        return "has a guest without its variables";
    if (cc_json_path(set, "spec", "agent", "command", NULL) && !sim_pools_guest_has(world, vm, "started"))
        return "has a guest without its command";
    if (cc_json_path(claim, "spec", "podLabels", NULL) && !cc_json_path(pod, "metadata", "labels", "team", NULL))
        return "has a pod without its label";
    return NULL;
}

/* NULL, or what is wrong. */
static const char *judge_claim(struct sim_world *world, const json_t *claim) {
    const char *name = sim_text(claim, "status", "setName");
    const json_t *pool = sim_pool(world), *set = sim_set(world, name);

    if (sim_claim_has_expired(world, claim))
        return "has expired";
    if (!*name && !pool)
        return expect_reason(claim, CC_CLAIM_POOL_NOT_FOUND);
    if (!*name && count_in(pool, "spec", "replicas") == 0 && cc_text_equal(sim_text(pool, "spec", "whenEmpty"), "Wait"))
        return expect_reason(claim, CC_CLAIM_POOL_EMPTY);
    if (!*name)
        return "has no set";
    if (!cc_text_starts_with(sim_annotation(claim, CC_KEY_CLAIMED_SET), name))
        return "does not record its set for backups";
    if (!set)
        return expect_reason(claim, CC_CLAIM_SET_DELETED);
    return sim_is_suspended(set) ? expect_reason(claim, CC_CLAIM_SUSPENDED) : judge_guest(world, claim, set);
}

static const char *judge_pool(const struct sim_world *world, int64_t waiting) {
    const json_t *pool = sim_pool(world);
    int64_t warm = 0;

    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const json_t *set = sim_set(world, vm->set);

        if (!set || sim_is_for_users(world, vm))
            continue;
        if (!pool || sim_owner_of(world, set) != pool)
            return "has left a set that no claim names";
        if (!json_equal(cc_json_path(set, "spec", "agent", NULL),
                        cc_json_path(pool, "spec", "template", "spec", "agent", NULL)))
            return "has a set of an earlier template";
        if (!is_ready(sim_pod(world, vm->pod)))
            return "has a set that is not ready";
        warm++;
    }
    if (warm != count_in(pool, "spec", "replicas"))
        return "has the wrong number of sets";
    if (pool &&
        (!is_ready(pool) || warm != count_in(pool, "status", "replicas") ||
         warm != count_in(pool, "status", "readyReplicas") || waiting != count_in(pool, "status", "waitingClaims")))
        return "has an outdated status";
    return NULL;
}

bool sim_pools_rest(struct sim_world *world, char *buffer, size_t bytes) {
    int64_t waiting = 0;

    if (!world->pools)
        return true;
    for (int i = 0; i < SIM_CLAIMS; i++) {
        const json_t *claim = sim_claim(world, i);
        const char *why = claim ? judge_claim(world, claim) : NULL;

        if (why) {
            snprintf(buffer, bytes, "claim c%d %s (%s)", i, why, sim_condition(claim, "Ready", "message"));
            return false;
        }
        waiting += claim && !*sim_text(claim, "status", "setName");
    }
    const char *why = judge_pool(world, waiting);

    if (why)
        snprintf(buffer, bytes, "the pool %s (%s)", why, sim_condition(sim_pool(world), "Ready", "message"));
    return !why;
}
