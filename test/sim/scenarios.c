/* Short stories without chance, for the exhaustive mode: each call in them is failed in each way, once. */
#include <stdio.h>

#include "autoscaler.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "domains.h"
#include "encryption.h"
#include "forks.h"
#include "local_copies.h"
#include "fencing.h"
#include "lost_hosts.h"
#include "meta/keys.h"
#include "drafts.h"
#include "pre_copy.h"
#include "oci/reference.h"
#include "pools.h"
#include "full_disk.h"
#include "full_memory.h"
#include "stopped_guests.h"
#include "platforms.h"
#include "reboots.h"
#include "returns.h"
#include "runtimes.h"
#include "scenarios.h"
#include "scenarios_node_writes.h"
#include "scenarios_late_named.h"

#define POLL_MS 50
#define WAIT_MS 60000

void story_settle(struct sim_world *world) {
    sim_await_rest(world, STORY_SETTLE_MS);
}

void story_create(struct sim_world *world, const struct sim_set_spec *spec) {
    struct sim_set_spec whole = *spec;

    whole.image = STORY_IMAGE;
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &whole);
    story_settle(world);
}

void story_suspend(struct sim_world *world, bool on) {
    sim_user_patch_set(world, "a", on ? "{'spec':{'suspend':true}}" : "{'spec':{'suspend':false}}");
}

void story_delete_set(struct sim_world *world) {
    sim_user_delete_set(world, "a");
    story_settle(world);
}

bool story_await_phase(struct sim_world *world, const char *phase, int64_t limit_ms) {
    int64_t end = sim_clock_ms(&world->clock) + limit_ms;

    while (!world->is_failed && sim_clock_ms(&world->clock) < end) {
        if (cc_text_equal(cc_json_text(cc_json_member(sim_set(world, "a"), "status"), "phase"), phase))
            return true;
        sim_sleep(world, 50);
    }
    return false;
}

const char *story_node_of(const struct sim_world *world, const char *pod) {
    return cc_text_or(cc_json_text(cc_json_member(sim_pod(world, pod), "spec"), "nodeName"), "");
}

const char *story_pin_away_from(struct sim_world *world, const char *node) {
    const char *other = world->nodes[cc_text_equal(world->nodes[0].name, node)].name;
    char patch[96];

    snprintf(patch, sizeof patch, "{'spec':{'nodeName':'%s'}}", other);
    sim_user_patch_set(world, "a", patch);
    return other;
}

uint64_t story_memory(const struct sim_world *world, const char *pod) {
    return sim_ledger_of_pod((struct sim_world *)world, pod)->value;
}

void story_expect_memory(struct sim_world *world, const char *pod, uint64_t at_least) {
    const struct sim_vm *vm = sim_ledger_of_pod(world, pod);

    if (vm->birth > at_least && !vm->was_permitted)
        sim_violation(world, "a", "vm %s began anew with memory %llu, and had %llu before", vm->name,
                      (unsigned long long)vm->birth, (unsigned long long)at_least);
}

size_t story_index_of(const struct sim_world *world, const char *pod) {
    const char *node = story_node_of(world, pod);

    for (size_t i = 0; i < world->node_count; i++)
        if (cc_text_equal(world->nodes[i].name, node))
            return i;
    return 0;
}

struct fake_host *story_host_of(const struct sim_world *world, const char *pod) {
    return world->hosts[story_index_of(world, pod)];
}

void story_await_call(struct sim_world *world, const struct fake_host *host, const char *verb, size_t calls) {
    for (int64_t ms = 0; ms < WAIT_MS && !world->is_failed && fake_host_calls(host, verb) <= calls; ms += POLL_MS)
        sim_sleep(world, POLL_MS);
}

void story_await_state(struct sim_world *world, const char *pod, const char *state) {
    for (int64_t ms = 0; ms < WAIT_MS && !world->is_failed; ms += POLL_MS) {
        if (cc_text_equal(sim_annotation(sim_pod(world, pod), CC_KEY_LIFECYCLE_STATE), state))
            return;
        sim_sleep(world, POLL_MS);
    }
}

char *story_tagged_manifest(const struct sim_world *world, const char *vm_name) {
    const char *digest = cc_memory_registry_tag(world->store, vm_name, CC_TAG_HIBERNATE);
    const char *manifest = digest ? cc_memory_registry_manifest(world->store, vm_name, digest, NULL) : NULL;

    return manifest ? cc_xstrdup(manifest) : NULL;
}

CC_YIELDS static void create(struct sim_world *world, int replicas, int toolboxes) {
    story_create(world, &(struct sim_set_spec){.replicas = replicas, .has_toolbox = toolboxes > 0});
}

CC_YIELDS static void sleep_and_wake(struct sim_world *world) {
    create(world, 0, 0);
    story_suspend(world, true);
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}

CC_YIELDS static void family(struct sim_world *world) {
    create(world, 1, 1);
    story_suspend(world, true);
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}

CC_YIELDS static void twice(struct sim_world *world) {
    create(world, 1, 0);
    for (int i = 0; i < 2; i++) {
        story_suspend(world, true);
        story_settle(world);
        story_suspend(world, false);
        story_settle(world);
    }
    story_delete_set(world);
}

CC_YIELDS static void change_of_mind(struct sim_world *world) {
    create(world, 1, 0);
    story_suspend(world, true);
    sim_sleep(world, 400);
    story_suspend(world, false);
    sim_sleep(world, 700);
    story_suspend(world, true);
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}

CC_YIELDS static void deleted_asleep(struct sim_world *world) {
    create(world, 1, 1);
    story_suspend(world, true);
    story_settle(world);
    sim_user_delete_pod(world, "a-0");
    sim_user_delete_pod(world, "a-1");
    sim_user_delete_pod(world, "a-tb");
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}

CC_YIELDS static void deleted_awake(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 1, .policy = "always"});
    sim_user_delete_pod(world, "a-0");
    story_settle(world);
    story_suspend(world, true);
    story_settle(world);
    story_delete_set(world);
}

CC_YIELDS static void image_edited_asleep(struct sim_world *world) {
    create(world, 1, 1);
    story_suspend(world, true);
    story_settle(world);
    sim_ledger_permit_set(world, "a", "its image was edited");
    sim_user_patch_set(world, "a",
                       "{'spec':{'agent':{'image':'r/y:2'},'toolboxes':[{'name':'tb','image':'r/y:2','mode':'run',"
                       "'os':'linux','backend':'cloud-hypervisor'}]}}");
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}

CC_YIELDS static void scaled(struct sim_world *world) {
    create(world, 2, 0);
    story_suspend(world, true);
    story_settle(world);
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':1}}}");
    story_suspend(world, false);
    story_settle(world);
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':2}}}");
    story_settle(world);
    story_delete_set(world);
}

CC_YIELDS static void vm_lost(struct sim_world *world) {
    create(world, 1, 0);
    story_suspend(world, true);
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
    struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");
    for (size_t i = 0; i < world->node_count; i++)
        if (fake_host_has_vm(world->hosts[i], vm->name)) {
            sim_ledger_permit_awake(world, vm, "its VM vanished");
            fake_host_lose_vm(world->hosts[i], vm->name, true);
        }
    story_settle(world);
    story_delete_set(world);
}

CC_YIELDS static void registry_less(struct sim_world *world) {
    world->has_registry = false;
    sim_daemon_kill(&world->operators[0], "to lose its registry");
    for (size_t i = 0; i < world->node_count; i++)
        sim_daemon_kill(&world->nodes[i], "to lose its registry");
    create(world, 0, 0);
    story_suspend(world, true);
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}

SIM_SCENARIOS = {
    {"sleep", "a single agent sleeps, wakes and goes", 2, sleep_and_wake},
    {"family", "main, sub-agent and toolbox sleep and wake together", 2, family},
    {"twice", "a second sleep never trusts what the first one left", 1, twice},
    {"change", "the wish changes while the VM is on its way", 1, change_of_mind},
    {"deleted-asleep", "pods that are deleted while they sleep come back with their memory", 2, deleted_asleep},
    {"deleted-awake", "a pod that is deleted while awake starts anew, and sleeps again", 2, deleted_awake},
    {"image", "an image edit while asleep starts anew", 1, image_edited_asleep},
    {"scaled", "a slot leaves while asleep and returns", 1, scaled},
    {"vm-lost", "a VM vanishes after its wake", 1, vm_lost},
    {"registry-less", "sleep on local snapshots only", 1, registry_less},
    {"release", "a suspended set gives its seat back, and wakes where its snapshot is", 2, story_release},
    {"migrate", "a main moves with its memory, its sub-agent stays", 2, story_migrate},
    {"return", "a main comes back to a node that has the baseline of an earlier life", 2, story_return},
    {"late-push", "a node that was given up pushes nothing over the sleep of a successor", 2, story_late_push},
    {"late-rollback", "a node that was given up does not drop the tag of a successor", 2, story_late_rollback},
    {"late-write-released", "an old write of the tag arrives while the pod is released", 2, story_late_write_released},
    {"late-write-retained", "an old write of the tag arrives before a resume in place", 1, story_late_write_retained},
    {"late-write-deleted", "an old write of the tag arrives before the set is deleted", 1, story_late_write_deleted},
    {"copy-unverified", "a host has an older copy while the registry serves no blobs", 1, story_copy_unverified},
    {"tag-delete-refused", "the tag of a resumed guest cannot be deleted for a while", 1, story_tag_delete_refused},
    {"blobs-lost", "the registry accepts a manifest whose blobs it has lost", 1, story_blobs_lost},
    {"clocks-differ", "a guest moves between hosts whose clocks differ, and back", 2, story_clocks_differ},
    {"clone-of-latest", "another set clones the older :latest of a hibernated guest", 1, story_clone_of_latest},
    {"clone-beside-copy", "a CocoonSnapshot is cloned on the host of its hibernated guest", 1, story_clone_beside_copy},
    {"v3-clone-of-snapshot", "a CocoonSnapshot is cloned by its tag, and deleted", 1, story_clone_of_snapshot},
    {"backup-older", "a lost set is restored from a backup that is older than its tag", 1, story_backup_older},
    {"backup-latest", "a deleted set is restored, and resumes from :latest", 1, story_backup_latest},
    {"backup-limit", "a set is restored when its time limit has ended", 1, story_backup_limit},
    {"backup-gone", "a deleted set is restored, and reports that nothing was kept", 1, story_backup_gone},
    {"backup-rollback", "a backup has a rollback that was completed", 1, story_backup_after_rollback},
    {"backup-edited", "the image of a restored set is edited before it resumes", 1, story_backup_edited},
    {"quota-pods", "a released guest waits for the quota of pods", 1, story_quota_of_pods},
    {"latest-of-earlier-set", "the clock goes back between two sets of one name", 1, story_latest_of_earlier_set},
    {"late-recovery", "a restored set's write of the tag arrives after the next suspend", 1, story_late_recovery},
    {"late-first-create", "a first pod is created again after it has hibernated and gone", 2, story_late_first_create},
    {"late-create-local", "the same after a drain without a registry", 2, story_late_create_local},
    {"late-create-deleted", "the same after its set was deleted", 1, story_late_create_deleted},
    {"late-create-latest", "the late pod boots, and is saved as :latest", 1, story_late_create_latest},
    {"late-release", "a hibernated pod's deletion arrives after it has resumed", 1, story_late_release},
    {"late-resume", "a request to resume reaches the pod after the next suspend", 1, story_late_resume},
    {"deleted-evicted-unseen", "a set is deleted whose sub-agent came and was evicted unseen", 1,
     story_deleted_evicted_unseen},
    {"late-wake-untag", "a CocoonHibernation's removal of the tag arrives after a suspend", 1, story_late_wake_untag},
    {"late-write-scaled-away", "a slot leaves the spec after a late write, and its set is deleted", 1,
     story_late_write_scaled_away},
    {"late-create-unseen", "a late pod resumes the guest while the operator verifies its snapshot", 1,
     story_late_create_unseen},
    {"quota-rollback", "a rollback cannot keep the present state", 1, story_quota_at_rollback},
    {"quota-replacing", "the kept state is deleted amid a rollback, under a full quota", 1, story_quota_amid_rollback},
    {"quota-checkpoints", "`keep` is lowered when checkpoints have filled the quota", 1, story_quota_of_checkpoints},
    {"quota-discard", "an image edit cannot keep the hibernated guest", 1, story_quota_at_discard},
    {"rollback-to-the-kept-state", "the source has the present state, and is deleted amid the rollback", 1,
     story_rollback_to_the_kept_state},
    {"quota-damaged", "a damaged snapshot is discarded under a full quota", 1, story_quota_at_damaged_discard},
    {"late-untag", "a DELETE of the tag by its name outlives its operator", 1, story_late_untag},
    {"late-tombstone", "a tombstone arrives after a user has hibernated the pod", 1, story_late_tombstone},
    {"two-rollbacks", "the write of a rollback arrives after the next rollback", 1, story_two_rollbacks},
    {"two-rollbacks-released", "the same without a pod", 1, story_two_rollbacks_released},
    {"edit-after-late-delete", "an image edit discards a snapshot while an earlier DELETE may still arrive", 1,
     story_edit_after_late_delete},
    {"late-create", "the pod of a resume is created after the next suspend", 1, story_late_create},
    {"late-create-rollback", "that pod is created amid a rollback", 1, story_late_create_at_rollback},
    {"earlier-create-rollback", "so is the pod of an earlier leader", 1, story_earlier_create_at_rollback},
    {"late-delete", "the snapshot of a resume is deleted after the next suspend", 1, story_late_delete},
    {"late-seed", "a rollback's write of the tag takes effect after its timeout", 1, story_late_seed},
    {"late-capture", "so does the write of a CocoonSnapshot's tag", 1, story_late_capture},
    {"backup-displaced", "a set is lost and restored after a late write of its tag", 1, story_backup_displaced},
    {"backup-captured", "a restored set is captured before its tag is repaired", 1, story_backup_captured},
    {"backup-evicted", "a set is lost and restored while its pod is evicted", 1, story_backup_evicted},
    {"backup-deleted", "a restored set is deleted before the old pod has gone", 1, story_backup_deleted},
    {"backup-displaced-deleted", "a restored set whose tag is outdated is deleted at once", 1,
     story_backup_displaced_deleted},
    {"suspended-pod-replaced", "the next pod of a suspended set does not resume its guest", 1,
     story_suspended_pod_replaced},
    {"late-copy", "a CocoonSnapshot is deleted after its copy has timed out", 1, story_late_copy},
    {"late-write-collected", "garbage is collected after a late write", 1, story_late_write_collected},
    {"latest-ahead", "a set is deleted whose older :latest has a later time", 2, story_latest_ahead},
    {"v3-latest-blobs-lost", "the registry loses blobs of the :latest of a deleted set", 1, story_latest_blobs_lost},
    {"late-hibernate", "a request to hibernate reaches the pod after the resume", 1, story_late_hibernate},
    {"v3-late-write-collected", "garbage is collected after a late write, before a resume in place", 1,
     story_late_write_collected},
    {"stranded", "a set is resumed while the node of its hibernated pods is down", 2, story_stranded},
    {"stray", "a main comes back to a node where a forced deletion has left its earlier life", 2, story_stray},
    {"returns", "a host returns after a power cut, and its guest moves back", 2, story_returns_after_power_cut},
    {"returns-running", "the same after a partition", 2, story_returns_after_partition},
    {"v3-encrypted-returns", "the same with encryption", 2, story_returns_after_partition},
    {"old-cli-returns", "without vm hibernate, a host returns after a power cut", 2, story_returns_with_old_cli},
    {"returns-checkpoint", "a host returns whose guest resumed from a checkpoint", 2, story_returns_with_checkpoints},
    {"returns-crash", "its agent dies between the upload and the removal of the old VM", 2, story_returns_and_crashes},
    {"returns-unsaved", "the old VM cannot be saved, and is discarded", 2, story_returns_unsaved},
    {"returns-namesake", "another set has taken the name of the old VM", 2, story_returns_to_namesake},
    {"stray-evicted", "a hibernated main is evicted from such a node", 2, story_stray_evicted},
    {"late-latest", "a node that was given up saves its guest after the successor", 2, story_late_latest},
    {"late-latest-restart", "a write of :latest outlives the process that sent it", 1, story_late_latest_restart},
    {"forced-latest", "a force-deleted pod's write of :latest is late", 2, story_forced_latest},
    {"forced-latest-hibernated", "the same, and its successor is hibernated", 2, story_forced_latest_hibernated},
    {"late-write-former-slot", "a late write and a collection hit a guest that has left the spec", 1,
     story_late_write_former_slot},
    {"late-write-unpinned", "a late write and a garbage collection precede the pin", 1, story_late_write_unpinned},
    {"edit-of-failed-boot", "a set is edited after a boot that only seemed to fail", 1, story_edit_of_failed_boot},
    {"node-lost", "who sleeps on a node that is deleted wakes on another", 2, story_sleepers_of_a_lost_node},
    {"migrate-asleep", "an unsuspend that also pins moves the main on the suspend's snapshot", 2, story_migrate_asleep},
    {"repin-back", "a pin that is taken back while the main falls asleep for its move", 2, story_repin_back},
    {"repin-on", "a main that is pinned elsewhere again while it moves", 3, story_repin_on},
    {"repin-full", "a main that waits for a full node is pinned to another", 3, story_repin_full},
    {"leftover", "a tag that is left over does not pass for the snapshot of a move", 2, story_leftover},
    {"hibernation", "single pods sleep and wake by CocoonHibernation", 1, story_hibernation},
    {"held-and-pinned", "a main that a CocoonHibernation holds is not moved", 2, story_hibernation_pinned},
    {"deleted-set", "a set is deleted while it sleeps", 2, story_deleted_suspended},
    {"deleted-released", "a set is deleted while it sleeps without pods", 2, story_deleted_released},
    {"exits", "VMs stop and vanish", 1, story_exits},
    {"exit-amid-sleep", "a VM stops on its way to sleep", 1, story_exit_amid_sleep},
    {"held-vm-gone", "a set is edited while a CocoonHibernation holds a pod without a VM", 1, story_held_vm_gone},
    {"reboot", "a host reboots under a family, awake and asleep", 1, story_reboot},
    {"orphans", "VMs whose pods went while their node agent was away", 1, story_orphans},
    {"away", "what is asked for changes while the node agent is away", 1, story_away},
    {"replaced", "a pod that was forced away is made anew under its name", 1, story_replaced},
    {"static-toolbox", "a toolbox that runs elsewhere", 1, story_statics},
    {"taken-back", "the wish to sleep is taken back while the node agent acts on it", 1, story_taken_back},
    {"remove-unknown", "nobody can say what a failed remove has done", 1, story_remove_unknown},
    {"remove-refused", "a guest cannot be removed for a while", 1, story_remove_refused},
    {"deleted-unseen", "a set is deleted while nobody can say whether its VM was made", 1, story_deleted_unseen},
    {"remove-half-done", "a remove stops half-way, and the wish to sleep is taken back", 1, story_remove_half_done},
    {"pretended", "what reports success and has done nothing", 1, story_pretended},
    {"exit-unknown", "nobody can say whether a VM is there", 1, story_exit_unknown},
    {"exit-missed", "VMs stop while nobody listens", 1, story_exit_missed},
    {"windows", "a guest whose NIC is dropped falls asleep, is woken amid that, and wakes", 1, story_windows},
    {"exit-for-good", "a VM stops for good, and cannot be removed at first", 1, story_exit_for_good},
    {"exit-amid-push", "a VM vanishes whose snapshot is on its host only", 1, story_exit_amid_push},
    {"tag-forgotten", "a registry forgets the tag of a sleeper for a while", 1, story_tag_forgotten},
    {"wake-amid-move", "a main that was woken while the registry was asked about it is not moved", 2,
     story_wake_amid_move},
    {"release-unseen", "a set is not called Suspended over a main that a cache does not show", 1, story_release_unseen},
    {"edit-unseen", "an image edit that was taken back unseen costs no sleeper its snapshot", 1, story_edit_unseen},
    {"no-undo-edit-unseen", "the same when a discard waits for no CocoonSnapshot", 1, story_edit_unseen},
    {"local-deleted", "a pod is deleted whose guest is in a local snapshot only", 1, story_registry_less_deleted},
    {"wake-down", "a VM whose making was not answered goes down", 1, story_wake_down},
    {"old-copy", "a guest that went down is not taken for what an earlier sleep left", 1, story_down_beside_old_copy},
    {"old-tag", "a VM that vanished does not sleep on the tag of an earlier sleep", 2, story_gone_beside_old_tag},
    {"exit-unknown-asleep", "a guest falls asleep while nobody can say whether it is there", 1,
     story_exit_unknown_asleep},
    {"wake-half-done", "a wake leaves a half-made VM", 1, story_wake_half_done},
    {"taken-back-away", "the wish to sleep is taken back while the node agent is away", 1, story_taken_back_away},
    {"ready-late", "a guest that is awaited is saved", 1, story_ready_late},
    {"slow-delete", "a VM sleeps again while the registry still deletes the tag of its last sleep", 1,
     story_slow_delete},
    {"untag-evicted", "a guest is evicted during a slow DELETE of its tag by name", 1, story_untag_evicted},
    {"untag-hibernated", "a CocoonHibernation is created during such a DELETE", 1, story_untag_hibernated},
    {"untag-suspended", "a set is suspended during such a DELETE of a CocoonHibernation", 1, story_untag_suspended},
    {"tag-not-moved", "the registry accepts a push and keeps the earlier snapshot", 1, story_tag_not_moved},
    {"wake-stalled", "a pod is deleted while the download of its wake stalls", 1, story_wake_stalled},
    {"tag-unreadable", "a node keeps the copy of a released guest whose tag it cannot read", 1, story_tag_unreadable},
    {"discarded-unpinned", "a snapshot is discarded before it could be pinned", 1, story_discarded_unpinned},
    {"list-unauthorized", "the search for earlier pins gets a 401 once", 1, story_list_unauthorized},
    {"late-write-old-image", "a new pod finds a late write of an earlier image", 1, story_late_write_of_old_image},
    {"late-write-new-image", "the first pod after an image edit finds a late write", 1,
     story_late_write_before_first_boot},
    {"unwritten", "a node restarts before it could write to a new pod", 1, story_unwritten},
    {"own-copy", "a VM vanishes when it is saved, beside the tag of an earlier sleep", 1, story_own_copy},
    {"exit-unanswered", "VMs stop, and what is done about it is not answered", 1, story_exit_unanswered},
    {"reclaimed", "the snapshots of sleepers without a tag stay", 1, story_reclaimed},
    {"baseline-stuck", "the baseline of a main that was lost cannot be removed", 1, story_baseline_stuck},
    {"baseline-stuck-unseen", "the same when it was lost while its node agent was down", 1,
     story_baseline_stuck_unseen},
    {"remove-half-done-twice", "a remove stops half-way, and so does the next daemon", 1, story_remove_half_done_twice},
    {"push-refused", "a guest runs while the registry refuses its push or is down", 1, story_push_refused},
    {"reboot-amid-push", "the host reboots while a guest is stopped at its snapshot", 1, story_reboot_amid_push},
    {"restore-refused", "a cancelled hibernate whose VM cannot be restored in place", 1, story_restore_refused},
    {"delete-saves", "the save before a delete meets a refused push and a reboot", 1, story_delete_saves},
    {"push-queue", "twelve sets wait for one push slot and none times out", 1, story_push_queue},
    {"command", "a command starts once for each boot, also across a move", 2, story_command},
    {"credential", "a guest trusts the egress CA before its command, and never gets the key", 1, story_credential},
    {"pool-claim", "a claim brings a Secret to a command, pauses and outlives its pool", 1, story_pool_claim},
    {"pool-narrowed", "a claim brings a domain list while no rules can be installed", 1, story_pool_narrowed},
    {"pool-empty", "claims find a pool empty, and expire", 1, story_pool_empty},
    {"pool-edit", "a claim follows an edit of the template", 1, story_pool_edit},
    {"pool-gives-way", "a paused claim resumes when the refill has its quota", 1, story_pool_gives_way},
    {"pool-drain", "a guest is claimed just as its pod is evicted", 2, story_pool_drain},
    {"pool-late-hand-over", "a hand-over arrives when another claim has the set", 1, story_pool_late_hand_over},
    {"pool-late-create", "a set is created for a claim that has another by then", 1, story_pool_late_create},
    {"pool-late-delete", "a pool's delete arrives when the set is claimed", 1, story_pool_late_delete},
    {"pool-deleted", "a set is claimed while the garbage collector deletes it", 1, story_pool_deleted},
    {"many-layers", "a guest that could not resume is captured, suspended and evicted", 1, story_many_layers},
    {"host-stops-guests", "a disk fails and a QEMU holds too much; both guests continue later", 1,
     story_host_stops_guests},
    {"writer-paused", "a sub-agent fills the disk, and is paused until there is space", 1, story_full_disk},
    {"memory-short", "a main agent outgrows its host, and resumes on another", 2, story_memory_short},
    {"memory-short-alone", "a sub-agent outgrows the only host, and waits for memory", 1, story_memory_short_alone},
    {"memory-refused", "a pod that a host refuses moves once another has memory", 2, story_memory_refused},
    {"memory-unsaved", "a guest that cannot be saved is paused until there is memory", 1, story_memory_unsaved},
    {"space-admits", "a suspend, a resume, a fork and a download wait for space", 1, story_space_admits},
    {"other-runtime", "a host changes its runtime under a suspended set, and changes back", 1, story_other_runtime},
    {"unlike-host", "drained guests skip a host with another CPU, and wait for one like theirs", 3, story_unlike_host},
    {"unlike-host-refuses", "their snapshots name no platform, so that host refuses one", 3, story_unlike_host_refuses},
    {"cpu-replaced", "the host of a suspended set gets another CPU", 3, story_cpu_replaced},
    {"snapshot-not-loaded", "a host fails to load drained guests, which move on", 3, story_snapshot_not_loaded},
    {"old-cli-remove", "without vm hibernate, removes fail while the guest still runs", 1, story_old_cli_remove},
    {"leftover-unpushed", "the VM of a resume that seemed to fail cannot be pushed", 1, story_leftover_unpushed},
    {"old-cli-half-done", "without vm hibernate, a remove stops half-way", 1, story_old_cli_half_done},
    {"old-cli-half-twice", "without vm hibernate, a remove stops half-way, and so does the next daemon", 1,
     story_old_cli_half_twice},
    {"old-cli-taken-back", "without vm hibernate, a suspend is cancelled", 1, story_old_cli_taken_back},
    {"old-cli-rollback", "without vm hibernate, a node that was given up rolls its hibernate back", 2,
     story_old_cli_rollback},
    {"save-outlives", "vm hibernate outlives its daemon, and the suspend is cancelled", 1, story_save_outlives},
    {"push-stuck", "a push that moves nothing is reported after 3 minutes", 1, story_push_stuck},
    {"clone", "a family that is cloned from an image sleeps, wakes, moves, and gets another image", 2, story_clone},
    {"prepared-image", "a guest of a plain image moves after its source is gone", 2, story_prepared_image},
    {"prepared-image-lost", "it moves after the registry has lost its prepared image", 2, story_prepared_image_lost},
    {"prepared-image-disk", "it moves back after its disk was lost and a tool upgraded", 2, story_prepared_disk_lost},
    {"prepared-image-slow", "a set is deleted while its image never arrives", 1, story_slow_image},
    {"vanished-restart", "the operator restarts after the pods of hibernated guests have vanished", 2,
     story_vanished_over_a_restart},
    {"tag-denied", "the registry denies the tag of a toolbox whose pod is recreated", 1, story_returns_without_a_tag},
    {"recovered-unseen", "a sub-agent recovers while the operator's cache shows it failed", 1, story_recovered_unseen},
    {"wake-fails", "wakes fail for 20 minutes, and then the guests resume", 1, story_wake_fails_for_long},
    {"discarded", "a user discards a snapshot that cannot be restored", 1, story_discarded},
    {"kept-latest", "a suspended set is deleted, and its snapshots stay as :latest", 1, story_kept_as_latest},
    {"firecracker", "a booted main forks, and both hibernate and wake, on firecracker", 1, story_firecracker},
    {"static-nics", "a cloned family with static addresses hibernates and wakes", 1, story_static_nics},
    {"network-late", "after a wake the lease comes too late, then the guest agent does", 1, story_network_late},
    {"disk-boot", "a running guest reboots with more memory, and is resumed later", 1, story_disk_boot},
    {"disk-boot-paused", "a released and a retained guest are resumed for their sync", 1, story_disk_boot_paused},
    {"disk-boot-edit", "the size of a running, a hung and a hibernated guest is edited", 1, story_disk_boot_edit},
    {"disk-boot-rescue", "a hung guest reboots, and one that no host can resume", 1, story_disk_boot_rescue},
    {"disk-boot-refused", "requests and an edit that cannot work", 1, story_disk_boot_refused},
    {"disk-boot-fails", "the host does not boot the disk", 1, story_disk_boot_fails},
    {"disk-boot-interrupted", "a set is suspended while its reboot waits for a host", 1, story_disk_boot_interrupted},
    {"domains", "a domain list changes under a guest that runs, is hibernated, and is drained", 2, story_domains},
    {"domains-suspended", "a list for a pod outside the spec, and for one without a guest", 1, story_domains_suspended},
    {"domains-repeated", "a guest gets a list for the second time while its node lags", 1, story_domains_repeated},
    {"domains-rolled-back", "an older operator changes a list while the node lags", 1, story_domains_rolled_back},
    {"domains-late-create", "a pod with an earlier list arrives in a suspended set", 1, story_domains_late_create},
    {"domains-late-leader", "the same after a change of leader", 1, story_domains_late_create_of_old_leader},
    {"pool-domains-late", "a claim's list reaches the pod after its user's", 1, story_domains_late_hand_over},
    {"firewall-broken", "no rules can be installed during a wake, then during a restart", 1, story_firewall_broken},
    {"drain", "a main and its sub-agent resume on the other node", 2, story_drain},
    {"drain-twice", "a guest is evicted while the registry still deletes the tag of its last resume", 2,
     story_drain_twice},
    {"drain-alone", "an evicted guest waits in the registry for capacity, after a refused push", 1, story_drain_alone},
    {"discard-saved", "evicted guests are given up when a stale cache hides their save", 2, story_discard_saved},
    {"drain-local", "without a registry evicted guests wait for their node", 2, story_drain_local},
    {"discard-late", "the policy changes after an eviction has saved the guest", 2, story_discard_after_save},
    {"discard-unremoved", "the policy changes while the VM of a saved guest cannot be removed", 2,
     story_discard_unremoved},
    {"local-boot-deferred", "without a registry, the main of a suspended set finds a node", 1,
     story_local_boot_deferred},
    {"local-eviction-forced", "saved guests lose their evicted pods while no operator runs", 2,
     story_local_eviction_forced},
    {"local-eviction-unremoved", "so does one whose VM cannot be removed", 2, story_local_eviction_unremoved},
    {"local-eviction-unwatched", "so does one whose pod no watch has shown", 2, story_local_eviction_unwatched},
    {"local-replacement-unwatched", "also if that pod has replaced another", 2, story_local_replacement_unwatched},
    {"drain-unseen", "a guest is evicted while no operator runs", 2, story_drain_unseen},
    {"shutdown", "an orderly shutdown of the host keeps its guests", 1, story_shutdown},
    {"carried", "edits that do not concern the VM keep the guests, under a webhook", 1, story_carried},
    {"orphaned", "a released set is deleted with --cascade=orphan while no operator runs", 1, story_orphaned},
    {"policy-unseen", "a guest is evicted before its pod has the set's new disruptionPolicy", 2, story_policy_unseen},
    {"evicted-unlisted", "a guest is evicted that no operator has listed, and its slot goes", 1,
     story_evicted_unlisted},
    {"boot-deferred", "the missing template of a suspended set turns up", 1, story_boot_deferred},
    {"v3-delta", "a second hibernate refers to its base, and becomes :latest", 1, story_v3_delta},
    {"v3-repack", "a base that is mostly outdated is given up", 1, story_v3_repack},
    {"v3-damaged", "a pack of the base is damaged", 1, story_v3_damaged},
    {"v3-peer", "a guest resumes from the node that pushed it, and hibernates again", 2, story_peer_sends},
    {"v3-encrypted-peer", "the same with encryption", 2, story_peer_sends},
    {"v3-peer-damaged", "that node's copy differs from the snapshot", 2, story_peer_damaged},
    {"v3-collected", "a garbage collection takes new packs just before their manifest", 1, story_v3_collected},
    {"v3-unchecked", "a restarted node finds a tag whose blobs it has not checked", 1, story_v3_unchecked},
    {"v3-shared", "a clone and its fork refer to shared bases", 1, story_v3_shared},
    {"v3-encrypted", "a key is created and rotated, and a guest is saved with each", 1, story_encrypted},
    {"v3-encrypted-key-lost", "the key is deleted during the push of a hibernate", 1, story_encrypted_key_lost},
    {"v3-late-base", "a set is deleted by force while its node prepares the base of its forks", 1, story_v3_late_base},
    {"late-capture-copied", "a guest hibernates while its capture is on its way", 1, story_late_capture_copied},
    {"late-capture-resumed", "and resumes, after a restart of both daemons", 1, story_late_capture_resumed},
    {"late-copy-restart", "a CocoonSnapshot is deleted after a late copy and a restart", 1, story_late_copy_restart},
    {"v3-late-own-base", "a base arrives after its set's deletion and a restart", 1, story_late_own_base},
    {"v3-late-fork-base", "so does the base of the forks", 1, story_late_fork_base},
    {"v3-late-template-base", "a base arrives after its CocoonSnapshot's deletion", 1, story_late_template_base},
    {"late-checkpoint", "a checkpoint is created after its set's deletion", 1, story_late_checkpoint},
    {"late-number", "a checkpoint is created again after it was pruned", 1, story_late_checkpoint_number},
    {"stale-tag-removed", "a toolbox leaves the spec before its clean-up, and returns", 1, story_stale_tag_removed},
    {"stale-tag-deleted", "and a user deletes its pod", 1, story_stale_tag_deleted},
    {"late-pin", "a pin arrives after the next hibernate", 1, story_late_pin},
    {"late-pin-restart", "and after a restart", 1, story_late_pin_restart},
    {"v3-late-base-lost", "a base arrives after the loss of the host that sent it", 1, story_late_base_host_lost},
    {"v3-late-base-forgotten", "its set is deleted, and the operator restarts too", 1, story_late_base_forgotten},
    {"v3-pre-copy-move", "a guest is uploaded and prefetched before it stops", 2, story_pre_copy_move},
    {"v3-pre-copy-drain", "an evicted guest is uploaded before it stops", 2, story_pre_copy_drain},
    {"v3-pre-copy-cancelled", "a move is cancelled during its upload, and requested again", 2,
     story_pre_copy_cancelled},
    {"v3-pre-copy-killed", "the node is killed during that upload, and the move cancelled", 2, story_pre_copy_killed},
    {"v3-pre-copy-suspended", "the set is suspended during that upload", 2, story_pre_copy_suspended},
    {"v3-pre-copy-deleted", "the set is deleted during that upload", 2, story_pre_copy_deleted},
    {"v3-pre-copy-stalled", "that upload outlasts its time limit", 2, story_pre_copy_stalled},
    {"v3-pre-copy-shutdown", "the host shuts down during that upload", 2, story_pre_copy_shutdown},
    {"v3-pre-copy-late", "its base arrives after the set's deletion", 2, story_pre_copy_late},
    {"v3-prefetch-refused", "nodes are asked to prefetch what they must not", 2, story_prefetch_refused},
    {"v3-draft-move", "the target of a move imports a draft, and patches it", 2, story_draft_move},
    {"v3-draft-drain", "a drained guest resumes on the node that has its draft", 3, story_draft_drain},
    {"v3-encrypted-draft", "the same with encryption", 3, story_draft_drain},
    {"v3-draft-slow-target", "four guests are drained to a node that imports slowly", 2, story_draft_slow_target},
    {"v3-draft-family", "a main and its sub-agents are drained at once", 3, story_draft_family},
    {"v3-draft-sub-agent-first", "a sub-agent is drained before its main", 3, story_draft_sub_agent_first},
    {"v3-draft-wrong-guess", "the node with the draft is cordoned before the resume", 3, story_draft_wrong_guess},
    {"v3-draft-damaged", "the draft changes on its disk", 2, story_draft_damaged},
    {"v3-draft-restart", "the target restarts with its draft", 2, story_draft_restart},
    {"v3-draft-cut-short", "the target restarts during its import, and the guest stays away", 2, story_draft_cut_short},
    {"v3-draft-cancelled", "the move is cancelled after the import of its draft", 2, story_draft_cancelled},
    {"v3-draft-set-deleted", "the set is deleted after the import of its draft", 3, story_draft_set_deleted},
    {"v3-encrypted-draft-key", "the draft's key is deleted", 2, story_draft_key_deleted},
    {"v3-draft-unschedulable", "the pod could not be scheduled on the target", 2, story_draft_unschedulable},
    {"v3-draft-no-space", "the target lacks the space, and later becomes short of it", 2, story_draft_no_space},
    {"v3-draft-paused", "a guest that its host has paused is drained", 2, story_draft_paused},
    {"v3-drain", "evicted guests resume on the other node from their packs", 2, story_drain},
    {"restore", "a set is captured while it runs, and rolled back", 1, story_restore_snapshot},
    {"v3-restore", "the same with packs", 1, story_restore_snapshot},
    {"from-snapshot", "a hibernated guest is captured, outlives its set, and starts another", 1,
     story_fork_from_snapshot},
    {"rollback-loses-blobs", "the registry loses blobs of a rollback's copy", 1, story_rollback_loses_blobs},
    {"v3-from-snapshot", "the same with packs, which the registry loses once", 1, story_fork_from_snapshot},
    {"v3-fork-locally", "two forks clone a capture that is never uploaded, and outlive their source", 2,
     story_fork_locally},
    {"fork-spills", "the capture outlives restarts and its source, and not all forks fit on its host", 2,
     story_fork_spills},
    {"v3-encrypted-fork-refused", "its host cannot clone the capture, and the snapshot is deleted early", 2,
     story_fork_refused},
    {"fork-suspended", "a fork is created suspended", 1, story_fork_suspended},
    {"fork-drained", "its host is drained before the fork is created", 2, story_fork_drained},
    {"fork-abandoned", "the client dies, and the snapshot expires while a fork waits for a quota", 1,
     story_fork_abandoned},
    {"fork-capture-lost", "the capture vanishes from its host", 1, story_fork_capture_lost},
    {"fork-host-lost", "its host is replaced by an empty one", 2, story_fork_host_lost},
    {"v3-cached-forks", "two forks clone their source's capture", 2, story_cached_forks},
    {"cached-import", "two forks on another node share an import", 2, story_cached_import},
    {"v3-deferred-repair", "a hibernate reuses a damaged pack, and its check repairs it", 1, story_deferred_repair},
    {"v3-deferred-released", "the same without a pod, after a restart", 1, story_deferred_released},
    {"v3-deferred-drain", "its node is drained before the check is due", 2, story_deferred_drain},
    {"v3-deferred-deleted", "its set is deleted then, and keeps it as :latest", 1, story_deferred_deleted},
    {"v3-encrypted-deferred-deleted", "the same without a pod", 1, story_deferred_deleted},
    {"v3-deferred-snapshot", "a user takes a snapshot of it then", 1, story_deferred_snapshot},
    {"v3-deferred-discard", "it is discarded then, and kept for an undo", 1, story_deferred_discard},
    {"v3-deferred-quota", "the same, and a quota refuses the CocoonSnapshot", 1, story_deferred_quota},
    {"v3-deferred-rollback", "the hibernate for a rollback reuses a damaged pack", 1, story_deferred_rollback},
    {"v3-deferred-fork", "a fork's capture reuses a damaged pack", 2, story_deferred_fork},
    {"snapshot-backup", "a snapshot is lost with its cluster, and restored from a backup", 1,
     story_snapshot_from_backup},
    {"withdrawn", "a snapshot is deleted while its manifest is being written", 1, story_snapshot_withdrawn},
    {"undo", "an image edit keeps the hibernated guest", 1, story_undo},
    {"v3-failover", "a host is lost and its Node deleted", 2, story_failover},
    {"out-of-service", "a host is lost and its Node tainted", 2, story_out_of_service},
    {"host-tainted", "the same without checkpoints, for a deleted set, and for macOS", 2, story_host_tainted},
    {"host-deleted", "a cloud deletes the Node of a dead host", 2, story_host_deleted},
    {"autoscaler", "a host is removed, added, and removed while the operator is down", 1, story_autoscaler},
    {"host-lives", "a live host is tainted, partitioned and deleted", 2, story_host_lives},
    {"taint-left-on", "a host with an old taint is partitioned", 2, story_taint_left_on},
    {"wrong-taint", "a partitioned host is tainted, beside a cloud controller", 2, story_wrong_taint},
    {"lost-hibernated", "a host with hibernated guests is tainted, then deleted", 2, story_lost_hibernated},
    {"lost-in-transit", "hosts die during a suspend, an eviction and a move", 2, story_lost_in_transit},
    {"lost-only-copy", "a tainted host may have the only copy of a guest", 2, story_lost_only_copy},
    {"local-lost-only-copy", "the same without a registry", 2, story_lost_without_registry},
    {"silent-node", "a node is silent, is given up, and comes back", 2, story_silent_node},
    {"hibernate-wins", "hosts are lost before and after a guest resumes", 2, story_hibernate_wins},
    {"checkpoint-kept", "a deleted pod boots fresh, and its last checkpoint stays", 1, story_checkpoint_kept},
    {"failed-wake-kept", "a snapshot of a guest that runs after a failed wake", 1, story_snapshot_of_failed_wake},
    {"wake-unreported", "a snapshot of a guest whose node cannot report its wake", 1,
     story_snapshot_of_unreported_wake},
    {"lost-unsaved", "guests that the policy keeps are deleted with their host dead", 1,
     story_deleted_with_checkpoints},
    {"deleted-saved", "such a guest is deleted on a host that lives", 1, story_saved_with_checkpoints},
    {"lost-twice", "a guest is lost in a new pod that has no checkpoint yet", 2, story_earlier_checkpoint},
    {"clock-back", "a lost Node returns with the clock set back", 2, story_failover_clock_back},
    {"host-replaced", "a lost host is replaced while its pod is still there", 1, story_host_replaced},
    {"lost-evicted", "the same, and the pod is evicted while no operator runs", 1, story_lost_and_evicted},
    {"lost-and-deleted", "a set is deleted before the death of its host has shown", 1, story_deleted_after_loss},
    {"rollback-repeats-its-copy", "a rollback's copy is written again after the loss of a blob", 1,
     story_rollback_repeats_its_copy},
    {"backup-overwrites", "a backup is restored with its tag, over a newer snapshot", 1, story_backup_overwrites},
    {"fork-again", "a set is forked again before the DELETE of its first copy arrives", 1, story_fork_again},
    {"rollback-before-first-boot", "the first copy fails, for a pod whose boot is deferred", 1,
     story_rollback_before_first_boot},
    {"lost-beside-copy", "a VM vanishes beside a local snapshot that is older than its checkpoint", 1,
     story_lost_beside_copy},
    {"idle", "a set falls idle, and a connection wakes it", 1, story_idle},
    {"idle-released", "the same without its pod", 1, story_idle_released},
    {"idle-late-session", "a session opens while the node prepares the hibernate", 1, story_idle_late_session},
    {"idle-exec", "a session wakes a retained pod", 1, story_idle_exec},
    {"idle-stale-report", "a suspend follows a wake that the node has not seen", 1, story_idle_stale_report},
    {"idle-slow-reclaim", "a woken guest is idle again before its tag is deleted", 1, story_idle_slow_reclaim},
    {"idle-pod-replaced", "the next pod of an idle set stays hibernated until a session opens", 1,
     story_idle_pod_replaced},
    {"expiry", "a set expires, is extended, and is deleted", 1, story_expiry},
    {"old-running", "taken over from an older operator: running", 2, story_takeover_running},
    {"old-suspending", "taken over on the way to sleep, without a record", 2, story_takeover_suspending},
    {"old-suspended", "taken over asleep, without a record", 2, story_takeover_suspended},
    {"old-record", "taken over asleep, with a record of an intermediate form", 2, story_takeover_flag_record},
    {"old-released", "taken over asleep, without pods and record", 2, story_takeover_released},
    {"old-waking", "taken over on the way back from a released seat", 2, story_takeover_waking},
    {"old-migrating", "taken over amid a migration, without a record", 2, story_takeover_migrating},
    {"old-failed", "taken over with a failed main, histories by slot and an old dead letter", 1, story_takeover_failed},
    {"old-names", "pods whose VM names are of the older forms", 2, story_takeover_names},
};
