/* CocoonSet. Enums stay texts ("" = absent): unknown values pass through, defaults are
 * applied by the functions of api/enums.h. */
#ifndef CC_API_COCOONSET_H
#define CC_API_COCOONSET_H

#include <stdbool.h>
#include <stdint.h>

#include "api/pod.h"
#include "kube/object.h"

#define CC_TOOLBOXES_MAX 1024
#define CC_REPLICAS_MAX 10000 /* what the operator handles; more is an error on the set */

extern const struct cc_kube_resource cc_cocoonset_resource;

struct cc_vm_options { /* 2.3, inlined in the agent and in each toolbox */
    const char *os, *backend, *conn_type, *network;
    bool force_pull, no_direct_io;
    const char *lock_root_password; /* "true" or "false"; "" = unset */
    const char *agent_timeout;      /* seconds as text, since 0 is a value; "" = unset */
    int32_t probe_port;             /* 0 = unset */
    const char *storage;            /* quantity text as written (numbers as text); "" = null */
    struct cc_resources resources;
    const char *ports;  /* JSON with sorted keys, for cc_pod_ports_parse; "" = absent */
    const char *mounts; /* as cc_mounts_canonical returns them; "" or NULL = none, as for every toolbox */
};
struct cc_agent_spec {
    int32_t replicas;
    const char *image, *mode;
    const char *env_from; /* canonical JSON, "[]" when absent */
    const char *env;      /* the same */
    bool expands_env;
    const char *command, *args, *working_dir, *readiness_probe; /* each as JSON with sorted keys; "" = absent */
    const char *service_account;
    struct cc_vm_options vm;
};
struct cc_toolbox_spec {
    const char *name, *image, *mode, *static_ip, *static_vm_id;
    int32_t vnc_port;
    struct cc_vm_options vm;
};

/* Digests. Without `images` nothing is known, and without `variables` the guest has none. */
struct cc_agent_inputs {
    const char *images, *variables;
};
struct cc_agent_status {
    int32_t slot;
    const char *role, *pod_name, *vm_name, *vm_id, *ip, *phase, *forked_from;
    struct cc_agent_inputs inputs;
    struct cc_wall last_copy; /* meta/last_copy.h; in whole seconds */
};
struct cc_toolbox_status {
    const char *name, *pod_name, *vm_name, *vm_id, *ip, *phase, *conn_type;
    int32_t vnc_port;
    struct cc_wall last_copy;
};
/* The guest that a slot has, or had when its pod was last seen. */
struct cc_guest_status {
    const char *pod_name, *pod_uid;
    const char *vm_id, *node_name; /* of the VM that ran it last; "" = unknown */
    const char *node_uid;          /* of the Node that had its pod; "" or NULL = unknown */
    bool hibernated;
    const char *hibernated_reason; /* "" or NULL = that VM was saved; see guest/guests.h in the operator */
    const char *size, *network;    /* of the spec from which the guest has them; a size of "" or NULL is unknown */
    const char *first_pod_uid; /* of a guest that has changed its pod while checkpoints were on; "" or NULL otherwise */
    /* The hibernate from which that VM descends, as a cc_memory_id. Without a digest, the guest has lost its memory at
     * that epoch. "" or NULL = none. */
    const char *snapshot;
    bool is_host_lost; /* that VM's pod has gone, or is about to go, because the VM or its host is lost */
};
/* The latest loss of a guest's memory in one slot. */
struct cc_loss_status {
    const char *pod_name, *vm_name;
    const char *vm_id; /* of the VM that was lost; "" = unknown */
    const char *cause, *message;
    struct cc_wall time; /* stored in whole seconds */
};
/* Same pod name, cause and second. */
bool cc_loss_status_is_same_loss(const struct cc_loss_status *a, const struct cc_loss_status *b);
/* status.summary of a set or a claim (api/summary.h). Only people read it. Zero, NULL or "" = unknown or none. */
struct cc_summary {
    const char *created_by;
    int64_t cpus, memory_bytes;   /* of the main agent's guest */
    struct cc_wall last_use, end; /* stored in whole seconds */
};
struct cc_cocoonset_status {
    int64_t observed_generation;
    const char *phase;
    int32_t ready_agents, desired_agents, ready_toolboxes, desired_toolboxes;
    struct cc_agent_status *agents;
    size_t agent_count;
    struct cc_toolbox_status *toolboxes;
    size_t toolbox_count;
    struct cc_condition *conditions;
    size_t condition_count;
    struct cc_guest_status *guests;
    size_t guest_count;
    struct cc_loss_status *losses; /* stateLosses */
    size_t loss_count;
    const char *selector; /* of the sub-agents' pods, for the scale subresource */
    int32_t replicas;     /* sub-agents that have a pod */
    bool lacks_counters;  /* as decoded: one of the four is absent, which `kubectl get` shows as a blank, not as 0 */
    struct cc_summary summary;
};

#define CC_RESTORE_PENDING "Pending" /* refused for now; no guest is touched */
#define CC_RESTORE_HIBERNATING "Hibernating"
#define CC_RESTORE_REPLACING "Replacing"
#define CC_RESTORE_COMPLETED "Completed"
#define CC_RESTORE_SKIPPED "Skipped"
#define CC_RESTORE_FAILED "Failed"
/* Reason StateLost (Restored): It was completed, but a guest has booted fresh since. `status.stateLosses` has the
 * cause. */
#define CC_RESTORE_REASON_STATE_LOST "StateLost"
#define CC_RESTORE_HISTORY_MAX 32
struct cc_restore_request {
    const char *snapshot_name, *request_id; /* no name = no request */
};
/* How far spec.restore or spec.fromSnapshot has come. cc_cocoonset_status_patch leaves both alone. */
struct cc_restore_status {
    struct cc_restore_request request;
    const char *phase, *reason, *message;
    const char *replaced;   /* the CocoonSnapshot with the state from before */
    struct cc_strlist done; /* "<snapshot>/<request id>" of the latest requests that are never repeated */
};
/* Reason Rebooting (Waiting): The reboot that `status.reboot` describes is in progress. */
#define CC_REBOOT_REBOOTING "Rebooting"
#define CC_REBOOT_COMPLETED "Completed"
#define CC_REBOOT_REFUSED "Refused"
#define CC_REBOOT_FAILED "Failed"
/* status.reboot (meta/reboot.h). cc_cocoonset_status_patch leaves it alone. */
struct cc_reboot_status {
    const char *id, *phase, *reason, *message;
    bool is_synced;
};
struct cc_checkpoint_spec {
    int64_t interval_s; /* 0 = off */
    int32_t keep;       /* >= 1 */
};

#define CC_SUSPEND_IDLE "Idle"
#define CC_SUSPEND_EXPIRED "Expired"
struct cc_idle_spec {
    int64_t suspend_after_s; /* 0 = off */
    int64_t cpu_millis, network_bytes_per_s;
};
enum cc_time_form {
    CC_TIME_PLAIN,
    CC_TIME_UNUSUAL,    /* valid, but 0.2.0 ignored it */
    CC_TIME_UNREADABLE, /* only its date and time of day count, as UTC; without those it has passed */
};
struct cc_expiry_spec {
    struct cc_wall time; /* not set = never */
    bool deletes;
    enum cc_time_form form;
    int64_t duration_s; /* api/time_limit.h */
};
/* cc_cocoonset_status_patch leaves these alone too. */
struct cc_activity_status {
    const char *suspend_reason, *wake_request;
    struct cc_wall last_activity;
};
struct cc_fork_spec {
    const char *family;      /* "" = the set is no fork */
    struct cc_wall deadline; /* not set = none */
    int64_t duration_s;      /* api/time_limit.h */
};
#define CC_SERVICE_PORTS_MAX 16
struct cc_service_port {
    const char *name;
    int32_t port, target_port;
    int32_t holding_port; /* of status.service; 0 = none yet */
};
struct cc_service {
    struct cc_service_port *ports; /* of the spec */
    size_t port_count;
    bool is_exclusive;
    const char *message;          /* of the status */
    struct cc_wall holding_since; /* likewise; not set = connections go straight to the guest */
    bool has_status;
    size_t holding_port_count; /* in the status, including those of ports that the spec no longer has */
};

struct cc_cocoonset {
    struct cc_object base;
    bool has_spec;
    bool suspend;
    const char *snapshot_policy, *hibernate_policy, *node_pool, *snapshot_class, *node_name;
    const char *disruption_policy;
    struct cc_strmap pod_labels, pod_annotations; /* podMetadata */
    struct cc_agent_spec agent;
    struct cc_toolbox_spec *toolboxes;
    size_t toolbox_count;
    struct cc_cocoonset_status status;
    const char *from_snapshot;
    struct cc_fork_spec fork;
    struct cc_restore_request restore;
    struct cc_checkpoint_spec checkpoints;
    struct cc_restore_status origin_status, restore_status; /* status.fromSnapshot and status.restore */
    struct cc_reboot_status reboot_status;
    struct cc_idle_spec idle;
    struct cc_expiry_spec expiry;        /* spec.lifecycle */
    struct cc_expiry_spec expiry_status; /* status.expiry */
    bool idle_counts_connections;        /* spec.idle has no networkThreshold */
    struct cc_strlist unreadable;        /* a message for each value of the spec that cannot be read */
    struct cc_activity_status activity;
    struct cc_service service;
    const char *egress;      /* spec.egress as JSON with sorted keys; "" = absent */
    size_t annotation_bytes; /* of all keys and values, also those that are not decoded */
    bool denies_ingress;
    bool confirms_egress;
};
static inline const struct cc_cocoonset *cc_cocoonset_of(const struct cc_object *object) {
    return (const struct cc_cocoonset *)object;
}
int cc_cocoonset_decode(const json_t *json, struct cc_object **ret, struct cc_err *err);

/* A rollback keeps the VMs hibernated. */
bool cc_cocoonset_is_restoring(const struct cc_cocoonset *set);
/* The VMs are to be hibernated: by spec.suspend, or for a reason that the operator has stored in the status. */
bool cc_cocoonset_is_suspended(const struct cc_cocoonset *set);
/* Suspended for idleness and for nothing else, so that activity resumes it. */
bool cc_cocoonset_is_idle_suspended(const struct cc_cocoonset *set);
/* A merge patch that replaces every field. New reference. */
json_t *cc_restore_status_encode(const struct cc_restore_status *status);

/* Status to JSON as 3.1 writes it: counters always, empty texts and lists left out. New reference. */
json_t *cc_cocoonset_status_encode(const struct cc_cocoonset_status *status);
/* Structural equality; condition times are not compared. */
bool cc_cocoonset_status_equal(const struct cc_cocoonset_status *a, const struct cc_cocoonset_status *b);
/* Body of the /status merge patch from `from` to `to`: changed members only, emptied lists null, and the counters when
 * `from` lacks one. NULL when nothing differs. New reference. */
json_t *cc_cocoonset_status_patch(const struct cc_cocoonset_status *from, const struct cc_cocoonset_status *to);

#endif
