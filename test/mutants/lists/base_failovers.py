"""Mutants of the failover to a guest's base."""
from edits import OP

BASE, PODS, GUESTS = OP + "memory/recorded_base.c", OP + "memory/lost_pods.c", "cocoon-operator/guest/guests.c"

MUTANTS = [
    {
        "name": "base-is-ignored",
        "scenario": "v3-base-failover",
        "why": "a lost guest boots fresh although the registry has its last hibernate",
        "edits": [(OP + "memory/failover.c", "return newest ? 0 : resume(pass, guest, vm_name, err);", "return 0;")],
    },
    {
        "name": "any-base-is-resumed",
        "scenario": "v3-base-replaced",
        "why": "a failover undoes a rollback",
        "edits": [(BASE, "!cc_text_equal(ret->snapshot.digest, recorded.digest)", "(!ret->snapshot.manifest || !*recorded.digest)")],
    },
    {
        "name": "pre-copy-is-not-resumed",
        "scenario": "v3-base-of-pre-copy",
        "why": "a guest whose host is lost during a move boots fresh",
        "edits": [(BASE, "position.stage == CC_STAGE_RUNNING &&", "position.stage == CC_STAGE_DELETED &&")],
    },
    {
        "name": "base-survives-a-cold-boot",
        "scenario": "v3-base-rebooted",
        "why": "a failover returns to memory that the guest had lost before",
        "edits": [(GUESTS, "bool has_loss = cc_state_loss_parse(", "bool has_loss = !*vm_id && cc_state_loss_parse(")],
    },
    {
        "name": "base-survives-a-deletion",
        "scenario": "v3-base-given-up",
        "why": "a pod that its user has deleted comes back with the old guest",
        "edits": [(PODS, "deletion_grace_s == 0 || cc_pod_is_hibernated_by_eviction(pod)", "deletion_grace_s >= 0")],
    },
    {
        "name": "base-is-not-read-back",
        "scenario": "v3-deferred-base-failover",
        "why": "a guest waits for ever for a snapshot with a damaged pack",
        "edits": [(BASE, "int rc = op_pass_read_back(", "int rc = snapshot->manifest ? 0 : op_pass_read_back(")],
    },
    {
        "name": "unknown-base-is-absent",
        "scenario": "v3-base-failover",
        "fault": ("registry GET .*:base", "refused"),
        "why": "a guest boots fresh because the registry did not respond",
        "edits": [(BASE, 'return cc_err_wrap(err, "read %s:" CC_TAG_BASE, vm_name);', "return 0;")],
    },
    {
        "name": "user-snapshot-is-ignored",
        "scenario": "v3-capture-failover",
        "why": "a lost guest boots fresh although its user has a CocoonSnapshot of it",
        "edits": [(OP + "memory/user_captures.c", "i < snapshots.count && rc == 0;", "i < snapshots.count && rc != 0;")],
    },
    {
        "name": "older-checkpoint-beats-base",
        "scenario": "v3-base-or-checkpoint",
        "why": "a guest goes back behind its last hibernate",
        "edits": [(OP + "memory/failover.c", "(order == CC_ORDER_NEWER ||", "(order == CC_ORDER_OLDER ||")],
    },
]
