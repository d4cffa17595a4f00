/* The simulated world: N hosts with their node agents, operators, an API server with scheduler, garbage collector and
 * node lifecycle, and a registry, in one process on virtual time, driven by one 64-bit seed.
 *
 * Reading order: world.c (a run from begin to end), daemon.c (start, kill, restart), operator.c and node.c (the daemons
 * as their app.c puts them together), port.c (what happens to one call that leaves a daemon), port_kube.c,
 * port_registry.c, port_host.c (the three ports), faults.c, users.c (what users can do, and lose by it),
 * workload.c (what they do), maintenance.c (administrators), macos.c and single_pods.c (users of their own), cluster.c
 * (scheduler, garbage), node_lifecycle.c, ledger.c (what became of each VM's memory), bases.c (images that guests are
 * cloned from), checkers.c (the other invariants), rest.c (is the world at rest), scenarios*.c, crash_points.c, main.c.
 */
#ifndef SIM_SIM_H
#define SIM_SIM_H

#include <stdbool.h>
#include <stdint.h>

#include "aio/fiber.h"
#include "aio/sync.h"
#include "clock.h"
#include "kube/client.h"
#include "oci/registry.h"
#include "provider/state/options.h"
#include "random.h"
#include "support/fake_kube.h"
#include "support/memory_registry.h"
#include "support/node/fake_host.h"
#include "support/node/fake_macos.h"
#include "tally.h"

#define SIM_NODES_MAX SIM_CLOCK_HOSTS
#define SIM_OPERATORS_MAX 2
#define SIM_DAEMONS_MAX (SIM_NODES_MAX + SIM_OPERATORS_MAX)
#define SIM_NAMESPACE "ns"
#define SIM_MESSAGE_BYTES 512
#define SIM_HALF_CALLS_MAX 64
#define SIM_LAG_MAX_MS 20000      /* of one watch event */
#define SIM_PLAIN_IMAGE "r/plain" /* the one that nodes prepare in scenarios */
#define SIM_BASES 2               /* images that guests are cloned from */
#define SIM_SEATS 6               /* pods a node takes */
#define SIM_STATIC_IP "10.99.0.1" /* of the machine behind static toolboxes */

struct sim_world;
struct sim_node_core;
struct vk_provider;
struct sim_operator_core;

/* --- one run ------------------------------------------------------------------------------------------------------ */

/* How a call that leaves a daemon ends. */
enum sim_way {
    SIM_WAY_DONE,
    SIM_WAY_KILL_BEFORE, /* the daemon dies, nothing happens */
    SIM_WAY_KILL_AFTER,  /* it happens, the daemon dies before the answer */
    SIM_WAY_REFUSED,     /* an error, nothing happens */
    SIM_WAY_LOST,        /* it happens, the answer is an error */
    SIM_WAY_HANG,        /* nothing happens, no answer */
    SIM_WAY_HALF,        /* a CLI call that stops half-way, and the daemon dies with it */
    SIM_WAY_COUNT,
};
const char *sim_way_text(enum sim_way way);

struct sim_scenario;
struct sim_options {
    uint64_t seed;
    bool trace;                          /* print the timeline as it happens */
    bool is_dense;                       /* two sets, most features and more late requests: finds rare faults sooner */
    bool has_pool, is_plain;             /* else the seed decides */
    bool has_reboots;                    /* with plain images and snapshots; else the seed decides */
    bool is_local;                       /* no registry, and forced deletions; else the seed decides */
    const struct sim_scenario *scenario; /* NULL = random users and faults */
    uint64_t crash_call;                 /* scenario: this call (1 = first) goes another way; 0 = none */
    enum sim_way crash_way;
    void (*line)(void *ctx, const char *line); /* each line of the timeline; NULL = none */
    void *line_ctx;
    /* NULL = none. before_call runs before crash_call is compared with that call. */
    void (*before_call)(void *ctx, uint64_t call, const char *daemon, const char *what);
    void (*before_end)(void *ctx);
    void *hook_ctx;
    bool is_branch; /* a forked process: the world's directories are not its own, and it exits after the run */
};
struct sim_result {
    bool is_failed;
    char message[SIM_MESSAGE_BYTES]; /* of the first violation */
    struct sim_tally tally;
    uint64_t calls;                          /* that left a daemon */
    uint32_t half_calls[SIM_HALF_CALLS_MAX]; /* those that can stop half-way, from 1 on */
    size_t half_call_count;
    uint64_t steps;
    int64_t virtual_ms;
    uint64_t trace_hash; /* of every line of the timeline */
    bool is_broken;      /* the run was left as it stood: its memory is not freed */
};
void sim_run(const struct sim_options *options, struct sim_result *ret);

/* --- daemons ------------------------------------------------------------------------------------------------------ */

enum sim_daemon_kind { SIM_OPERATOR, SIM_NODE };

/* What is known about a thing since the last answer about it (invariant h). */
struct sim_doubt {
    char what[96];
    bool is_open;
    int64_t settled_ms; /* when an answer last said something; -1 = never */
    struct sim_doubt *next;
};

struct sim_daemon {
    struct sim_world *world;
    enum sim_daemon_kind kind;
    size_t index;          /* of the node, or of the operator */
    char name[24];         /* "node-0", "operator-1" */
    bool is_dead;          /* this incarnation: every call gives CANCELED without effect */
    bool wants_stop;       /* SIGTERM */
    bool is_shutting_down; /* its host is, and goes down when the daemon has ended */
    bool is_running;
    struct cc_event ended;    /* set by both, and by the core when it fails */
    struct cc_event killed;   /* calls that hang end with it: one that is stopped waits for them as long as it drains */
    bool is_lost;             /* with its host: it does not start again until that is replaced */
    bool is_cut_off;          /* partition */
    bool sees_registry;       /* it is cut off from the API server only */
    const char *held;         /* scenario: watches of this plural deliver nothing; NULL = none */
    bool is_unpushed;         /* scenario: the registry refuses its blobs */
    bool is_read_only;        /* scenario: its writes do not reach the API server */
    int64_t slow_registry_ms; /* scenario: its looks at the registry take so long */
    int64_t slow_write_ms;    /* scenario: what it writes there takes effect after so long */
    int64_t restart_ms;       /* pause before the next start; 0 = drawn */
    bool has_broken_firewall; /* scenario: no network rules can be installed */
    bool has_slow_firewall;   /* scenario: a first probe comes before the rules */
    unsigned launches;        /* of guests, that the firewall has allowed and that have not ended */
    unsigned starts;
    unsigned losses;              /* of its host */
    unsigned faults;              /* that have hit its calls and watches */
    bool is_declared_dead;        /* an administrator has tainted its live host, and so given up its running guests */
    json_t *twins;                /* fencing.c: by the id of each VM that had a pod on its host; NULL = none */
    int64_t probe_fails_until_ms; /* its runtime reports no platform until then */
    json_t *forced;               /* its keys: the pods that were deleted by force on this node; NULL = none */
    struct cc_fiber *supervisor;
    struct sim_doubt *doubts;

    /* Its ports. */
    struct cc_kube kube;
    struct cc_registry registry;
    struct vk_runtime runtime;
    struct vk_network network;
    struct vk_macos macos;
    struct vk_runtime_ops runtime_ops;
    char spool[128];
    json_t *base_journal, *tag_journal, *image_journal, *check_journal; /* on its host */
    json_t *owner_journal, *capture_journal;                            /* likewise */
    json_t *disconnected;   /* its keys: the ids of the VMs that this process has disconnected; NULL = none */
    json_t *connected_pods; /* by VM name, the UID of the pod whose rules it has; "" once that pod is disconnected */

    struct sim_node_core *node_core;
    struct sim_operator_core *operator_core;
};

void sim_daemon_init(struct sim_world *world, struct sim_daemon *daemon, enum sim_daemon_kind kind, size_t index);
void sim_daemon_use_clock(const struct sim_daemon *daemon); /* sim_clock_use, with that of its host */
void sim_daemon_start(struct sim_daemon *daemon);
/* At once, from anywhere: what it does from now on has no effect. It starts again after a pause. */
void sim_daemon_kill(struct sim_daemon *daemon, const char *why);
void sim_daemon_stop(struct sim_daemon *daemon); /* SIGTERM; starts again as well */
/* After world->is_over was set: waits for its end. */
CC_YIELDS void sim_daemon_end(struct sim_daemon *daemon);

CC_YIELDS int sim_node_start(struct sim_daemon *daemon, struct cc_err *err);
/* A session of the kubelet API with the pod's guest, for so long once it is open. False when its node does not run. */
bool sim_node_open_session(struct sim_daemon *daemon, const char *pod, int64_t ms);
struct vk_provider *sim_node_provider(const struct sim_daemon *daemon); /* NULL while it has none */
CC_YIELDS void sim_node_drain(struct sim_daemon *daemon);
CC_YIELDS void sim_node_free(struct sim_daemon *daemon);
CC_YIELDS int sim_operator_start(struct sim_daemon *daemon, struct cc_err *err);
CC_YIELDS void sim_operator_free(struct sim_daemon *daemon);

/* --- ports: every call that leaves a daemon passes here ------------------------------------------------------------
 */

enum sim_port { SIM_PORT_KUBE, SIM_PORT_REGISTRY, SIM_PORT_HOST };
struct sim_passage {
    struct sim_daemon *daemon;
    enum sim_port port;
    bool writes;
    enum sim_way way;
    enum sim_fault fault; /* that was drawn; SIM_FAULT_COUNT = none */
};
/* what: for the timeline, e.g. "vm rm vk-ns-a-0". A result other than 0 is the call's result: nothing happens. */
CC_YIELDS int sim_port_enter(struct sim_daemon *daemon, enum sim_port port, bool writes, const char *what,
                             struct sim_passage *ret, struct cc_err *err);
/* The same without yields and without acting on it, for ports that do so themselves. */
void sim_port_decide(struct sim_daemon *daemon, enum sim_port port, bool writes, const char *what,
                     struct sim_passage *ret);
/* rc: what the call gave. Gives what the daemon sees. */
CC_YIELDS int sim_port_leave(struct sim_passage *passage, int rc, struct cc_err *err);
/* Whether this fault hits a call now. */
bool sim_fault_hits(struct sim_world *world, enum sim_fault fault, bool writes);
int sim_port_canceled(struct cc_err *err);

void sim_kube_port(struct sim_daemon *daemon);
void sim_registry_port(struct sim_daemon *daemon);
/* A PUT of a manifest takes effect. */
CC_YIELDS int sim_registry_store(struct sim_daemon *daemon, const char *repository, const char *reference,
                                 const char *media_type, const char *text, size_t bytes, struct cc_err *err);
void sim_host_port(struct sim_daemon *daemon);
struct vk_peer_port sim_peer_port(struct sim_daemon *daemon); /* peers.c */
void sim_macos_port(struct sim_daemon *daemon);               /* macos.c */

/* --- the ledger: what became of each VM's memory -------------------------------------------------------------------
 */

struct sim_loss {      /* losses.c */
    bool is_listed;    /* the status of its set has listed its present guest */
    bool is_vm_listed; /* the status has shown the id of its present VM */
    uint64_t newest;   /* memory of that guest */
};

struct sim_base_promise { /* base_failovers.c */
    uint64_t memory;      /* 0 = none */
    bool is_of_base;      /* :base is the snapshot that the VM resumed from */
    char pod_uid[40], vm_id[64];
};

struct sim_lineage {     /* named.c */
    uint64_t checkpoint; /* memory of the guest's newest durable checkpoint; 0 = none */
    uint64_t restored;   /* what it must come up with, by a rollback or fork; 0 = nothing in particular */
    char lost_pod[40];   /* UID of the pod that was lost with its node: the next one must resume; "" = none */
    bool is_forking;     /* its last clone was of its main's baseline */
    bool is_fresh;       /* its last VM started as a new guest */
    unsigned breaks;     /* times that its memory went back, or may have */
    struct sim_base_promise base;
};

struct sim_use { /* idle.c */
    enum { SIM_QUIET, SIM_COMPUTES, SIM_SENDS, SIM_UNMEASURED } kind;
    int64_t since_ms; /* of that kind */
    struct vk_usage usage;
    int64_t counted_ms;               /* up to when */
    unsigned sessions[SIM_NODES_MAX]; /* that are open */
};

/* A write of :hibernate that has timed out (late_writes.c). */
struct sim_late_write {
    char *manifest; /* while it is on its way */
    int64_t held_ms;
    char set_uid[40];
    char before[CC_DIGEST_BYTES];                             /* what the tag named when it was sent */
    char digest[CC_DIGEST_BYTES], displaced[CC_DIGEST_BYTES]; /* once it has arrived */
};

struct sim_vm {
    char name[64], set[16], pod[32];
    bool is_sub_agent, is_pooled;
    uint64_t value, birth;        /* newest memory it ever had, and what it started with */
    uint64_t tag_value, tag_seen; /* memory behind its tag, as of that many changes of tags */
    bool was_permitted;           /* a life of it began with less than was owed, and was allowed to */
    bool may_lose;                /* something happened after which it may start anew */
    bool may_lose_asleep;         /* also once it sleeps: its snapshot is of no use to its next pod */
    bool is_asleep;               /* its node said so, and no VM of it has come up since */
    bool is_forfeit;              /* its slot or set is gone: nothing of it is owed any more */
    char why[48];
    bool is_of_any_image;         /* it began as a clone of a baseline, or was adopted */
    bool is_down_late;            /* it was down while its pod was being deleted: nothing of it can be saved */
    char kept_uid[40];            /* of the pod that was flagged to keep its snapshot before it was deleted */
    bool is_stray[SIM_NODES_MAX]; /* its pod on that host was forced away: a VM there is not the guest, until adopted */
    int64_t forced_ms[SIM_NODES_MAX];
    bool has_late_tag;                    /* that was on its way then: nobody has recorded it, and it stays */
    char ids[SIM_NODES_MAX][32];          /* of its VM on each host, "" = none */
    char last_ids[SIM_NODES_MAX][32];     /* the same, also of one that has gone */
    char damaged[CC_DIGEST_BYTES];        /* a node's last :hibernate manifest whose blobs the registry has lost */
    char damaged_latest[CC_DIGEST_BYTES]; /* the same for :latest */
    struct sim_late_write late;
    struct sim_loss loss;
    struct sim_lineage lineage;
    struct sim_use use;
    struct sim_reboot *reboot; /* This and the next three belong to the files of their names; NULL = not used yet. */
    struct sim_files *files;
    struct sim_losses *losses;
    struct sim_saves *saves;
    json_t *births; /* base_failovers.c: by VM id; NULL = none */
    struct sim_vm *next;
};
struct sim_vm *sim_ledger_vm(struct sim_world *world, const char *vm_name); /* NULL = not of a set */
struct sim_vm *sim_ledger_of_pod(struct sim_world *world, const char *pod_name);
void sim_ledger_add_set(struct sim_world *world, const char *set);
void sim_ledger_add_pooled(struct sim_world *world, const char *set); /* which has only a main agent */
/* Looks at hosts and registry, and fails the run when memory was lost. */
void sim_ledger_observe(struct sim_world *world);
/* It may start anew, whether it sleeps or not. */
void sim_ledger_permit(struct sim_world *world, struct sim_vm *vm, const char *why);
/* The same for what costs only a guest that is awake: nothing to one that sleeps, and over once it does. */
void sim_ledger_permit_awake(struct sim_world *world, struct sim_vm *vm, const char *why);
/* All VMs of a set. */
void sim_ledger_permit_set(struct sim_world *world, const char *set, const char *why);
/* Its pod on that node was deleted by force. */
void sim_ledger_disown(struct sim_world *world, struct sim_vm *vm, const char *node);
/* A write to its :hibernate tag takes effect. One that was sent before the pod was forced away cannot be called back.
 */
void sim_ledger_note_tag_write(const struct sim_daemon *daemon, const char *vm_name, int64_t sent_ms);
/* Its VM on that host, unless that is a stray; NULL = none. */
struct fake_vm *sim_ledger_guest_on(const struct sim_world *world, size_t host, const struct sim_vm *vm);
/* Guests work: their memory grows. */
void sim_ledger_grow(struct sim_world *world);
/* Memory that the tag's snapshot holds; 0 when there is none. */
uint64_t sim_ledger_tag_value(struct sim_world *world, const char *vm_name);
uint64_t sim_ledger_latest_value(struct sim_world *world, const char *vm_name); /* the same behind its :latest tag */
uint64_t sim_ledger_value_at(struct sim_world *world, const char *vm_name, const char *tag);
uint64_t sim_ledger_local_value(struct sim_world *world, const char *vm_name); /* the newest of all hosts */
bool sim_ledger_is_live(const struct sim_world *world, const char *vm_name);
/* The VM whose id the pod carries is on a host, running or not. */
bool sim_ledger_has_published_vm(const struct sim_world *world, const struct sim_vm *vm, const json_t *pod);
/* Stopped at a snapshot that neither a hibernate request nor an eviction asked for: to its user it is a running pod. */
bool sim_ledger_has_vm_saved_at_shutdown(const struct sim_world *world, const struct sim_vm *vm, const json_t *pod);
void sim_ledger_forget_tags(struct sim_world *world); /* blobs have changed under them */
void sim_ledger_free(struct sim_world *world);
/* ancestry.c. A new state of a guest that had `parent`; 0 = of one that has booted. */
uint64_t sim_memory_after(struct sim_world *world, uint64_t parent);
/* The same for a guest that has only computed, because its file system is frozen. */
uint64_t sim_memory_without_write(struct sim_world *world, uint64_t parent);
/* The same for a guest that has only synced: its disk has all writes that it has confirmed. */
uint64_t sim_memory_synced(struct sim_world *world, uint64_t parent);
/* The last write that the guest had confirmed in that state, and the last one on its disk. A write has the number of
 * the state that it led to; 0 = none. */
uint64_t sim_last_write(const struct sim_world *world, uint64_t memory);
uint64_t sim_last_write_on_disk(const struct sim_world *world, uint64_t memory);
/* It is `earlier`, or a guest has worked from there to it. Every memory includes 0. */
bool sim_memory_includes(const struct sim_world *world, uint64_t memory, uint64_t earlier);
/* pins.c */
struct sim_pins {
    size_t count;   /* without tombstones */
    bool has_guest; /* one has its present memory */
};
const char *sim_pin_digest(const struct sim_world *world, const struct sim_vm *vm, const char *digest); /* or NULL */
bool sim_is_pin(const char *tag);
struct sim_pins sim_pins_of(struct sim_world *world, const struct sim_vm *vm);
/* losses.c. memory: 0 = it booted, or was cloned from its image. */
void sim_losses_observe(struct sim_world *world);
void sim_losses_note_birth(const struct sim_world *world, struct sim_vm *vm, uint64_t memory);
/* Something has happened that a report with one of these causes would describe. */
enum sim_mishap { SIM_VM_STOPPED = 1, SIM_VM_ENDED_UNSAVED = 2, SIM_DISK_BOOTED = 4, SIM_LOSS_PERMITTED = 8 };
void sim_losses_note(struct sim_vm *vm, enum sim_mishap mishap);
void sim_losses_check(struct sim_world *world); /* at rest */

/* --- checkers ------------------------------------------------------------------------------------------------------
 */

/* Fails the run; the first violation counts. */
void sim_violation(struct sim_world *world, const char *invariant, const char *format, ...) CC_PRINTF(3, 4);
/* Called around the calls of daemons. */
void sim_check_kube_write(struct sim_daemon *daemon, const char *method, const char *path, const json_t *body);
void sim_note_kube_write(struct sim_world *world, const char *path, const json_t *body); /* it reaches the server */
const char *sim_wanted_image(const json_t *set, const struct sim_vm *vm);
bool sim_is_apart_from_main(const struct sim_world *world, const struct sim_vm *vm); /* their pods, by node */
bool sim_is_recorded(const json_t *set, const struct sim_vm *vm);                    /* in the set's reclaim record */
bool sim_is_stashed(const json_t *set, const struct sim_vm *vm); /* in the names that its deletion collects */
uint64_t sim_memory_on_hosts(const struct sim_world *world, const char *vm_name); /* the newest that a VM has */
/* The newest that a VM has, or that was lost while its set was not being deleted. */
uint64_t sim_memory_not_needed_in_tag(struct sim_world *world, const char *vm_name);
/* held: that memory when the request was sent. Nobody can take back a request that is under way. */
void sim_check_tag_delete(struct sim_daemon *daemon, const char *repository, const char *reference, uint64_t held);
void sim_check_vm_remove(struct sim_daemon *daemon, const char *vm_name);
void sim_check_save(struct sim_daemon *daemon, const char *vm_name);
void sim_check_snapshot_remove(struct sim_daemon *daemon, const char *snapshot);
void sim_check_lease_release(struct sim_daemon *daemon, const char *mac);
/* A clone of that snapshot is about to be made. */
void sim_check_fork(struct sim_daemon *daemon, const char *vm_name, const char *snapshot);
void sim_doubt_open(struct sim_daemon *daemon, const char *kind, const char *what);
void sim_doubt_settle(struct sim_daemon *daemon, const char *kind, const char *what);
/* Since then: the answer to an older question that comes late takes nothing back. */
bool sim_doubt_was_settled(const struct sim_daemon *daemon, const char *kind, const char *what, int64_t since_ms);
bool sim_doubt_is_open(const struct sim_daemon *daemon, const char *kind, const char *what);
void sim_doubts_free(struct sim_daemon *daemon);
/* Why the world is not at rest, in a static buffer of the caller; NULL when it is what the sets ask for. */
const char *sim_rest_reason(struct sim_world *world, char *buffer, size_t bytes);
/* Writes so far, but for leases, events and node heartbeats. */
uint64_t sim_rest_writes(const struct sim_world *world);

/* --- the rest of the world -----------------------------------------------------------------------------------------
 */

struct sim_writer {
    char key[64];
    unsigned writers; /* bit per daemon kind */
};
struct sim_value { /* memory of a manifest's snapshot, by digest */
    char digest[CC_DIGEST_BYTES];
    uint64_t value;
};

/* guest_network.c */
struct sim_guests {
    struct sim_random random;
    bool on_firecracker, has_probe_port; /* of the agents of sets; firecracker only in mode run */
    bool are_late;                       /* leases and guest agents, sometimes, while faults are on */
    int64_t agents_down_until_ms;
};
void sim_guests_build(struct sim_world *world); /* once the hosts are there */
void sim_guests_tick(struct sim_world *world);
void sim_guests_check(struct sim_world *world); /* after pods have changed */

enum sim_quota_kind { SIM_QUOTA_PODS, SIM_QUOTA_SNAPSHOTS, SIM_QUOTA_COUNT };
struct sim_quota { /* quotas.c */
    bool is_set;
    size_t hard;
};

/* Scenario: the next such request takes effect late (late_requests.c). */
struct sim_late_order {
    enum sim_fault fault;
    const char *method; /* NULL = none */
    const char *text;   /* in its body, or for the registry in its reference */
};

struct sim_world {
    const struct sim_options *options;
    struct sim_result *result;
    struct sim_clock clock;
    struct cc_loop *loop;
    struct sim_random faults_random, users_random, cluster_random, latency_random, macos_random, clones_random,
        singles_random, packs_random, named_random, idle_random;

    struct fake_kube *api;
    struct cc_memory_registry *store;
    struct cc_memory_registry *image_source; /* NULL = nodes prepare no images */
    bool has_registry, has_clones, encrypts;
    bool stresses_packs;       /* the run may have drafts, encryption, deferred checks, lost blobs and noisy memory */
    bool peers_send_damage;    /* every transfer between nodes brings other memory than was pushed */
    bool defers_checks;        /* SNAPSHOT_BASE_CHECK=deferred */
    json_t *cached_names;      /* local_copies.c: its keys are the names that caches have used; NULL = none */
    bool collects_garbage;     /* the registry does, at any moment */
    int32_t undo_s;            /* for which the operators keep discarded guests; 0 = they keep none */
    json_t *expiries;          /* of expiries.c; NULL = not used yet */
    bool has_named;            /* users take snapshots and ask for checkpoints, and hosts are lost */
    json_t *named;             /* named.c: what each CocoonSnapshot holds and has to hold; NULL = nothing yet */
    json_t *forks;             /* forks.c: likewise for local captures and their forks; NULL = no node has made one */
    uint64_t named_seen;       /* changes of the API server and the registry, when that was last checked */
    bool has_idle;             /* sets are suspended when idle, and expire */
    size_t extra_seats;        /* scenario: of each node */
    bool guests_idle;          /* scenario: they work only when the story says so */
    bool has_webhook;          /* admission changes the CPU request of new pods */
    bool has_force;            /* pods are deleted by force, and Nodes that are cut off */
    uint64_t bases[SIM_BASES]; /* their memory; 0 = not there */
    struct fake_host *hosts[SIM_NODES_MAX];
    struct fake_macos *macos[SIM_NODES_MAX];
    struct sim_guests guests;
    int64_t disk_full_until_ms[SIM_NODES_MAX], down_until_ms[SIM_NODES_MAX];
    size_t node_count, operator_count;
    struct sim_daemon nodes[SIM_NODES_MAX], operators[SIM_OPERATORS_MAX];
    char directory[64]; /* of the spools */

    bool faults_on;
    uint32_t rates[SIM_FAULT_COUNT]; /* of this run */
    int64_t lag_max_ms, latency_max_ms;
    int64_t slow_write_max_ms; /* until the registry carries the write of a manifest or a deletion out */
    bool registry_is_down;
    int64_t kill_at_step;
    int64_t two_leaders_until_ms; /* what a deposed leader wrote may not have reached its successor yet */
    /* Scenario: so many of the next removes and creations of VMs stop half-way, pushed tags are forgotten. */
    unsigned half_removes, half_creates, forgotten_tags, late_writes;
    unsigned blob_losses; /* scenario: of the next manifests */
    struct sim_late_order late_order;
    struct sim_late_request *late_requests;
    struct sim_quota quotas[SIM_QUOTA_COUNT];
    unsigned tag_clones; /* sets of tag_clones.c so far */
    struct sim_plain_images *plain_images;
    struct sim_mounts *mounts;   /* NULL = no host attaches mounts */
    bool has_cloud;              /* a cloud controller deletes the virtual Nodes that are not Ready, if it may */
    struct sim_memory *memory;   /* NULL = no host is short of memory */
    struct sim_pools *pools;     /* NULL = the operators know no pools */
    struct sim_domains *domains; /* NULL = no user edits a domain list */

    /* What strangers get from the registry. Daemons that start while it is declared open do not ask. */
    enum { SIM_ACCESS_DECLARED, SIM_ACCESS_CLOSED, SIM_ACCESS_OPEN, SIM_ACCESS_UNCLEAR } registry_access;
    int64_t copy_interval_ms; /* of the agents that start from now on; 0 = they make no periodic copies */
    int64_t pack_trust_ms;    /* stands for the day between two read-backs; 0 = a real day */
    json_t *damaged_copies;   /* of copies.c */

    bool user_errs; /* a user's next request is refused by the API server */
    bool is_over;   /* daemons end and do not start again */
    bool is_ended;  /* the helpers of the world end */
    bool is_failed;
    uint64_t counter;            /* memory values */
    struct sim_state *states;    /* ancestry.c: of each, from 1 on */
    struct sim_tenants *tenants; /* NULL = there is no second namespace */
    struct sim_vm *vms;
    int64_t losses_version; /* of the API server, when losses.c last read it */
    struct sim_writer *writers;
    size_t writer_count;
    struct sim_value *values;
    size_t value_count;
    uint64_t writes;
    struct cc_buf trace_line;
    uint64_t calls;     /* of daemons, counted for crash points */
    int64_t instant_ms; /* of the last call */
    uint64_t calls_before_instant;
};

bool sim_is_tracing(const struct sim_world *world);
void sim_trace(struct sim_world *world, const char *actor, const char *format, ...) CC_PRINTF(3, 4);
void sim_trace_begin(struct sim_world *world);
void sim_trace_end(struct sim_world *world);

/* Ends the process after that much processor time: a run that hangs spins. Real time would count a busy machine. */
void sim_limit_cpu(long seconds);

/* fn may change objects. */
void sim_for_each_pod(struct sim_world *world, void (*fn)(struct sim_world *world, const json_t *pod));
json_t *sim_find_by(const json_t *array, const char *key, const char *value);          /* NULL = no such item */
const char *sim_condition(const json_t *object, const char *type, const char *member); /* "" when absent */
void sim_nodes_judge(struct sim_world *world);                                         /* node_lifecycle.c */

/* Fibers of the world, until world->is_ended. */
CC_YIELDS void sim_cluster_run(void *arg);   /* scheduler, garbage, node lifecycle, bookmarks, growth */
CC_YIELDS void sim_disasters_run(void *arg); /* faults that are not drawn per call */
CC_YIELDS void sim_users_run(void *arg);
CC_YIELDS void sim_macos_run(void *arg); /* macos.c: users of a set of their own */
void sim_macos_settle(struct sim_world *world);
/* A set of that name is about to be called Suspended. */
void sim_macos_check_suspended(struct sim_world *world, const char *set, size_t length);
/* False: why it is not at rest. */
bool sim_macos_rests(struct sim_world *world, char *buffer, size_t bytes);
CC_YIELDS void sim_singles_run(void *arg); /* single_pods.c: pods without a set */
bool sim_singles_rest(struct sim_world *world, char *buffer, size_t bytes);
const json_t *sim_hibernation_of(const struct sim_world *world, const char *pod); /* a CocoonHibernation, or NULL */
void sim_users_settle(struct sim_world *world); /* most single pods are woken, some sleep on */
void sim_faults_draw(struct sim_world *world);
void sim_faults_end(struct sim_world *world); /* heals everything */

/* Users: a request to the API server; false = refused. */
struct sim_set_spec {
    int replicas; /* of sub-agents */
    bool has_toolbox, has_static, releases;
    const char *image, *node; /* node: pinned there; NULL = nowhere */
    const char *os;           /* of the agents; NULL = linux */
    const char *policy;       /* what is saved before a deletion; NULL = any */
    const char *more;         /* further fields of the spec, single-quoted, each followed by a comma; NULL = none */
};
bool sim_user_create_set(struct sim_world *world, const char *name, const struct sim_set_spec *spec);
bool sim_user_patch_set(struct sim_world *world, const char *name, const char *single_quoted_patch);
bool sim_user_delete_set(struct sim_world *world, const char *name);
/* After a change of its spec: the guests of slots that it does not have are given up. */
void sim_forfeit_unwanted(struct sim_world *world, const char *name, const char *why);
bool sim_user_delete_pod(struct sim_world *world, const char *name);
/* What the owner of a pod gives up by deleting it as it is now. */
void sim_permit_deletion(struct sim_world *world, struct sim_vm *vm, const json_t *pod);
bool sim_user_force_pod(struct sim_world *world, const char *name); /* at once, whatever its node is doing */
bool sim_was_forced_on(const struct sim_daemon *node, const char *pod);
/* An agent that ran all the time removes the VM of such a pod; one that began anew may never have heard of it. */
bool sim_may_have_stray(const struct sim_daemon *node, const char *pod);
bool sim_user_delete_node(struct sim_world *world, const char *name);
/* Where a pod asks for it: the VM that a forced deletion has left is removed by hand. */
void sim_user_remove_strays(struct sim_world *world);
void sim_singles_remove_strays(struct sim_world *world);
bool sim_asks_to_remove_stray(const json_t *pod);
/* Where no registry is and a pod has come back on another node than its snapshot, the user gives the snapshot up. So
 * too with the damaged snapshot of a guest that is lost. */
void sim_user_discard_stranded(struct sim_world *world);
bool sim_user_create_pod(struct sim_world *world, const char *single_quoted);
bool sim_user_hibernate(struct sim_world *world, const char *pod, const char *desire); /* by CocoonHibernation */
bool sim_user_delete_hibernation(struct sim_world *world, const char *pod);
/* The spec's array: a managed toolbox "tb", one "st" that runs elsewhere, both or none. The caller frees it. */
char *sim_toolboxes_text(bool managed, bool is_static, const char *image);
bool sim_has_toolbox(const json_t *set, bool is_static);
/* A request of a user; user_errs makes the API server refuse it. */
bool sim_user_send(struct sim_world *world, const char *method, const char *path, const char *type, const json_t *body);
/* maintenance.c: what administrators do. None of it may cost a guest, unless its set says `discard`. */
bool sim_user_evict_pod(struct sim_world *world, const char *name);
bool sim_user_cordon(struct sim_world *world, const char *node, bool on);
bool sim_user_drain(struct sim_world *world, const char *node); /* cordons and evicts; does not wait */
bool sim_user_set_disruption_policy(struct sim_world *world, const char *set, const char *policy);
bool sim_is_cordoned(const struct sim_world *world, const char *node);
bool sim_is_evicted(const json_t *pod); /* terminating by an eviction, and annotated to be hibernated */
void sim_admit_pod(const struct sim_world *world, json_t *pod);
/* False when its daemon is down. sim_host_power_off follows once the daemon has ended. */
bool sim_host_shut_down(struct sim_world *world, size_t node);
void sim_host_power_off(struct sim_world *world, size_t node);
/* packs.c. False: the manifest is not a v3 snapshot. ret: the beginning of its memory, "" when a blob is missing or
 * damaged. */
bool sim_packs_read(const struct sim_world *world, const char *repository, const char *digest, char *ret, size_t bytes);
void sim_check_manifest(struct sim_daemon *daemon, const char *repository, const char *reference, const char *text);
void sim_check_new_pod(struct sim_daemon *daemon, const json_t *pod);
bool sim_is_base_tag(const struct sim_world *world, const char *vm_name, const char *tag);
bool sim_has_base(const struct sim_world *world, const char *vm_name);
void sim_registry_collect(struct sim_world *world);
/* Changes a byte of one layer of the VM's :base. False when there is none, or a snapshot may share it. */
bool sim_damage_base(struct sim_world *world, const char *vm_name, uint64_t choice);
/* True: the write is held back, and its sender gets a timeout. */
bool sim_late_write_hold(struct sim_daemon *daemon, const char *vm_name, const char *manifest);
/* For a write that has timed out before. One for each guest is kept; further ones never arrive. */
void sim_late_write_keep(struct sim_world *world, const char *vm_name, const char *manifest);
/* It arrives now if the guest is hibernated on a snapshot that its set records. */
void sim_late_write_deliver(struct sim_world *world, struct sim_vm *vm);
void sim_late_writes_tick(struct sim_world *world);
void sim_packs_tick(struct sim_world *world); /* draws both while faults are on */
/* named_users.c: users of CocoonSnapshots, and hosts that are lost for good. */
CC_YIELDS void sim_named_run(void *arg);
void sim_named_settle(struct sim_world *world);
const json_t *sim_snapshot(const struct sim_world *world, const char *name);
json_t *sim_snapshots(const struct sim_world *world); /* a new array of all */
bool sim_user_snapshot(struct sim_world *world, const char *name, const char *kind, const char *source, int ttl_s);
bool sim_user_delete_snapshot(struct sim_world *world, const char *name);
void sim_user_lose_snapshot(struct sim_world *world, const char *name); /* as with its cluster: its tags stay */
bool sim_user_snapshot_from_backup(struct sim_world *world, const json_t *backup);
bool sim_user_restore(struct sim_world *world, const char *set, const char *snapshot); /* NULL withdraws the request */
bool sim_user_checkpoints(struct sim_world *world, const char *set, int interval_s, int keep); /* 0 s = off */
/* A user gives up a spec.fromSnapshot that cannot be met. */
void sim_user_give_up_forks(struct sim_world *world);
/* Its VMs and its disk are gone. sim_host_replace brings an empty host of that name. */
void sim_host_lose(struct sim_world *world, size_t node);
void sim_host_replace(struct sim_world *world, size_t node);
void sim_user_taint_out_of_service(struct sim_world *world, const char *node, bool on);
/* named.c: invariant (j). */
void sim_named_expect(struct sim_world *world, const char *name, const char *source_set);      /* it was just created */
void sim_named_note_capture(struct sim_world *world, const json_t *snapshot, uint64_t memory); /* a local one */
bool sim_is_snapshot_tag(const char *tag); /* of a CocoonSnapshot; it never moves */
void sim_named_check(struct sim_world *world);
void sim_named_before_put(struct sim_daemon *daemon, const char *repository, const char *reference, const char *text);
void sim_named_after_put(struct sim_daemon *daemon, const char *repository, const char *reference, const char *text);
/* memory: 0 = it booted, or was cloned from its image. */
void sim_named_note_birth(struct sim_world *world, struct sim_vm *vm, uint64_t memory, bool is_adopted);
/* A guest that is protected when its node is lost must resume from its checkpoint. */
bool sim_named_is_protected(const struct sim_world *world, const struct sim_vm *vm);
void sim_named_note_node_loss(struct sim_vm *vm, const json_t *pod);
void sim_named_check_pod_delete(struct sim_daemon *daemon, const char *pod, const json_t *options);
bool sim_named_is_restoring(const json_t *set);
bool sim_named_rest(struct sim_world *world, char *buffer, size_t bytes);
/* idle.c: guests that are in use or not, their users, and invariant (k). */
CC_YIELDS void sim_idle_run(void *arg);
bool sim_idle_read_usage(void *daemon, const struct vk_vm *vm, struct vk_usage *ret);
void sim_guest_behave(struct sim_world *world, const char *pod, int kind); /* of struct sim_use */
bool sim_user_session(struct sim_world *world, const char *pod, int64_t ms);
bool sim_user_connect(struct sim_world *world, const char *set); /* as the activator does it */
bool sim_user_expire(struct sim_world *world, const char *set, int64_t in_s, const char *policy);
bool sim_is_suspended(const json_t *set); /* by its user, for idleness or by expiry */
void sim_idle_check_save(struct sim_daemon *daemon, const char *vm_name);
void sim_idle_check_set_write(struct sim_daemon *daemon, const char *method, const char *path, const json_t *body);
bool sim_idle_rest(struct sim_world *world, const json_t *set, char *buffer, size_t bytes);
/* bases.c: puts the images that guests are cloned from into the registry. */
CC_YIELDS void sim_bases_put(struct sim_world *world);
const char *sim_base_with(const struct sim_world *world, uint64_t memory); /* NULL: it is none's */
bool sim_is_base(const char *image);
const char *sim_other_image(const char *image); /* what an edit makes of it */
bool sim_is_static_toolbox(const json_t *toolbox);
bool sim_is_deleting(const json_t *object);
const json_t *sim_set(const struct sim_world *world, const char *name);
const json_t *sim_pod(const struct sim_world *world, const char *name);
const char *sim_annotation(const json_t *object, const char *key); /* "" when absent */
json_t *sim_json(const char *single_quoted);

/* --- scripted scenarios ---------------------------------------------------------------------------------------------
 */

struct sim_scenario {
    const char *name, *goal;
    size_t nodes;
    CC_YIELDS void (*play)(struct sim_world *world);
};
/* A file lists its scenarios as `SIM_SCENARIOS = {{name, goal, nodes, play}, ...};`, and the linker joins those lists.
 */
#define SIM_SCENARIOS                                                                                                  \
    __attribute__((used, section("sim_scenarios"), aligned(8))) static const struct sim_scenario scenarios[]
extern const struct sim_scenario sim_scenarios[] __asm__("__start_sim_scenarios");
extern const struct sim_scenario sim_scenarios_end[] __asm__("__stop_sim_scenarios");
/* Sleeps until the set is what it asks for; a violation when that takes longer than limit_ms. */
CC_YIELDS void sim_await_rest(struct sim_world *world, int64_t limit_ms);
CC_YIELDS void sim_sleep(struct sim_world *world, int64_t ms);

#endif
