/* Everything known about one pod name. Each part has one owner, and anybody may read it. Whoever is not the worker
 * compares the pod's uid after a yield, since the worker may have moved on to the next pod of that name. No function
 * here yields. */
#ifndef VK_PROVIDER_STATE_ENTRY_H
#define VK_PROVIDER_STATE_ENTRY_H

#include <uthash.h>

#include "kube/ordered_patch.h"
#include "meta/guest_network.h"
#include "meta/pod_reason.h"
#include "provider/state/captures.h"
#include "provider/state/checks.h"
#include "provider/state/context.h"
#include "provider/state/guest_memory.h"
#include "provider/state/guest_space.h"
#include "provider/state/pods.h"
#include "provider/state/readiness.h"

/* The rest of the lifecycle annotations that belong to state.phase. It outlives a pod whose create has failed. */
struct vk_intent {
    char *uid, *message; /* NULL while the phase is NONE */
    enum cc_pod_reason reason;
    int64_t generation;
    uint64_t serial; /* grows with every change */
};

/* Why the VM is checked again (ops/check_vm.c). */
enum vk_trouble { VK_TROUBLE_NONE, VK_TROUBLE_UNKNOWN, VK_TROUBLE_COOLDOWN, VK_TROUBLE_START };
struct vk_vm_check {
    enum vk_trouble trouble;
    struct cc_mono since, next_start;
    int64_t delay_ms;
};

/* What may cut the worker's present wait short. */
enum vk_interrupt {
    VK_INTERRUPT_NEVER,
    VK_INTERRUPT_SETUP,    /* a request, or an exit of the VM */
    VK_INTERRUPT_PUSH,     /* the hibernate is cancelled, or its pod has left the API server */
    VK_INTERRUPT_PULL,     /* the pod is terminating, or has left the API server */
    VK_INTERRUPT_PRE_COPY, /* the pod no longer moves, or the daemon stops */
};
struct vk_inbox {
    struct vk_request *requests;     /* in order; the first may be running */
    const struct cc_pod *update;     /* an update that nobody waits for; a reference */
    unsigned events;                 /* 1 << enum vk_pod_event */
    struct cc_mono due[VK_ON_COUNT]; /* timers; 0 = not set */
    struct cc_event news, idle;
    struct cc_fiber *worker; /* NULL while there is no event and no timer */
    enum vk_action action;   /* that runs now */
    enum vk_interrupt interrupt;
};

enum vk_ready_condition { VK_READY_ABSENT, VK_READY_FALSE, VK_READY_TRUE };
/* Times in the status that must not move while nothing changes. */
struct vk_status_memory {
    struct cc_wall start_time, container_started, ready_since, initialized_since;
    enum vk_ready_condition ready; /* the value that ready_since belongs to */
    int32_t restart_count;
    struct cc_wall last_started, last_finished; /* of the run before the last restart */
};

enum vk_write {
    VK_WRITE_FAILED,
    VK_WRITE_DONE,
    VK_WRITE_POD_DEFERS_BOOT, /* these two: done, and the response to `creating` shows that */
    VK_WRITE_POD_TERMINATING,
    VK_WRITE_POD_GONE,
};
enum vk_report { VK_REPORT_LOSS = 1, VK_REPORT_ENVIRONMENT = 2 };
/* What the API server has, as far as its responses tell. */
struct vk_published {
    struct cc_mutex lock;  /* held for each write, so that the last to arrive is the last that was true */
    uint64_t serial;       /* of the intent that needs no further write */
    enum vk_write result;  /* of that one */
    bool defers_endpoint;  /* vk_endpoint_defer */
    uint64_t ready_serial; /* of the `ready` whose status is written */
    char *progress;        /* replaces the message of intent progress_serial */
    uint64_t progress_serial;
    char *endpoint;           /* id, address, mark and VNC port in one string; NULL = none, "" = unknown */
    unsigned pending_reports; /* enum vk_report */
    struct cc_patch_order order;
    struct vk_status_memory times;
    const struct cc_pod *unwatched; /* the response to the last status write, until the watch has caught up; or NULL */
    bool showed_no_endpoint;        /* the response to the last lifecycle write did */
    unsigned refresh;               /* publish/refresh.c */
    bool status_failed;
    bool may_be_overwritten; /* by a write that has failed, or by one of the last process (publish/overwritten.h) */
    struct cc_mono last_recheck, status_deferred_until;
    char watched_egress_generation[CC_EGRESS_GENERATION_BYTES]; /* publish/confirmation.c */
};

/* Whether the guest is in use (monitor/activity.h). */
struct vk_activity {
    unsigned sessions;       /* open, or waiting for the guest */
    struct cc_event changed; /* an action of the worker has ended */
    bool is_stopping;        /* a hibernate for idleness has passed its last check */
    bool is_idle, is_publishing;
    bool is_wanted;  /* it was in use, or asked for, while it was to hibernate; the operator has to hear of that */
    bool skips_cpu;  /* the next sample includes a save, which is not the guest's work */
    char *vm_id;     /* of the last sample; NULL = there is none */
    char *published; /* as the API server has it; NULL = as the pod was delivered, "?" = unknown */
    struct vk_usage usage;
    struct vk_traffic_watch *traffic; /* owned; may be NULL */
    int64_t probe_bytes;              /* that this daemon's probes may have caused since */
    int readiness_port;               /* of the last readinessProbe; 0 = none */
    unsigned open_probes;
    struct vk_usage before_probe;
    struct cc_mono sampled, used;
    struct cc_wall used_at;
    struct cc_wall unreported_use;  /* monitor/last_use.h; not set = none */
    struct cc_mono next_use_report; /* likewise; the earliest time */
};

enum vk_slot { VK_SLOT_NONE, VK_SLOT_QUEUED, VK_SLOT_GRANTED, VK_SLOT_HELD };

enum vk_shutdown { VK_SHUTDOWN_NONE, VK_SHUTDOWN_REQUESTED, VK_SHUTDOWN_SAFE /* no running guest is left */ };

struct vk_entry {
    UT_hash_handle hh;
    struct vk_provider *provider;
    char *key, *namespace, *name;
    unsigned pins;

    /* The worker's, changed through state/transition.h only. */
    struct vk_state state;
    struct vk_intent intent;
    const struct cc_pod *pod; /* as delivered, with this daemon's annotations as they should be; NULL = not tracked */
    const struct vk_vm *vm;   /* NULL exactly when state.vm is NONE */
    bool is_evicted;          /* its delete waits for a hibernate (ops/eviction.h) */

    /* Notes of the worker's operations. */
    struct vk_readiness readiness;
    struct vk_vm_check check;
    int64_t retry_delay_ms;        /* after the last failure; 0 = none */
    struct cc_mono held_until;     /* requests are refused while a resumed setup is `creating`, at most until then */
    bool stopped_at_save;          /* the VM, gone or not, is known not to have run since its save */
    int vnc_port;                  /* claimed for this name, 0 = none; outlives a failed create */
    struct cc_mono latest_free_at; /* of a deleted pod (ops/push_latest.c); 0 = the wait has not begun */
    struct cc_mono operator_wait_ends;    /* of an evicted pod (ops/eviction.c); 0 = it has not begun */
    bool is_listed_as_saved;              /* on the Node: meta/saved_pods.h */
    struct cc_mono next_eviction_warning; /* of a guest that cannot be hibernated */
    char *pushed_manifest, *pushed_copy;  /* digest and snapshot id of the last hibernate; NULL = unknown */
    char *pulled_source;                  /* the local snapshot that a pull by digest gave this pod; NULL = none */
    struct vk_capture capture;
    int64_t environment_delay_ms; /* after the last failed delivery (ops/environment.h); 0 = none */
    bool baseline_has_env;        /* of its forks, as the last of them found it; that may be older than the pod */

    const struct cc_pod *observed; /* the newest version seen of the tracked pod, by anybody; may be NULL */
    bool has_left;                 /* the watch shows that the tracked pod has left the API server */
    enum vk_shutdown shutdown;     /* ops/shutdown.h */
    struct vk_inbox inbox;         /* state/inbox.h */
    struct vk_activity activity;   /* monitor/activity.h */
    struct vk_guest_space space;   /* monitor/pauses.h */
    struct vk_probe probe;         /* monitor/probe.h */
    struct cc_event is_probe_due;  /* likewise; it outlives each probe */
    char *lease_mac, *lease_ip;    /* host/address.h */
    struct vk_published published; /* publish/ */
    enum vk_slot slot;             /* monitor/push_queue.h */
    struct vk_entry *next_queued;

    struct vk_memory_use memory;
    struct vk_memory_victim victim;
    struct vk_memory_promise memory_promise;

    struct vk_command_state command;       /* ops/command.h */
    struct vk_probe_state readiness_probe; /* monitor/readiness_probe.h */
};

/* Borrowed; NULL when there is none. */
struct vk_entry *vk_entry_find(const struct vk_provider *provider, const char *namespace, const char *name);
/* The entry whose VM has this id or, when that is not empty, this name. Borrowed. */
struct vk_entry *vk_entry_of_vm(const struct vk_provider *provider, const char *id, const char *name);
/* Finds or makes, and pins. */
struct vk_entry *vk_entry_take(struct vk_provider *provider, const char *namespace, const char *name);
struct vk_entry *vk_entry_pin(struct vk_entry *entry);
/* Frees the entry when it has no pin, pod, intent or VNC port. Takes void * to serve as the free_arg of a task. */
void vk_entry_unpin(void *entry);
/* Frees every entry; none may be pinned. */
void vk_entries_free(struct vk_provider *provider);

bool vk_entry_is(const struct vk_entry *entry, const char *uid);
const char *vk_entry_annotation(const struct vk_entry *entry, const char *key); /* "" when no pod is tracked */
/* The newest known version of pod, which need not be tracked. Borrowed until the next yield. */
const struct cc_pod *vk_entry_newest(const struct vk_entry *entry, const struct cc_pod *pod);
/* By the pod's annotation, or by its eviction. */
bool vk_entry_wants_hibernate(const struct vk_entry *entry);
enum vk_goal vk_entry_goal(const struct vk_entry *entry);
/* The newest version of the pod no longer asks for a hibernate. A terminating pod cancels nothing: its successor
 * resumes from the snapshot. */
bool vk_entry_is_hibernate_cancelled(const struct vk_entry *entry);
/* Ignores a pod that is not the tracked one. */
void vk_entry_observe(struct vk_entry *entry, const struct cc_pod *pod);
/* For a version that the watch may have overtaken, which would not deliver the newer one again. */
void vk_entry_observe_unless_older(struct vk_entry *entry, const struct cc_pod *pod);
/* Frees *text and stores a copy of value, which may be NULL or point into *text. */
void vk_text_replace(char **text, const char *value);

#endif
