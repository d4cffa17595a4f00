"""Mutants of periodic copies."""
from edits import VK

COPY, LOOP, SCHEDULE = VK + "ops/periodic_copy.c", VK + "monitor/periodic_copies.c", VK + "monitor/copy_schedule.c"
INHERIT = VK + "ops/inherit_base.c"

MUTANTS = [
    {
        "name": "fork-is-a-new-guest",
        "scenario": "v3-copies-fork-chain",
        "why": "a guest that is forked and deleted within each interval is never copied",
        "edits": [(LOOP, "} else if (entry->vm && is_local_fork(pod)) {", "} else if (entry->vm && !pod) {")],
    },
    {
        "name": "fork-inherits-no-base",
        "scenario": "v3-copies-fork-chain",
        "why": "each fork is uploaded, and has no state until then",
        "edits": [(INHERIT, "    if (heritage.had_state)\n", "    if (!op)\n")],
    },
    {
        "name": "fork-inherits-a-later-base",
        "scenario": "v3-copies-fork-overtaken",
        "why": "a fork fails over to what its source has done after the fork",
        "edits": [(INHERIT, "    vk_interrupts_allow(op->entry, VK_INTERRUPT_SETUP);\n",
                   "    struct cc_base_tag later cc_cleanup(cc_base_tag_done) = {0};\n"
                   "    if (!cc_base_tag_read(vk_registry(op->provider), heritage.repository, CC_TAG_BASE, &later, &err) && later.manifest)\n"
                   "        cc_manifest_free(manifest), manifest = cc_take(later.manifest);\n")],
    },
    {
        "name": "source-goes-before-its-heirs",
        "scenario": "v3-copies-fork-resumed",
        "why": "for a moment the registry has no state of either guest",
        "edits": [(VK + "ops/delete.c", " || vk_await_heirs(op, err) != 0", "")],
    },
    {
        "name": "late-fork-is-interrupted-for-ever",
        "scenario": "v3-copies-fork-hasty",
        "why": "a chain whose guests end before their uploads is never copied",
        "edits": [(LOOP, "ms_since(state->covered) >= interval_of(entry) ?", "!entry ?")],
    },
    {
        "name": "lost-heritage-is-not-made-up-for",
        "scenario": "v3-copies-fork-unshared",
        "why": "a fork that could not take over a copy waits an interval for its own",
        "edits": [(LOOP, "after_ms(-vk_copy_late_ms(interval_of(entry)))", "state->covered")],
    },
    {
        "name": "restart-makes-an-inherited-copy-new",
        "scenario": "v3-copies-fork-restart",
        "why": "a restart of the agent doubles what a fork can lose",
        "edits": [(LOOP, "        if (cc_mono_is_before(state->covered, state->begun))\n", "        if (!pod)\n")],
    },
    {
        "name": "copy-trusts-another-repository",
        "scenario": "v3-copies-shared-damage",
        "why": "a guest never reads back a pack that a sibling has just read in its own repository",
        "edits": [("libcocoon-common/oci/pages/page_base.c", "is_deferred ? NULL : options->target", "NULL")],
    },
    {
        "name": "copy-is-made-only-once",
        "scenario": "v3-copies-failover",
        "why": "a lost host takes all that its guests have done since their first hour",
        "edits": [(LOOP, "    state->delay_ms = 0;\n", "    state->not_before = after_ms(100 * interval_of(entry));\n")],
    },
    {
        "name": "young-guest-is-copied",
        "scenario": "v3-copies-failover",
        "why": "each short-lived sandbox is uploaded",
        "edits": [(SCHEDULE, "guest->age_ms < interval_ms || guest->state_age_ms < interval_ms / 2)", "interval_ms == 0)"),
                  (SCHEDULE, "guest->state_age_ms >= interval_ms ? VK_COPY_DUE : VK_COPY_POSSIBLE", "VK_COPY_DUE")],
    },
    {
        "name": "failed-copy-counts",
        "scenario": "v3-copies-overdue",
        "why": "the status shows a state that the registry does not have, and nothing warns",
        "edits": [(COPY, "    if (failure.code == 0) {\n", "    if (cc_wall_is_set(op->saved)) {\n")],
    },
    {
        "name": "failed-copy-does-not-back-off",
        "scenario": "v3-copies-overdue",
        "why": "guests are stopped again and again while the registry is down",
        "edits": [(LOOP, "is_free(entry) && !cc_mono_is_before(cc_now_mono(), state->not_before),", "is_free(entry),")],
    },
    {
        "name": "restart-forgets-the-copies",
        "scenario": "v3-copies-restart",
        "why": "each restart of an agent copies all its guests",
        "edits": [(LOOP, "        state->covered = mono_of(saved);\n", "")],
    },
    {
        "name": "restart-begins-the-interval-again",
        "scenario": "v3-copies-restart",
        "why": "an agent that restarts often never makes a copy",
        "edits": [(LOOP, "mono_of(entry->vm->created) : cc_now_mono();", "cc_now_mono() : cc_now_mono();")],
    },
    {
        "name": "killed-copy-stays-paused",
        "scenario": "v3-copies-restart",
        "why": "the guest stands still after a restart of its agent",
        "edits": [(COPY, "vk_capture_end_pause(op, &failure) != 0)", "(op->entry->capture.pause = VK_PAUSE_NONE) != 0)")],
    },
    {
        "name": "discardable-guest-is-copied",
        "scenario": "v3-copies-skipped",
        "why": "a guest that nobody wants to keep costs traffic and storage",
        "edits": [(LOOP, "CC_DISRUPTION_DISCARD);", '"?");')],
    },
    {
        "name": "any-runtime-copies",
        "scenario": "v3-copies-skipped",
        "why": "the cocoon CLI stops each guest for a whole save, every hour",
        "edits": [(LOOP, "vk_drafts_are_supported(entry->provider->options.snapshots);", "true;")],
    },
    {
        "name": "checkpoint-is-no-state",
        "scenario": "v3-copies-skipped",
        "why": "a guest with checkpoints is saved twice as often",
        "edits": [(VK + "ops/capture.c", "        vk_copies_note_state(op->entry, op->saved);\n", "        state->delay_ms = 0;\n")],
    },
    {
        "name": "save-of-a-copy-is-not-interrupted",
        "scenario": "v3-copies-suspended",
        "why": "a suspend waits for a snapshot that nobody needs",
        "edits": [(VK + "ops/capture.c", "    if (op->event != VK_ON_COPY)\n", "")],
    },
    {
        "name": "fork-waits-for-a-copy",
        "scenario": "v3-copies-forked",
        "why": "a fork takes as long as the upload of its source",
        "edits": [(COPY, "vk_capture_is_pending(entry) || ", "")],
    },
    {
        "name": "interrupted-copy-holds-the-deletion",
        "scenario": "v3-copies-deleted",
        "why": "a deletion waits a minute for a manifest that was never sent",
        "edits": [("vk-cocoon/snapshots/incremental.c", "        base->may_arrive_late &= write.has_begun;\n", "")],
    },
    {
        "name": "copy-ignores-a-busy-host",
        "scenario": "v3-copies-busy-host",
        "why": "pauses and forks share the disk and the link with a copy",
        "edits": [(LOOP, "    return entry || provider->push_queue;", "    return entry && !entry->provider;")],
    },
    {
        "name": "busy-host-never-copies",
        "scenario": "v3-copies-busy-host",
        "why": "the guests of a host that is never idle have no copy",
        "edits": [(SCHEDULE, "? has_place(load, guest) :", "? has_place(load, guest) && !host->is_busy :")],
    },
    {
        "name": "copy-never-reads-back",
        "scenario": "v3-copies-damaged",
        "why": "one damaged pack spoils all later copies of its guest",
        "edits": [("vk-cocoon/snapshots/incremental.c", "CC_BASE_CHECK_DAILY, NULL);", "CC_BASE_CHECK_SIZE, NULL);")],
    },
    {
        "name": "copy-keeps-its-space",
        "scenario": "v3-copies-space",
        "why": "a new guest waits for a copy, or is refused",
        "edits": [(VK + "host/space.c", "        vk_inbox_interrupt(entry, VK_INTERRUPT_SETUP);\n", "")],
    },
    {
        "name": "interrupted-copy-does-not-back-off",
        "scenario": "v3-copies-edited",
        "why": "guests whose copies never complete use up their host's turns",
        "edits": [(LOOP, "    *delay_ms = vk_backoff_ms(*delay_ms,", "    *delay_ms = vk_backoff_ms(is_interrupted ? 0 : *delay_ms,")],
    },
    {
        "name": "late-copy-is-interrupted-for-ever",
        "scenario": "v3-copies-edited",
        "why": "a guest that is often forked or edited is never copied",
        "edits": [(COPY, "state->insists || ", "")],
    },
    {
        "name": "late-copy-holds-a-suspend",
        "scenario": "v3-copies-late-suspended",
        "why": "a suspend waits for the upload of a copy",
        "edits": [(COPY, "    if (entry->inbox.action == VK_ACTION_COPY && ", "    if (!entry->capture.copy.insists && entry->inbox.action == VK_ACTION_COPY && "),
                  (VK + "state/inbox.c", "    if (entry->inbox.interrupt == cause)", "    if (entry->inbox.interrupt == cause && !entry->capture.copy.insists)")],
    },
    {
        "name": "copy-saves-before-it-checks-the-owner",
        "scenario": "v3-copies-foreign-base",
        "why": "the guest is stopped for each copy that cannot be written",
        "edits": [(COPY, "    if (rc == 0)\n        rc = vk_own_base_check(op->provider, op->pod, CC_TAG_BASE, NULL, err);\n", "")],
    },
    {
        "name": "resumed-snapshot-always-counts",
        "scenario": "v3-copies-foreign-base",
        "why": "the status shows a state that a failover would not find",
        "edits": [(LOOP, "    if (is_found) {", "    if (entry) {")],
    },
    {
        "name": "restart-forgets-the-claim",
        "scenario": "pool-copies-claimed",
        "why": "a guest that was just claimed from an old pool is overdue",
        "edits": [(LOOP, "entry->vm && cc_is_pooled(&pod->base.meta)", "entry->vm && !pod")],
    },
    {
        "name": "claim-is-never-written",
        "scenario": "pool-copies-claimed",
        "why": "an agent that restarts often never copies a claimed guest",
        "edits": [(LOOP, "cc_wall_is_set(state->claimed) && ", "!entry && ")],
    },
    {
        "name": "overdue-cause-stays",
        "scenario": "v3-copies-upgraded",
        "why": "doctor advises to wait although the copies fail",
        "edits": [(LOOP, "    state->is_cause_new |= !cc_text_equal(state->cause, cause);\n", "")],
    },
    {
        "name": "resumed-base-is-no-state",
        "scenario": "v3-copies-foreign-base",
        "why": "the status denies a state that a failover would resume",
        "edits": [(LOOP, "    if (!*ret_is_found)\n", "    if (!pod)\n")],
    },
    {
        "name": "fork-waits-without-a-limit",
        "scenario": "v3-copies-late-forked",
        "why": "a copy that hangs holds up every fork of its guest",
        "edits": [(COPY, "entry->capture.copy.insists = false;", "")],
    },
    {
        "name": "slow-copy-is-interrupted",
        "scenario": "v3-copies-slow-edited",
        "why": "a guest that is forked or edited often is not copied for hours",
        "edits": [(COPY, "    copy->patience->waited_ms = 0;\n", "")],
    },
]
