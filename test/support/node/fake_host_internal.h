/* Shared by the files of the simulated host only. */
#ifndef CC_TEST_NODE_FAKE_HOST_INTERNAL_H
#define CC_TEST_NODE_FAKE_HOST_INTERNAL_H

#include "aio/sync.h"
#include "runtime/guard.h"
#include "support/node/fake_host.h"

#define FAKE_TEXT_BYTES 256
#define FAKE_MOUNTS_BYTES 1024
#define FAKE_VERBS_MAX 32

struct fake_vm {
    const struct vk_vm *record; /* replaced, never changed: callers hold references */
    char network[FAKE_TEXT_BYTES];
    uint64_t memory;
    uint64_t saved_memory; /* while `vm hibernate` has it stopped: what its snapshot holds; else 0 */
    int64_t disk_bytes;
    bool has_booted_disk; /* of a snapshot with booted_memory, whose number it keeps for its files */
    uint64_t booted_memory;
    int64_t booted_bytes; /* of memory that the boot asked for */
    bool may_share;       /* its clone was allowed to share the snapshot's files */
    bool is_paused;       /* for lack of space */
    enum vk_stop stop;    /* by an error of the disk, or a check */
    bool fails_writes, has_excess;
    bool answers, has_reclaim;
    bool lacks_setup;            /* its guest still has the network configuration of its clone source */
    bool is_prepared;            /* the setup script has run in it */
    bool is_saving;              /* by a CLI process that has outlived its caller */
    struct cc_mono frozen_until; /* of its file system */
    enum vk_reclaim_outcome reclaim;
    char disk; /* the tool that built its read-only disk; 0 = it has none */
    struct fake_vm *next;
};
struct fake_snapshot {
    char id[32], name[FAKE_TEXT_BYTES], hypervisor[64], image[FAKE_TEXT_BYTES], image_digest[128], image_type[32];
    char description[FAKE_TEXT_BYTES], vm_id[32], mac[32]; /* id and MAC: of a save on this host */
    char mounts[FAKE_MOUNTS_BYTES];                        /* as in the record of its VM */
    size_t nics;
    uint64_t memory;
    int64_t created_unix_s;
    char disk;                  /* as of its VM */
    bool is_draft, is_unusable; /* the latter: a draft that is damaged, or whose files an import has taken */
    bool is_disk_frozen;
    bool is_of_changes; /* only in the result of fake_archive_read; a memory of 0 is then unchanged */
    struct fake_snapshot *next;
};
struct fake_image {
    char name[FAKE_TEXT_BYTES], digest[128];
    char content[64]; /* the first bytes of an import, and a NUL */
    struct fake_image *next;
};
struct fake_directory {
    char path[FAKE_TEXT_BYTES];
    struct fake_snapshot content;
    struct fake_directory *next;
};
struct fake_lease {
    char mac[32], ip[64];
    struct cc_mono appears; /* 0 = at once */
    struct fake_lease *next;
};
struct fake_planned {
    char verb[64], message[FAKE_TEXT_BYTES];
    unsigned nth; /* calls to go */
    bool always;
    struct fake_fault fault;
    struct fake_planned *next;
};
struct fake_queued_event {
    enum vk_event_type type;
    const struct vk_vm *vm;
    struct fake_queued_event *next;
};
struct fake_verb {
    char name[64];
    size_t calls;
    int64_t latency_ms;
};

struct fake_host {
    int64_t vm_cpus, vm_memory_bytes;
    size_t vm_disks;
    char disk_tool;
    const char *hypervisor, *platform;
    unsigned number, next_id, next_mac, next_ip;
    int64_t free_bytes; /* 0 = not watched */
    struct fake_vm *vms;
    struct fake_snapshot *snapshots;
    struct fake_image *images;
    struct fake_directory *directories;
    struct fake_lease *leases;
    bool auto_lease, leases_broken, requires_setup, has_static_nics;
    int64_t lease_delay_ms;
    int closed_ports[16];
    size_t closed_port_count;
    char banner[64];
    bool (*answers)(void *ctx, const char *ip);
    void *answers_ctx;
    char neighbour[64];
    size_t memory_padding, memory_noise;
    bool can_hibernate, fails_boots, has_drafts;
    size_t patched_drafts, shared_saves;

    struct cc_buf log;
    struct fake_verb verbs[FAKE_VERBS_MAX];
    size_t verb_count;
    struct fake_planned *planned;
    struct fake_fault (*decide)(void *ctx, const char *verb, const char *line);
    void *decide_ctx;
    fake_exec_fn agent;
    void *agent_ctx;
    fake_exec_fn exec;
    void *exec_ctx;
    const char *exec_input;

    struct fake_queued_event *events;
    struct cc_event event_arrived;
    struct cc_event never; /* what a hang waits for */
    size_t watchers;
    bool end_stream;
};

/* fake_host_calls.c: one call of a port. begin logs (line NULL = not logged), yields, and applies the faults that come
 * before the effect; end applies those that come after it. */
struct fake_call {
    struct fake_fault fault;
    char message[FAKE_TEXT_BYTES];
};
CC_YIELDS int fake_call_begin(struct fake_host *host, struct fake_call *call, const char *verb, const char *line,
                              struct cc_err *err);
CC_YIELDS int fake_call_end(struct fake_host *host, struct fake_call *call, struct cc_err *err);
/* The same without yields, for look-ups. */
int fake_call_now(struct fake_host *host, const char *verb, struct cc_err *err);
/* As begin, but a transfer shows its faults at the end: only delays and hangs act here. */
CC_YIELDS int fake_call_begin_transfer(struct fake_host *host, struct fake_call *call, const char *verb,
                                       const char *line, struct cc_err *err);
int fake_fault_error(const struct fake_call *call, struct cc_err *err);

/* fake_disks.c: the host has the read-only disk that the snapshot was taken with. */
bool fake_has_disk(const struct fake_host *host, const struct fake_snapshot *snapshot);

/* Whether the host's platform has the trait for mounts. If not, its runtime ignores them, as an older one might. */
bool fake_can_mount(const struct fake_host *host);
/* Fails as cocoon-qemu does unless the host has each data image of the list. */
int fake_check_mounts(const struct fake_host *host, const char *mounts, struct cc_err *err);
/* Writes the list to the record of a new VM, if its host and its image can mount. */
void fake_attach_mounts(const struct fake_host *host, struct fake_vm *vm, const char *mounts);

/* fake_host.c */
struct fake_snapshot *fake_directory_find(const struct fake_host *host, const char *path); /* its content */
struct fake_vm *fake_vm_find(const struct fake_host *host, const char *id_or_name);
struct fake_snapshot *fake_snapshot_find(const struct fake_host *host, const char *id_or_name);
const char *fake_vm_shown(const struct fake_host *host, const char *id_or_name); /* its name, else the text itself */
/* A VM with a new id and new MACs, leases as configured. */
struct fake_vm *fake_vm_create(struct fake_host *host, const char *name, const char *hypervisor, const char *image,
                               const char *state, size_t nics, const char *static_ip);
void fake_vm_resize(struct fake_host *host, struct fake_vm *vm, size_t nics);
void fake_vm_set_state(struct fake_host *host, struct fake_vm *vm, const char *state, bool announce);
void fake_vm_drop(struct fake_host *host, struct fake_vm *vm, bool announce);
struct fake_snapshot *fake_snapshot_create(struct fake_host *host, const struct fake_snapshot_spec *spec);
void fake_snapshot_drop(struct fake_host *host, struct fake_snapshot *snapshot);
const struct fake_image *fake_image_find(const struct fake_host *host, const char *name_or_digest);
void fake_announce(struct fake_host *host, enum vk_event_type type, const struct vk_vm *vm);

/* fake_host_guest.c: the VM was made by a clone; a command succeeded in it. */
void fake_guest_cloned(const struct fake_host *host, struct fake_vm *vm, const char *os);
void fake_guest_ran(struct fake_vm *vm, const char *const *argv, size_t argc);
/* The command only waits for the agent, or sets up what every guest needs. */
bool fake_guest_is_agent_call(const char *const *argv, size_t argc);

/* fake_host_archive.c: the tar form. */
void fake_archive_write(const struct fake_host *host, const struct fake_snapshot *snapshot, struct cc_buf *into);
/* Fills what the archive says; false when it is malformed, cut inside an entry, or has no snapshot.json. An archive cut
 * at an entry boundary passes, as with an older cocoon (hazard): memory is then 0. */
bool fake_archive_read(const struct cc_buf *archive, struct fake_snapshot *ret, const char **ret_why);

/* fake_host_saves.c */
CC_YIELDS int fake_snapshot_save(void *ctx, const char *snapshot, const char *vm_id, const char *description,
                                 struct cc_err *err);
CC_YIELDS int fake_vm_hibernate(void *ctx, const char *snapshot, const char *vm_id, const char *description,
                                struct cc_err *err);
CC_YIELDS int fake_vm_restore(void *ctx, const char *vm_id, const char *snapshot, struct cc_err *err);
CC_YIELDS int fake_await_save(void *ctx, const char *vm_id, struct cc_err *err);

/* fake_host_transfer.c */
CC_YIELDS int fake_snapshot_export(void *ctx, const char *snapshot, struct vk_transfer **ret,
                                   struct cc_reader *ret_reader, struct cc_err *err);
CC_YIELDS int fake_draft_import(void *ctx, const char *snapshot, const char *onto, struct vk_transfer **ret,
                                struct cc_writer *ret_writer, struct cc_err *err);
CC_YIELDS int fake_snapshot_import(void *ctx, const char *snapshot, struct vk_transfer **ret,
                                   struct cc_writer *ret_writer, struct cc_err *err);
CC_YIELDS int fake_image_import(void *ctx, const char *name, struct vk_transfer **ret, struct cc_writer *ret_writer,
                                struct cc_err *err);
CC_YIELDS int fake_transfer_finish(void *ctx, struct vk_transfer *transfer, struct cc_err *err);
CC_YIELDS void fake_transfer_free(void *ctx, struct vk_transfer *transfer);

/* fake_host_vms.c */
CC_YIELDS int fake_vm_list(void *ctx, struct vk_vm_list *ret, struct cc_err *err);
CC_YIELDS int fake_vm_inspect(void *ctx, const char *id_or_name, const struct vk_vm **ret, struct cc_err *err);
CC_YIELDS int fake_vm_clone(void *ctx, const struct vk_clone_options *options, const struct vk_vm **ret,
                            struct cc_err *err);
CC_YIELDS int fake_vm_run(void *ctx, const struct vk_run_options *options, const struct vk_vm **ret,
                          struct cc_err *err);
CC_YIELDS int fake_vm_start(void *ctx, const char *id, struct cc_err *err);
CC_YIELDS int fake_vm_remove(void *ctx, const char *id, struct cc_err *err);
CC_YIELDS int fake_vm_resize_nics(void *ctx, const char *id, int nics, struct cc_err *err);
CC_YIELDS int fake_vm_exec(void *ctx, const struct vk_exec_options *options, struct cc_buf *output, int *ret_exit_code,
                           struct cc_err *err);
CC_YIELDS int fake_vm_reclaim(void *ctx, const char *id, enum vk_reclaim_outcome *ret, struct cc_err *err);
CC_YIELDS int fake_vm_watch(void *ctx, CC_YIELDS void (*handler)(void *handler_ctx, const struct vk_event *event),
                            void (*started)(void *handler_ctx), void *handler_ctx, struct cc_err *err);

#endif
