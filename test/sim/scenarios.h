/* What the scripted scenarios share. Set "a" is theirs; its main is a-0, a sub-agent a-1, its toolbox a-tb. */
#ifndef SIM_SCENARIOS_H
#define SIM_SCENARIOS_H

#include "sim.h"

#define STORY_IMAGE "r/y:1"
#define STORY_BASE_IMAGE "r/base:1" /* to clone from */
#define STORY_SETTLE_MS 1500000

CC_YIELDS void story_settle(struct sim_world *world);
CC_YIELDS void story_create(struct sim_world *world, const struct sim_set_spec *spec); /* and settles */
void story_suspend(struct sim_world *world, bool on);
CC_YIELDS void story_delete_set(struct sim_world *world); /* the last step of every story: nothing may be left */
/* Until the set is in that phase, or limit_ms have passed: a fault may have skipped it. */
CC_YIELDS bool story_await_phase(struct sim_world *world, const char *phase, int64_t limit_ms);
/* "" when it is bound nowhere. The text lives as long as the pod does not change. */
const char *story_node_of(const struct sim_world *world, const char *pod);
/* Of the node that the pod is bound to; of the first one when it is bound nowhere. */
size_t story_index_of(const struct sim_world *world, const char *pod);
struct fake_host *story_host_of(const struct sim_world *world, const char *pod);
/* For a minute at most: until the host has had more calls of the verb than that, until the pod's lifecycle is so. */
CC_YIELDS void story_await_call(struct sim_world *world, const struct fake_host *host, const char *verb, size_t calls);
CC_YIELDS void story_await_state(struct sim_world *world, const char *pod, const char *state);
/* Another node than that, and pins the set to it. Returns its name. */
const char *story_pin_away_from(struct sim_world *world, const char *node);
/* Fails the run unless the pod's VM still has what it had. */
void story_expect_memory(struct sim_world *world, const char *pod, uint64_t at_least);
uint64_t story_memory(const struct sim_world *world, const char *pod);
/* Fails a run without faults unless the pod's :hibernate has reused packs. */
void story_expect_delta(struct sim_world *world, const char *pod);

/* The manifest that the :hibernate tag of a VM names, NULL when there is none; the caller frees it. */
char *story_tagged_manifest(const struct sim_world *world, const char *vm_name);

/* Until a checkpoint of a-0 has that memory or a later one. */
CC_YIELDS void story_await_checkpoint(struct sim_world *world, uint64_t at_least);

/* The first host: its node agent is killed and its VMs stop. */
void story_reboot_host(struct sim_world *world);

/* scenarios_images.c */
CC_YIELDS void story_prepared_image(struct sim_world *world);
CC_YIELDS void story_prepared_image_lost(struct sim_world *world);
CC_YIELDS void story_prepared_disk_lost(struct sim_world *world);
CC_YIELDS void story_slow_image(struct sim_world *world);

/* scenarios_peers.c */
CC_YIELDS void story_peer_sends(struct sim_world *world);
CC_YIELDS void story_peer_damaged(struct sim_world *world);

/* scenarios_saves.c */
CC_YIELDS void story_push_refused(struct sim_world *world);
CC_YIELDS void story_reboot_amid_push(struct sim_world *world);
CC_YIELDS void story_restore_refused(struct sim_world *world);
CC_YIELDS void story_delete_saves(struct sim_world *world);
CC_YIELDS void story_push_queue(struct sim_world *world);
CC_YIELDS void story_save_outlives(struct sim_world *world);
CC_YIELDS void story_push_stuck(struct sim_world *world);
CC_YIELDS void story_old_cli_remove(struct sim_world *world);
CC_YIELDS void story_leftover_unpushed(struct sim_world *world);

/* scenarios_outdated_tag.c */
CC_YIELDS void story_late_write_of_old_image(struct sim_world *world);
CC_YIELDS void story_late_write_before_first_boot(struct sim_world *world);

/* scenarios_registry.c */
CC_YIELDS void story_untag_evicted(struct sim_world *world);
CC_YIELDS void story_untag_hibernated(struct sim_world *world);
CC_YIELDS void story_untag_suspended(struct sim_world *world);
CC_YIELDS void story_tag_not_moved(struct sim_world *world);
CC_YIELDS void story_wake_stalled(struct sim_world *world);
CC_YIELDS void story_tag_unreadable(struct sim_world *world);
CC_YIELDS void story_discarded_unpinned(struct sim_world *world);
CC_YIELDS void story_list_unauthorized(struct sim_world *world);

/* scenarios_maintenance.c */
CC_YIELDS void story_drain(struct sim_world *world);
CC_YIELDS void story_drain_twice(struct sim_world *world);
CC_YIELDS void story_drain_alone(struct sim_world *world);
/* Before the first set. */
CC_YIELDS void story_lose_registry(struct sim_world *world);
CC_YIELDS void story_discard_saved(struct sim_world *world);
CC_YIELDS void story_drain_local(struct sim_world *world);
CC_YIELDS void story_discard_after_save(struct sim_world *world);
CC_YIELDS void story_discard_unremoved(struct sim_world *world);
CC_YIELDS void story_local_boot_deferred(struct sim_world *world);
CC_YIELDS void story_local_eviction_forced(struct sim_world *world);
CC_YIELDS void story_local_eviction_unwatched(struct sim_world *world);
CC_YIELDS void story_local_replacement_unwatched(struct sim_world *world);
CC_YIELDS void story_local_eviction_unremoved(struct sim_world *world);
CC_YIELDS void story_drain_unseen(struct sim_world *world);
CC_YIELDS void story_shutdown(struct sim_world *world);
CC_YIELDS void story_held_vm_gone(struct sim_world *world);
CC_YIELDS void story_carried(struct sim_world *world);
CC_YIELDS void story_orphaned(struct sim_world *world);
CC_YIELDS void story_policy_unseen(struct sim_world *world);
CC_YIELDS void story_evicted_unlisted(struct sim_world *world);
CC_YIELDS void story_boot_deferred(struct sim_world *world);

/* scenarios_packs.c */
CC_YIELDS void story_v3_delta(struct sim_world *world);
CC_YIELDS void story_v3_repack(struct sim_world *world);
CC_YIELDS void story_v3_damaged(struct sim_world *world);
CC_YIELDS void story_v3_collected(struct sim_world *world);
CC_YIELDS void story_v3_unchecked(struct sim_world *world);
CC_YIELDS void story_v3_shared(struct sim_world *world);
CC_YIELDS void story_v3_late_base(struct sim_world *world);

/* scenarios_named.c */
CC_YIELDS void story_restore_snapshot(struct sim_world *world);
CC_YIELDS void story_snapshot_from_backup(struct sim_world *world);
CC_YIELDS void story_rollback_loses_blobs(struct sim_world *world);
CC_YIELDS void story_fork_from_snapshot(struct sim_world *world);
CC_YIELDS void story_snapshot_withdrawn(struct sim_world *world);
CC_YIELDS void story_undo(struct sim_world *world);
CC_YIELDS void story_failover(struct sim_world *world);
CC_YIELDS void story_out_of_service(struct sim_world *world);
CC_YIELDS void story_silent_node(struct sim_world *world);
CC_YIELDS void story_hibernate_wins(struct sim_world *world);
CC_YIELDS void story_checkpoint_kept(struct sim_world *world);
CC_YIELDS void story_snapshot_of_failed_wake(struct sim_world *world);
CC_YIELDS void story_snapshot_of_unreported_wake(struct sim_world *world);
CC_YIELDS void story_deleted_with_checkpoints(struct sim_world *world);
CC_YIELDS void story_saved_with_checkpoints(struct sim_world *world);
CC_YIELDS void story_earlier_checkpoint(struct sim_world *world);
CC_YIELDS void story_failover_clock_back(struct sim_world *world);
CC_YIELDS void story_host_replaced(struct sim_world *world);
CC_YIELDS void story_deleted_after_loss(struct sim_world *world);
CC_YIELDS void story_rollback_repeats_its_copy(struct sim_world *world);
CC_YIELDS void story_backup_overwrites(struct sim_world *world);
CC_YIELDS void story_fork_again(struct sim_world *world);
CC_YIELDS void story_rollback_before_first_boot(struct sim_world *world);
CC_YIELDS void story_lost_beside_copy(struct sim_world *world);
CC_YIELDS void story_lost_and_evicted(struct sim_world *world);

/* scenarios_idle.c */
CC_YIELDS void story_idle(struct sim_world *world);
CC_YIELDS void story_idle_released(struct sim_world *world);
CC_YIELDS void story_idle_late_session(struct sim_world *world);
CC_YIELDS void story_idle_exec(struct sim_world *world);
CC_YIELDS void story_idle_stale_report(struct sim_world *world);
CC_YIELDS void story_idle_slow_reclaim(struct sim_world *world);
CC_YIELDS void story_idle_pod_replaced(struct sim_world *world);
CC_YIELDS void story_expiry(struct sim_world *world);

/* credentials.c */
CC_YIELDS void story_credential(struct sim_world *world);

/* scenarios_command.c */
CC_YIELDS void story_command(struct sim_world *world);

/* scenarios_old_cli.c */
void story_use_old_cli(struct sim_world *world);
CC_YIELDS void story_old_cli_half_done(struct sim_world *world);
CC_YIELDS void story_old_cli_half_twice(struct sim_world *world);
CC_YIELDS void story_old_cli_taken_back(struct sim_world *world);
CC_YIELDS void story_old_cli_rollback(struct sim_world *world);

/* scenarios_unordered.c */
CC_YIELDS void story_late_untag(struct sim_world *world);
CC_YIELDS void story_late_tombstone(struct sim_world *world);
CC_YIELDS void story_two_rollbacks(struct sim_world *world);
CC_YIELDS void story_two_rollbacks_released(struct sim_world *world);
CC_YIELDS void story_edit_after_late_delete(struct sim_world *world);

/* scenarios_moves.c */
CC_YIELDS void story_release(struct sim_world *world);
CC_YIELDS void story_migrate(struct sim_world *world);
CC_YIELDS void story_return(struct sim_world *world);
CC_YIELDS void story_migrate_asleep(struct sim_world *world);
CC_YIELDS void story_repin_back(struct sim_world *world);
CC_YIELDS void story_repin_on(struct sim_world *world);
CC_YIELDS void story_repin_full(struct sim_world *world);
CC_YIELDS void story_leftover(struct sim_world *world);
CC_YIELDS void story_hibernation(struct sim_world *world);
CC_YIELDS void story_hibernation_pinned(struct sim_world *world);
CC_YIELDS void story_deleted_suspended(struct sim_world *world);
CC_YIELDS void story_deleted_released(struct sim_world *world);

/* scenarios_hosts.c */
CC_YIELDS void story_exits(struct sim_world *world);
CC_YIELDS void story_exit_amid_sleep(struct sim_world *world);
CC_YIELDS void story_reboot(struct sim_world *world);
CC_YIELDS void story_orphans(struct sim_world *world);
CC_YIELDS void story_away(struct sim_world *world);
CC_YIELDS void story_replaced(struct sim_world *world);
CC_YIELDS void story_statics(struct sim_world *world);

/* scenarios_faults.c */
CC_YIELDS void story_taken_back(struct sim_world *world);
CC_YIELDS void story_remove_unknown(struct sim_world *world);
CC_YIELDS void story_remove_refused(struct sim_world *world);
CC_YIELDS void story_deleted_unseen(struct sim_world *world);
CC_YIELDS void story_remove_half_done(struct sim_world *world);
CC_YIELDS void story_pretended(struct sim_world *world);
CC_YIELDS void story_exit_unknown(struct sim_world *world);
CC_YIELDS void story_exit_missed(struct sim_world *world);
CC_YIELDS void story_windows(struct sim_world *world);
CC_YIELDS void story_exit_for_good(struct sim_world *world);
CC_YIELDS void story_exit_amid_push(struct sim_world *world);
CC_YIELDS void story_tag_forgotten(struct sim_world *world);
CC_YIELDS void story_wake_amid_move(struct sim_world *world);
CC_YIELDS void story_release_unseen(struct sim_world *world);
CC_YIELDS void story_edit_unseen(struct sim_world *world);
CC_YIELDS void story_registry_less_deleted(struct sim_world *world);

/* scenarios_looks.c */
CC_YIELDS void story_down_beside_old_copy(struct sim_world *world);
CC_YIELDS void story_gone_beside_old_tag(struct sim_world *world);
CC_YIELDS void story_exit_unknown_asleep(struct sim_world *world);
CC_YIELDS void story_wake_half_done(struct sim_world *world);
CC_YIELDS void story_taken_back_away(struct sim_world *world);
CC_YIELDS void story_wake_down(struct sim_world *world);
CC_YIELDS void story_ready_late(struct sim_world *world);
CC_YIELDS void story_exit_unanswered(struct sim_world *world);
CC_YIELDS void story_slow_delete(struct sim_world *world);
CC_YIELDS void story_own_copy(struct sim_world *world);
CC_YIELDS void story_unwritten(struct sim_world *world);
CC_YIELDS void story_reclaimed(struct sim_world *world);
CC_YIELDS void story_baseline_stuck(struct sim_world *world);
CC_YIELDS void story_baseline_stuck_unseen(struct sim_world *world);
CC_YIELDS void story_remove_half_done_twice(struct sim_world *world);

/* scenarios_clones.c */
CC_YIELDS void story_clone_beside_copy(struct sim_world *world);
CC_YIELDS void story_clone_of_snapshot(struct sim_world *world);
CC_YIELDS void story_clone_of_latest(struct sim_world *world);
CC_YIELDS void story_clone_family(struct sim_world *world, int replicas, bool has_toolbox); /* and settles */
CC_YIELDS void story_clone(struct sim_world *world);

/* scenarios_network.c */
CC_YIELDS void story_firecracker(struct sim_world *world);
CC_YIELDS void story_static_nics(struct sim_world *world);
CC_YIELDS void story_firewall_broken(struct sim_world *world);
CC_YIELDS void story_network_late(struct sim_world *world);

/* scenarios_record.c */
CC_YIELDS void story_latest_blobs_lost(struct sim_world *world);
CC_YIELDS void story_latest_ahead(struct sim_world *world);
CC_YIELDS void story_late_write_collected(struct sim_world *world);
CC_YIELDS void story_late_write_former_slot(struct sim_world *world);
CC_YIELDS void story_clocks_differ(struct sim_world *world);
CC_YIELDS void story_blobs_lost(struct sim_world *world);
CC_YIELDS void story_tag_delete_refused(struct sim_world *world);
CC_YIELDS void story_copy_unverified(struct sim_world *world);
CC_YIELDS void story_late_write_released(struct sim_world *world);
CC_YIELDS void story_late_write_retained(struct sim_world *world);
CC_YIELDS void story_late_write_deleted(struct sim_world *world);
CC_YIELDS void story_stranded(struct sim_world *world);

/* scenarios_backups.c */
CC_YIELDS void story_backup_deleted(struct sim_world *world);
CC_YIELDS void story_backup_displaced_deleted(struct sim_world *world);
CC_YIELDS void story_suspended_pod_replaced(struct sim_world *world);
CC_YIELDS void story_backup_captured(struct sim_world *world);
CC_YIELDS void story_backup_evicted(struct sim_world *world);
CC_YIELDS void story_backup_displaced(struct sim_world *world);
CC_YIELDS void story_backup_edited(struct sim_world *world);
CC_YIELDS void story_backup_after_rollback(struct sim_world *world);
CC_YIELDS void story_backup_limit(struct sim_world *world);
CC_YIELDS void story_backup_gone(struct sim_world *world);
CC_YIELDS void story_backup_latest(struct sim_world *world);
CC_YIELDS void story_backup_older(struct sim_world *world);

/* scenarios_lifecycle.c */
CC_YIELDS void story_late_write_scaled_away(struct sim_world *world);
CC_YIELDS void story_late_create_unseen(struct sim_world *world);
CC_YIELDS void story_late_wake_untag(struct sim_world *world);
CC_YIELDS void story_deleted_evicted_unseen(struct sim_world *world);
CC_YIELDS void story_late_resume(struct sim_world *world);
CC_YIELDS void story_late_release(struct sim_world *world);
CC_YIELDS void story_late_first_create(struct sim_world *world);
CC_YIELDS void story_late_create_local(struct sim_world *world);
CC_YIELDS void story_late_create_deleted(struct sim_world *world);
CC_YIELDS void story_late_recovery(struct sim_world *world);
CC_YIELDS void story_latest_of_earlier_set(struct sim_world *world);

/* scenarios_quotas.c */
CC_YIELDS void story_quota_at_damaged_discard(struct sim_world *world);
CC_YIELDS void story_quota_at_discard(struct sim_world *world);
CC_YIELDS void story_rollback_to_the_kept_state(struct sim_world *world);
CC_YIELDS void story_quota_of_checkpoints(struct sim_world *world);
CC_YIELDS void story_quota_at_rollback(struct sim_world *world);
CC_YIELDS void story_quota_amid_rollback(struct sim_world *world);
CC_YIELDS void story_quota_of_pods(struct sim_world *world);

/* scenarios_late.c */
CC_YIELDS void story_late_hibernate(struct sim_world *world);
CC_YIELDS void story_late_copy(struct sim_world *world);
CC_YIELDS void story_late_capture(struct sim_world *world);
CC_YIELDS void story_late_seed(struct sim_world *world);
CC_YIELDS void story_late_delete(struct sim_world *world);
CC_YIELDS void story_late_create(struct sim_world *world);
CC_YIELDS void story_late_create_at_rollback(struct sim_world *world);
CC_YIELDS void story_earlier_create_at_rollback(struct sim_world *world);

/* scenarios_forced.c */
CC_YIELDS void story_late_push(struct sim_world *world);
CC_YIELDS void story_late_rollback(struct sim_world *world);
CC_YIELDS void story_stray(struct sim_world *world);
CC_YIELDS void story_stray_evicted(struct sim_world *world);
CC_YIELDS void story_late_latest(struct sim_world *world);
CC_YIELDS void story_sleepers_of_a_lost_node(struct sim_world *world);

/* scenarios_snapshots.c */
CC_YIELDS void story_returns_without_a_tag(struct sim_world *world);
CC_YIELDS void story_recovered_unseen(struct sim_world *world);
CC_YIELDS void story_vanished_over_a_restart(struct sim_world *world);
CC_YIELDS void story_wake_fails_for_long(struct sim_world *world);
CC_YIELDS void story_discarded(struct sim_world *world);
CC_YIELDS void story_kept_as_latest(struct sim_world *world);

/* scenarios_takeover.c: an older operator ran until the set was in that phase. */
CC_YIELDS void story_takeover_running(struct sim_world *world);
CC_YIELDS void story_takeover_suspending(struct sim_world *world);
CC_YIELDS void story_takeover_suspended(struct sim_world *world);
CC_YIELDS void story_takeover_flag_record(struct sim_world *world);
CC_YIELDS void story_takeover_released(struct sim_world *world);
CC_YIELDS void story_takeover_waking(struct sim_world *world);
CC_YIELDS void story_takeover_migrating(struct sim_world *world);
CC_YIELDS void story_takeover_failed(struct sim_world *world);
CC_YIELDS void story_takeover_names(struct sim_world *world);

#endif
