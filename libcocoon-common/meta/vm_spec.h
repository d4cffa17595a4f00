/* VMSpec, VMRuntime, flags, lifecycle: how they are written to and read from pod annotations.
 * Pure: nothing here yields or fails but where said. Texts of decoded structs are borrowed from the pod. */
#ifndef CC_META_VM_SPEC_H
#define CC_META_VM_SPEC_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "api/cocoonset.h"
#include "api/pod.h"
#include "base/arena.h"
#include "base/strmap.h"
#include "meta/keys.h"
#include "meta/vm_name.h"

struct cc_vm_spec { /* "" = absent */
    const char *vm_name, *image, *mode, *os, *storage, *network, *snapshot_policy, *fork_from, *conn_type, *backend,
        *probe_port;
    bool managed, force_pull, no_direct_io;
};
/* No defaults apply. */
void cc_vm_spec_parse(const struct cc_strmap *annotations, struct cc_vm_spec *ret);
/* Never clears anything. */
void cc_vm_spec_apply(const struct cc_vm_spec *spec, struct cc_strmap *annotations, struct cc_arena *arena);
bool cc_vm_spec_equal(const struct cc_vm_spec *a, const struct cc_vm_spec *b);
/* INVALID when the storage quantity cannot be canonicalised. New texts live in the arena. */
CC_MUST_USE int cc_vm_spec_of_agent(const struct cc_cocoonset *set, const char *vm_name, const char *fork_from,
                                    struct cc_arena *arena, struct cc_vm_spec *ret, struct cc_err *err);
CC_MUST_USE int cc_vm_spec_of_toolbox(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox,
                                      const char *vm_name, struct cc_arena *arena, struct cc_vm_spec *ret,
                                      struct cc_err *err);
bool cc_toolbox_is_static(const struct cc_toolbox_spec *toolbox);

struct cc_vm_runtime {
    const char *vm_id, *ip;
    int32_t vnc_port; /* 0 = none */
};
void cc_vm_runtime_parse(const struct cc_strmap *annotations, struct cc_vm_runtime *ret);
void cc_vm_runtime_apply(const struct cc_vm_runtime *runtime, struct cc_strmap *annotations, struct cc_arena *arena);

/* Flags: exactly "true". */
bool cc_flag_is_set(const struct cc_strmap *annotations, const char *key);
/* true sets "true", false removes the key: nobody writes "false". */
void cc_flag_apply(struct cc_strmap *annotations, const char *key, bool wanted, struct cc_arena *arena);
/* Generation annotation `key`; absent or malformed = 0. */
int64_t cc_generation_of(const struct cc_strmap *annotations, const char *key);

struct cc_lifecycle {
    const char *state;
    int64_t observed_generation;
    const char *message;
};
void cc_lifecycle_parse(const struct cc_strmap *annotations, struct cc_lifecycle *ret);
void cc_lifecycle_apply(const struct cc_lifecycle *lifecycle, struct cc_strmap *annotations, struct cc_arena *arena);
/* Adds the three keys to a patch of kube/patch.h; an empty message is null. */
void cc_lifecycle_patch(const struct cc_lifecycle *lifecycle, json_t *patch);
/* `state NUL generation NUL message`, for change detection; bytes without the final NUL in *ret_bytes. */
const char *cc_lifecycle_key(const struct cc_lifecycle *lifecycle, struct cc_arena *arena, size_t *ret_bytes);
bool cc_lifecycle_equal(const struct cc_lifecycle *a, const struct cc_lifecycle *b);
bool cc_lifecycle_is_terminal(const char *state);

#define CC_SAVE_MAIN_ONLY "main-only"
#define CC_SAVE_UNTIL_DELETED "until-deleted"
#define CC_SAVE_NEVER "never"
/* What the pods of a set with that spec.snapshotPolicy carry. until-deleted becomes never, because the annotation only
 * decides about :latest. The pods that 0.8.0 has created carry that too. */
const char *cc_pod_snapshot_policy(const char *set_policy);
/* Whether a deleted guest is saved as :latest, and whether that outlives its set. */
bool cc_should_snapshot(const char *policy, enum cc_role role);
bool cc_should_keep_latest(const struct cc_cocoonset *set, const char *vm_name);
/* Whether the guest is saved before it is removed from a set that stays and has that spec.snapshotPolicy. */
bool cc_should_keep_discarded(const char *set_policy, enum cc_role role);

/* Predicates. */
bool cc_pod_is_ready(const struct cc_pod *pod);
bool cc_pod_is_failed(const struct cc_pod *pod); /* phase Failed */
bool cc_pod_is_lifecycle_failed(const struct cc_pod *pod);
bool cc_pod_is_terminal(const struct cc_pod *pod); /* either of the two */
bool cc_pod_container_is_running(const struct cc_pod *pod);
bool cc_pod_vm_is_live(const struct cc_pod *pod);
/* The node may hold a guest for this pod, as a VM or as a snapshot, whatever the lifecycle state says. False for a pod
 * in phase Failed and for one that never had a VM and is not meant to restore one. */
bool cc_pod_may_hold_guest(const struct cc_pod *pod);
bool cc_pod_is_hibernating(const struct cc_pod *pod); /* asked */
/* If its VM is lost, the operator resumes the guest from a checkpoint in a new pod. */
bool cc_pod_is_checkpointed(const struct cc_pod *pod);
/* If its VM vanishes, the operator replaces the pod with one that resumes a saved state, so its node must start no
 * other guest in it. Operators up to 0.7.0 do that only for a pod that is checkpointed. */
bool cc_pod_fails_over(const struct cc_pod *pod);
/* Terminating with condition DisruptionTarget=True, managed, and annotated by the operator to be hibernated then. */
bool cc_pod_is_hibernated_by_eviction(const struct cc_pod *pod);
/* The same under the policy `discard`, which the pod's set may have changed since. */
bool cc_pod_is_discarded_by_eviction(const struct cc_pod *pod);
/* Asked to hibernate, and marked with CC_KEY_DEFER_BOOT. */
bool cc_pod_defers_boot(const struct cc_pod *pod);
bool cc_pod_is_managed(const struct cc_pod *pod);
bool cc_pod_is_woken_at(const struct cc_pod *pod, int64_t generation);
/* Message of PodScheduled=False/Unschedulable, NULL when schedulable (an empty message counts as schedulable). */
const char *cc_pod_unschedulable(const struct cc_pod *pod);

/* INVALID names the key. ret may get no entries. */
CC_MUST_USE int cc_snapshot_annotations_parse(const char *text, struct cc_arena *arena, struct cc_strmap *ret,
                                              struct cc_err *err);

#endif
