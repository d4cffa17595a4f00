/* Deletes bases that have outlived their template or set. A base can arrive after its owner's deletion, and the journal
 * of the node that sent it can be lost with its host. So the repositories of deleted sets and CocoonSnapshots are
 * listed again once no such write can arrive, and those of all sets after a change of leader. A failover needs only
 * the base of a set that exists.
 *
 * A node also saves a deleted pod's guest that no status has listed as running, and which so gets no CocoonSnapshot.
 * The sweep gives such a tag its expiry, and reports every tag without a CocoonSnapshot (tag_reports.h). */
#ifndef OP_RETENTION_BASE_SWEEPER_H
#define OP_RETENTION_BASE_SWEEPER_H

#include "kube/watch_cache.h"
#include "retention/record.h"

#define OP_BASE_SWEEPS_MAX 65536 /* pending repositories; beyond that the oldest is dropped */

/* Pointers are borrowed, except the private ones. */
struct op_base_sweeper {
    const struct cc_registry *registry; /* NULL = none, and nothing is done */
    const char *cluster_id;             /* likewise */
    struct cc_cache *sets, *snapshots, *pods;
    const struct cc_kube *kube;
    struct op_retention_policy retention;
    int32_t discard_retention_s;
    int64_t late_write_ms;
    json_t *pending; /* private: failed attempts by repository */
    json_t *records; /* private: by the name of a deleted set's ConfigMap, its repositories as keys */
};

/* Before a deleted set loses its finalizer: records its repositories in a ConfigMap of the policy's namespace, where
 * users can neither forge nor remove it. Idempotent. A refusal is only logged. */
CC_YIELDS CC_MUST_USE int op_base_sweep_record(const struct op_retention_policy *policy, const struct cc_kube *kube,
                                               const struct cc_object *set, struct cc_err *err);

/* Before cc_cache_start. The caches must be freed before op_base_sweeper_done. */
void op_base_sweeper_watch(struct op_base_sweeper *sweeper);
/* For the leader, with a struct op_base_sweeper. Sweeps until the fiber is cancelled; failures are retried. */
CC_YIELDS int op_base_sweeper_run(void *arg, struct cc_err *err);
void op_base_sweeper_done(struct op_base_sweeper *sweeper);

#endif
