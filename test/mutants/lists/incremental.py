"""Mutants of incremental snapshots."""
from edits import OP, VK

OCI = "libcocoon-common/oci/"
# Part of the mutants that leave a base behind, since the sweep would make them harmless.
NO_SWEEP = ("cocoon-operator/retention/base_sweeper.c", "rc != 0 || has_owner ?", "rc != 0 || has_owner || tag ?")

MUTANTS = [
    {
        "name": "changed-page-is-reused",
        "scenario": "v3-delta",
        "why": "a guest resumes with the memory of its last hibernate but one",
        "edits": [(OCI + "pages/page_diff.c", "memcmp(old_hash, batch->hashes[i], CC_SHA256_BYTES) != 0", "false")],
    },
    {
        "name": "peer-not-verified",
        "scenario": "v3-peer-damaged",
        "why": "a guest resumes with memory that was damaged on the node that pushed it",
        "edits": [("vk-cocoon/snapshots/peer_check.c", "memcmp(digest, paged->digest, sizeof digest) != 0", "false")],
    },
    {
        "name": "peer-never-asked",
        "scenario": "v3-peer",
        "why": "every resume on another host downloads the guest from the registry",
        "edits": [("vk-cocoon/snapshots/peer_check.c", "return cached >= missing;", "return true;")],
    },
    {
        "name": "base-not-read-back",
        "scenario": "v3-damaged",
        "why": "a snapshot refers to a damaged pack, and its VM is removed",
        "edits": [(OCI + "pages/page_base.c", "if (options->check != CC_BASE_CHECK_SIZE) {", "if (!opening->options) {")],
    },
    {
        "name": "blobs-not-checked-after-the-tag",
        "scenario": "v3-collected",
        "why": "a garbage collection during the push costs the guest",
        "edits": [(OCI + "pages/page_push.c", "    if (rc == 0) {\n        rc = cc_manifest_check_blobs(",
                   "    if (rc == -1) {\n        rc = cc_manifest_check_blobs(")],
    },
    {
        "name": "restart-trusts-a-v3-tag",
        "scenario": "v3-unchecked",
        "why": "a node that is killed between the tag and the check of its blobs calls an incomplete snapshot durable",
        "edits": [
            (VK + "ops/hibernate_recovery.c", "*ret = rc == 0 ? DURABLE_BOTH : DURABLE_LOCAL_ONLY;", "*ret = DURABLE_BOTH;"),
            # Soon after a restart the snapshot is also pushed again because of late writes.
            (VK + "ops/hibernate_recovery.c", "durable == DURABLE_BOTH && vk_tag_writes_pending_ms", "!op && vk_tag_writes_pending_ms"),
        ],
    },
    {
        "name": "never-repacked",
        "scenario": "v3-repack",
        "why": "a snapshot grows with its history",
        "edits": [(OCI + "pages/page_push.c", "if (rc == 0 && !options->defers_repack && cc_repack_is_overdue(push.table)) {", "if (rc == -1) {")],
    },
    {
        "name": "base-not-written",
        "scenario": "v3-delta",
        "why": "every hibernate uploads the whole guest",
        # The clean-up after the resume also writes the base, so the mutant removes both.
        "edits": [(VK + "ops/push_base.c", "writes_base ? &own : NULL", "NULL"),
                  (OP + "memory/resumed_base.c", "if (rc != 0 || is_served)", "if (rc != 0 || is_served || pod)")],
    },
    {
        "name": "fork-baseline-not-shared",
        "scenario": "v3-shared",
        "why": "every fork uploads what it has from its main",
        "edits": [(VK + "ops/push_base.c", "    if (!baseline && !is_fork)\n", "    if (!baseline || main)\n")],
    },
    {
        "name": "base-outlives-its-set",
        "scenario": "v3-delta",
        "why": "the memory of a deleted guest stays in the registry",
        "edits": [(OP + "requests/deletion.c", "int rc = op_collect_base(&of, CC_TAG_BASE, err);", "int rc = 0;"), NO_SWEEP],
    },
    {
        "name": "base-of-a-deleted-set",
        "scenario": "v3-late-base",
        "why": "a node writes the base of the forks after the set has gone, and it stays for good",
        "edits": [(VK + "ops/push_base.c", "    return vk_pod_read(op, NULL, err);",
                   "    return op ? 0 : vk_pod_read(op, NULL, err);"),
                  # The later check of each base would make that harmless.
                  (VK + "host/base_writes.c", "if (rc != 0 || has_owner)", "if (rc != 0 || has_owner || !template)"), NO_SWEEP],
    },
    {
        "name": "restart-forgets-late-bases",
        "scenario": "v3-late-own-base",
        "why": "a base that arrives after its set's deletion stays for good",
        "edits": [(VK + "host/base_writes.c", "        json_object_del(record, OPEN);\n", "        json_object_clear(record);\n"), NO_SWEEP],
    },
    {
        "name": "late-base-of-a-template-stays",
        "scenario": "v3-late-template-base",
        "why": "the memory of a deleted CocoonSnapshot stays in the registry",
        "edits": [(VK + "host/base_writes.c", "cc_now_mono(), WAIT_MS)", "cc_now_mono(), 0)"), NO_SWEEP],
    },
    {
        "name": "pod-leaves-before-a-late-base",
        "scenario": "v3-late-base-forgotten",
        "why": "the memory of a deleted set stays in the registry",
        "edits": [(VK + "ops/delete.c", "if (op->entry->has_left || !vk_base_", "if (op->entry || !vk_base_"), NO_SWEEP],
    },
    {
        "name": "late-base-of-a-lost-host-stays",
        "scenario": "v3-late-base-lost",
        "why": "only the journal on the lost host named that base",
        "edits": [NO_SWEEP],
    },
    {
        "name": "sweep-is-forgotten",
        "scenario": "v3-late-base-unawaited",
        "why": "only the operator that has restarted knew of the deleted set",
        "edits": [("cocoon-operator/retention/base_sweeper.c", "has_records || load_records(sweeper);", "has_records || !sweeper->pending ? load_records(sweeper) : false;")],
    },
    {
        "name": "sweep-ends-in-an-outage",
        "scenario": "v3-late-base-outage",
        "why": "a base stays because the registry was down for five sweeps",
        "edits": [("cocoon-operator/retention/base_sweeper.c", "+ !cc_code_is_transient(failure.code);", "+ 1;")],
    },
    {
        "name": "namesake-keeps-a-base",
        "scenario": "v3-base-of-namesake",
        "why": "a later set without that slot counts as the owner of a base",
        "edits": [("cocoon-operator/retention/base_sweeper.c", "return json_object_get(repositories, repository) != NULL;", "return repositories && repository;")],
    },
]
