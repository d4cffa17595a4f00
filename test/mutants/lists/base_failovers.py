"""Mutants of the choice of a saved state in a failover."""
from edits import OP, VK

ORDER, GUESTS = "cocoon-operator/guest/saved_states.c", "cocoon-operator/guest/guests.c"
READ, RESUME, PODS = OP + "memory/failover_states.c", OP + "memory/failover_resume.c", OP + "memory/lost_pods.c"
BASES, CHECK = OP + "memory/saved_bases.c", OP + "memory/failover_check.c"
LAST = OP + "memory/failover_last.c"
# Part of the mutants that leave a guest unlisted, since the search for its base would make them harmless.
NO_SEARCH = (OP + "memory/unlisted.c", "if (has_unlisted_guest(pass, &slot))", "if (has_unlisted_guest(pass, &slot) && !pod_name)")

MUTANTS = [
    {
        "name": "base-is-ignored",
        "scenario": "v3-base-failover",
        "why": "a lost guest boots fresh although the registry has its last hibernate",
        "edits": [(READ, "reads_all && op_memory_is_on(pass) &&", "reads_all && !op_memory_is_on(pass) &&")],
    },
    {
        "name": "any-base-is-resumed",
        "scenario": "v3-base-replaced",
        "why": "a failover undoes a rollback",
        "edits": [(ORDER, "cc_text_equal(state->digest, origin.digest)", "*origin.digest")],
    },
    {
        "name": "base-of-any-vm-is-resumed",
        "scenario": "v3-base-of-other-guest",
        "why": "a failover resumes an earlier guest of the same pod",
        "edits": [(ORDER, "if (names_lost_vm && !state->is_copy)", "if (*state->vm_id && !state->is_copy)")],
    },
    {
        "name": "saved-vm-is-not-named",
        "scenario": "v3-base-of-first-drain",
        "why": "a guest that was never hibernated boots fresh although its pre-copy is complete",
        "edits": [(VK + "state/guest_facts.c", "    if (entry->vm)\n", "    if (entry->vm && !annotations)\n")],
    },
    {
        "name": "older-snapshot-beats-pre-copy",
        "scenario": "v3-base-after-capture",
        "why": "a guest resumes an old CocoonSnapshot, and its newer pre-copy is overwritten",
        "edits": [(ORDER, "return left->saved.ns > right->saved.ns;", "return left->kind > right->kind;")],
    },
    {
        "name": "capture-takes-the-base-away",
        "scenario": "v3-base-of-deleted-capture",
        "why": "a fork to another host leaves its source without a state",
        "edits": [(ORDER, "    base->is_last_upload = true;\n", "    base->age = *base->tag ? OP_STATE_FOREIGN : base->age;\n")],
    },
    {
        "name": "cold-boot-takes-the-base-away",
        "scenario": "v3-base-rebooted",
        "why": "a guest that has survived a power cut loses all its files with its host",
        "edits": [(GUESTS, "vm_id) && *known.digest)\n        return guest->snapshot;",
                   "vm_id) && *known.digest && !has_loss)\n        return guest->snapshot;")],
    },
    {
        "name": "rollback-takes-the-base-away",
        "scenario": "v3-base-replaced",
        "why": "a guest that was rolled back has no state to fail over to",
        # The clean-up after the resume also writes the base, so the mutant removes both.
        "edits": [(OP + "memory/resumed_base.c", "if (rc != 0 || is_served)", "if (rc != 0 || is_served || pod)"),
                  (OP + "memory/seed.c", "cc_annotations_are_v3(&copy->manifest->annotations)",
                   "offer->kind != OP_OFFER_ROLLBACK && cc_annotations_are_v3(&copy->manifest->annotations)")],
    },
    {
        "name": "base-survives-a-deletion",
        "scenario": "v3-base-given-up",
        "why": "a pod that its user has deleted comes back with the old guest",
        "edits": [(PODS, "deletion_grace_s == 0 || cc_pod_has_id_of_lost_vm(pod)", "deletion_grace_s >= 0")],
    },
    {
        "name": "unseen-resume-is-not-listed",
        "scenario": "v3-base-unseen-evicted",
        "why": "the status names the VM that an evicted guest has left, so a failover misses its newest copy",
        "edits": [(PODS, "int rc = op_losses_store_new_vm(pass, pod, err);", "int rc = 0;")],
    },
    {
        "name": "unseen-resume-loses-its-snapshot",
        "scenario": "v3-base-unseen-vanished",
        "why": "the status forgets the snapshot that a vanished VM had resumed, so the guest boots fresh",
        "edits": [(GUESTS, "*shown.digest && cc_pod_has_id_of_lost_vm(pod))", "*shown.digest && false)")],
    },
    {
        "name": "vanished-vm-is-not-listed",
        "scenario": "v3-base-unseen-deleted",
        "why": "the loss of a VM that vanished just after a resume names the VM that the guest had left",
        "edits": [(OP + "memory/losses.c", "*ret_store |= op_loss_list_new_vm(pass, owned->pod);", "(void)0;")],
    },
    {
        "name": "unseen-boot-is-not-listed",
        "scenario": "v3-unlisted-evicted",
        "why": "a guest that was evicted before any status listed it boots fresh when its host is lost",
        "edits": [(OP + "memory/losses.c", ": needs_first_entry(pass, pod);", ": needs_first_entry(pass, pod) && false;"), NO_SEARCH],
    },
    {
        "name": "unseen-boot-survives-a-deletion",
        "scenario": "v3-unlisted-deleted",
        "why": "a pod that its user deleted before any status listed it comes back with the old guest",
        "edits": [(OP + "memory/losses.c", "(!cc_object_is_deleting(&pod->base.meta) || cc_pod_is_hibernated_by_eviction(pod)) &&", "")],
    },
    {
        "name": "new-set-passes-for-a-backup",
        "scenario": "v3-unlisted-evicted",
        "why": "a set whose pod is evicted before its first status reports that a backup's snapshot is gone",
        "edits": [(OP + "memory/recovery.c", "return pods.count == 0 && pass->set->status.guest_count == 0;", "return pass->pods.count == 0;")],
    },
    {
        "name": "base-is-not-read-back",
        "scenario": "v3-deferred-base-failover",
        "why": "a guest waits for ever for a snapshot with a damaged pack",
        "edits": [(CHECK, "int rc = is_unread ? ", "int rc = is_unread && !entry ? ")],
    },
    {
        "name": "damaged-copy-stays",
        "scenario": "v3-base-damaged",
        "why": "a guest whose only state is damaged never boots",
        "edits": [(CHECK, "        rc = op_collect_guest(&of, err);\n", "        rc = 0;\n")],
    },
    {
        "name": "failover-is-not-taken-back",
        "scenario": "v3-base-skipped",
        "why": "a guest boots fresh although an older state is intact",
        "edits": [(CHECK, "    if (!guest->hibernated)\n        return 0;", "    if (guest)\n        return 0;")],
    },
    {
        "name": "any-failed-pull-is-damage",
        "scenario": "v3-base-garbled",
        "why": "the operator takes a failover back because a proxy has responded in place of the registry",
        "edits": [(CHECK, "if (rc != 0 && !cc_snapshot_is_unusable(rc, err))", "if (rc != 0 && rc != CC_PROTOCOL)")],
    },
    {
        "name": "garbled-response-is-damage",
        "scenario": "v3-base-garbled",
        "why": "a guest boots fresh because a proxy has responded in place of the registry",
        "edits": [(RESUME, "*ret_is_skipped = cc_snapshot_is_unusable(rc, err);", "*ret_is_skipped = rc == CC_PROTOCOL;")],
    },
    {
        "name": "damaged-state-ends-the-failover",
        "scenario": "v3-base-skipped",
        "why": "a guest boots fresh although an older state is intact",
        "edits": [(RESUME, "(i == 0 || is_skipped)", "i == 0")],
    },
    {
        "name": "damaged-base-is-not-kept",
        "scenario": "v3-base-skipped",
        "why": "the newest state is overwritten although a backup of the registry could repair it",
        "edits": [(RESUME, "? keep_base(pass, attempt, &note, err)", "? (note ? 0 : keep_base(pass, attempt, &note, err))")],
    },
    {
        "name": "unknown-base-is-absent",
        "scenario": "v3-base-failover",
        "fault": ("registry GET .*:base", "refused"),
        "why": "a guest boots fresh because the registry did not respond",
        "edits": [(BASES, "    if (!base.manifest)\n        return rc;", "    if (!base.manifest || rc != 0)\n        return 0;")],
    },
    {
        "name": "user-snapshot-is-ignored",
        "scenario": "v3-capture-failover",
        "why": "a lost guest boots fresh although its user has a CocoonSnapshot of it",
        "edits": [(READ, "        if (member)\n", "        if (member && !states)\n")],
    },
    {
        "name": "older-checkpoint-beats-base",
        "scenario": "v3-base-or-checkpoint",
        "why": "a guest goes back behind its last hibernate",
        "edits": [(ORDER, "return left->age > right->age;", "return left->age < right->age;")],
    },
    {
        "name": "base-is-not-repaired",
        "scenario": "v3-base-unwritten",
        "why": "a guest whose base was not written has no state left once it has resumed",
        "edits": [(OP + "memory/resumed_base.c", "if (rc != 0 || is_served)", "if (rc != 0 || !is_served)")],
    },
    {
        "name": "base-of-leftover-tag-is-foreign",
        "scenario": "v3-base-of-leftover-tag",
        "why": "a guest that has resumed an outdated tag cannot fail over to that state",
        "edits": [(OP + "memory/memory.c", "id = op_as_recorded(snapshot->id);", "(void)0;")],
    },
    {
        "name": "only-checkpointed-pods-fail-over",
        "scenario": "v3-base-empty-host",
        "why": "a host that returns without its VM boots the guest blank, although the registry has its copy",
        "edits": [(VK + "ops/create.c", "return cc_pod_fails_over(op->pod)", "return cc_pod_is_checkpointed(op->pod)")],
    },
    {
        "name": "vanished-vm-is-given-up",
        "scenario": "v3-base-empty-host",
        "why": "the operator takes its own deletion of the pod for a user's",
        "edits": [(PODS, "guest->is_host_lost = op_loss_is_reported_gone(pass, guest) ||", "guest->is_host_lost =")],
    },
    {
        "name": "vanished-vm-forgets-its-origin",
        "scenario": "v3-base-empty-host",
        "why": "a guest without a later state boots fresh, although the registry has the snapshot that it resumed",
        "edits": [(OP + "memory/losses.c", "loss.message, guest->vm_id))", 'loss.message, ""))')],
    },
    {
        "name": "node-deletes-the-pod-of-a-vanished-vm",
        "scenario": "v3-base-vanished-vm",
        "why": "an operator that was down takes the deletion for a user's, and the guest boots fresh",
        "edits": [(VK + "ops/check_vm.c", "if (cc_pod_fails_over(op->pod))", "if (cc_pod_is_failed(op->pod))")],
    },
    {
        "name": "damaged-tag-blocks-the-failover",
        "scenario": "v3-base-behind-tag",
        "why": "a guest waits for ever for a damaged save, although an older state is intact",
        "edits": [(RESUME, "    offer->supersedes = *damaged_tag;\n", "")],
    },
    {
        "name": "intact-tag-is-skipped",
        "scenario": "v3-base-behind-tag",
        "why": "a guest goes back behind the save that its host has completed",
        "edits": [(RESUME, "    if (!cc_snapshot_is_unusable(rc, err))\n", "    if (rc != 0 && !cc_snapshot_is_unusable(rc, err))\n")],
    },
    {
        "name": "resumed-snapshot-replaces-the-base",
        "scenario": "v3-base-overtaken",
        "why": "the operator's write replaces a newer state that the node has uploaded meanwhile",
        "edits": [(OP + "memory/resumed_base.c", "CC_TAG_RESUMED_BASE, digest", "CC_TAG_BASE, digest")],
    },
    {
        "name": "resumed-base-is-ignored",
        "scenario": "v3-base-unwritten",
        "why": "a guest whose base was not written boots fresh, although the operator has kept its snapshot",
        "edits": [(BASES, "if (rc != 0 || !*origin.digest ||", "if (rc != 0 || *origin.digest ||")],
    },
    {
        "name": "refused-base-holds-the-set",
        "scenario": "v3-base-refused",
        "why": "the clean-up after a resume never ends",
        "edits": [(OP + "memory/resumed_base.c", "< PATIENCE_MS)", ">= 0)")],
    },
    {
        "name": "replaced-node-is-the-same",
        "scenario": "v3-base-node-replaced",
        "why": "a pod that has gone with its Node is taken for one that a user has deleted",
        "edits": [(PODS, "is_other_node(guest, node.uid)", "false")],
    },
    {
        "name": "damaged-tag-of-a-live-host-is-skipped",
        "scenario": "v3-base-behind-live-tag",
        "why": "a hibernated guest is given up, although its host has a good copy",
        "edits": [(RESUME, "cc_text_equal(node.uid, guest->node_uid)", "node.is_ready")],
    },
    {
        "name": "eviction-waits-for-a-lost-vm",
        "scenario": "v3-base-empty-host-saving",
        "why": "the operator waits for a hibernate that cannot end, and the node for the operator",
        "edits": [("cocoon-operator/plan/decide.c", "cc_pod_is_hibernating(pod) && !cc_pod_has_id_of_lost_vm(pod) &&",
                   "cc_pod_is_hibernating(pod) &&")],
    },
    {
        "name": "save-time-goes-back",
        "scenario": "v3-base-clock-set-back",
        "why": "after the host's clock was set back, a failover prefers an older snapshot",
        "edits": [(VK + "ops/save_time.c", "saved.ns = latest->ns + CC_NS_PER_S;", "*latest = saved;")],
    },
    {
        "name": "save-time-is-forgotten",
        "scenario": "v3-base-clock-set-back",
        "why": "so it does if the node agent has restarted between the two saves",
        "edits": [(VK + "ops/save_time.c", "saved.ns > entry->capture.latest_save.ns)", "saved.ns == 0)")],
    },
    {
        "name": "lost-pod-goes-unseen",
        "scenario": "v3-base-empty-host-unseen",
        "why": "an evicted pod goes with the only report of its lost VM, and the guest boots fresh",
        "edits": [(VK + "ops/pod_set.c", '*ret = !cc_json_bool(guest, "hibernated") &&', "*ret = !guest &&")],
    },
    {
        "name": "lost-pod-is-never-released",
        "scenario": "v3-base-empty-host-unseen",
        "why": "the node keeps an evicted pod for ever, since the status does not show its loss",
        "edits": [(PODS, "    guest->is_host_lost = true;\n", "")],
    },
    {
        "name": "unlisted-base-is-ignored",
        "scenario": "v3-unlisted-gone",
        "why": "a guest that was lost before any status listed it boots fresh",
        "edits": [NO_SEARCH],
    },
    {
        "name": "unlisted-trusts-a-new-node",
        "scenario": "v3-unlisted-replaced",
        "why": "a guest whose host was replaced passes for one that its user deleted",
        "edits": [(OP + "memory/unlisted.c", "CC_NS_PER_S >= pod_created_s;", "CC_NS_PER_S >= 2 * pod_created_s;")],
    },
    {
        "name": "unlisted-resume-is-ignored",
        "scenario": "v3-unlisted-resumed",
        "why": "a guest that resumed unseen goes back behind its periodic copy",
        "edits": [(OP + "memory/unlisted.c", ".stage >= OP_MEMORY_CREATING", ".stage > OP_MEMORY_RESUMING")],
    },
    {
        "name": "given-up-base-is-resumed",
        "scenario": "v3-unlisted-given-up",
        "why": "a new operator brings back a guest whose pod was deleted",
        "edits": [(OP + "memory/unlisted.c", "!is_accounted_for(pass, slot, vm_id) &&", "(is_accounted_for(pass, slot, vm_id) || vm_id) &&"),
                  (OP + "memory/unlisted.c", ": epoch.pod >= op_memory_next_number(pass, slot->pod_name);", ": epoch.pod > 0;")],
    },
    {
        "name": "deletion-drops-a-damaged-copy",
        "scenario": "v3-base-damaged-at-deletion",
        "why": "a backup of the registry could have repaired the guest's only state",
        "edits": [(LAST, "rc = keep_copy(pass, vm_name, copy.digest, err);", "rc = vm_name ? 0 : keep_copy(pass, vm_name, copy.digest, err);")],
    },
    {
        "name": "deletion-ignores-an-older-state",
        "scenario": "v3-base-skipped-at-deletion",
        "why": "a deleted set gets no :latest although its guest has an intact state",
        "edits": [(LAST, "rc = repeat_failover(pass, vm_name, &copy, err);", "rc = vm_name ? 0 : repeat_failover(pass, vm_name, &copy, err);")],
    },
]
