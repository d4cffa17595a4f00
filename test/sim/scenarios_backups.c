/* Stories of sets that are restored from a backup. */
#include "backups.h"
#include "base/json.h"
#include "late_requests.h"
#include "meta/keys.h"
#include "scenarios.h"

CC_YIELDS static json_t *suspend_and_back_up(struct sim_world *world) {
    story_suspend(world, true);
    story_settle(world);
    return sim_backup_take(world, "a");
}

CC_YIELDS static void restore(struct sim_world *world, const json_t *backup) {
    if (!backup || !sim_backup_restore(world, backup, true))
        sim_violation(world, "f", "set a cannot be restored from its backup");
    story_settle(world);
}

void story_backup_older(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    json_t *backup cc_cleanup(cc_json_decref_p) = suspend_and_back_up(world);

    story_suspend(world, false);
    story_settle(world);
    story_suspend(world, true);
    story_settle(world);
    restore(world, backup);
    story_delete_set(world);
}

CC_YIELDS static void delete_and_restore(struct sim_world *world, const char *policy) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = policy});
    json_t *backup cc_cleanup(cc_json_decref_p) = suspend_and_back_up(world);

    story_delete_set(world);
    restore(world, backup);
}

void story_backup_latest(struct sim_world *world) {
    delete_and_restore(world, "always");
    if (sim_ledger_of_pod(world, "a-0")->lineage.is_fresh)
        sim_violation(world, "a", "a restored set has booted fresh, although :latest has its guest");
    story_delete_set(world);
}

void story_backup_gone(struct sim_world *world) {
    delete_and_restore(world, "never");
    story_delete_set(world);
}

void story_backup_limit(struct sim_world *world) {
    const int64_t limit_s = 900;

    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "always"});
    sim_user_expire(world, "a", limit_s, "Delete");
    json_t *backup cc_cleanup(cc_json_decref_p) = suspend_and_back_up(world);

    story_delete_set(world);
    sim_sleep(world, limit_s * 1000);
    restore(world, backup);
    story_delete_set(world);
}

void story_backup_after_rollback(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    story_settle(world);
    sim_user_restore(world, "a", "s");
    story_settle(world);
    json_t *backup cc_cleanup(cc_json_decref_p) = suspend_and_back_up(world);
    uint64_t memory = story_memory(world, "a-0");

    restore(world, backup);
    if (!sim_memory_includes(world, story_memory(world, "a-0"), memory))
        sim_violation(world, "j", "the rollback in a backup was carried out again");
    story_delete_set(world);
}

void story_backup_edited(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    json_t *backup cc_cleanup(cc_json_decref_p) = suspend_and_back_up(world);

    sim_backup_restore(world, backup, true);
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'image':'r/y:2'}}}");
    sim_ledger_permit_set(world, "a", "its image was edited");
    story_settle(world);
    story_delete_set(world);
}

void story_backup_displaced(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    world->late_writes = 1;
    json_t *backup cc_cleanup(cc_json_decref_p) = suspend_and_back_up(world);

    sim_late_write_deliver(world, sim_ledger_of_pod(world, "a-0"));
    restore(world, backup);
    story_delete_set(world);
}

void story_backup_captured(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    world->late_writes = 1;
    json_t *backup cc_cleanup(cc_json_decref_p) = suspend_and_back_up(world);

    story_suspend(world, false);
    story_settle(world);
    json_decref(suspend_and_back_up(world));
    sim_late_write_deliver(world, sim_ledger_of_pod(world, "a-0"));
    world->operators[0].held = "/cocoonsets";
    sim_backup_restore(world, backup, false);
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    sim_sleep(world, 30000);
    world->operators[0].held = NULL;
    story_settle(world);
    story_delete_set(world);
}

void story_backup_evicted(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    json_t *backup cc_cleanup(cc_json_decref_p) = suspend_and_back_up(world);

    sim_user_evict_pod(world, "a-0");
    restore(world, backup);
    story_delete_set(world);
}

void story_backup_deleted(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    json_t *backup cc_cleanup(cc_json_decref_p) = suspend_and_back_up(world);

    sim_daemon_kill(&world->nodes[0], "so that the pod of the lost set stays");
    sim_backup_restore(world, backup, false);
    sim_sleep(world, 2000);
    story_delete_set(world);
}

void story_backup_displaced_deleted(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "always"});
    json_t *backup cc_cleanup(cc_json_decref_p) = suspend_and_back_up(world);

    for (int late_writes = 1; late_writes >= 0; late_writes--) {
        story_suspend(world, false);
        story_settle(world);
        world->late_writes = late_writes;
        json_decref(suspend_and_back_up(world));
    }
    sim_late_write_deliver(world, sim_ledger_of_pod(world, "a-0"));
    sim_backup_restore(world, backup, false);
    story_delete_set(world);
}

void story_suspended_pod_replaced(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    json_t *backup cc_cleanup(cc_json_decref_p) = suspend_and_back_up(world);

    /* The pod reaches its node before the operator sees it. */
    world->late_order = (struct sim_late_order){SIM_KUBE_LATE, "POST", CC_KEY_RESTORE};
    sim_user_delete_pod(world, "a-0");
    sim_sleep(world, 5000);
    world->operators[0].held = "/pods";
    sim_sleep(world, SIM_LATE_MAX_MS);
    if (!sim_ledger_of_pod(world, "a-0")->is_asleep)
        sim_violation(world, "f", "the guest of a suspended set has resumed");
    world->operators[0].held = NULL;
    restore(world, backup);
    story_delete_set(world);
}
