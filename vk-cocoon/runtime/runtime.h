/* The runtime port: VMs, snapshots and images of this host. Real adapter: runtime/cocoon_cli.h (the `cocoon` CLI). A
 * simulated host implements the same calls.
 *
 * "Not found" is only what the host positively says: CC_NOT_FOUND. Every other failure of an inspect is
 * inconclusive and means: the thing may be there. All calls yield and end with the scope's deadline or cancellation.
 * snapshot_save, hibernate, restore, start and remove begin with await_save. */
#ifndef VK_RUNTIME_RUNTIME_H
#define VK_RUNTIME_RUNTIME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "aio/io.h"
#include "base/arena.h"
#include "base/attributes.h"
#include "base/buf.h"
#include "base/error.h"
#include "base/strmap.h"
#include "base/time.h"
#include "runtime/features.h"

#define VK_NICS_MAX 32
#define VK_VMS_MAX 4096

struct vk_nic {
    const char *tap, *mac;
    bool is_static;           /* a `network` object with a non-empty ip */
    const char *ip, *gateway; /* "" when DHCP */
    int prefix;
};

/* One VM record, immutable and counted. Texts "" when absent. */
struct vk_vm {
    unsigned references;
    struct cc_arena arena;
    const char *id, *name, *hypervisor, *state, *image;
    const char *image_digest; /* "" when the record does not say */
    int64_t pid;              /* of the hypervisor; 0 unless it runs */
    struct vk_nic *nics;
    size_t nic_count;
    const char *mac;        /* of NIC 0 */
    const char *ip;         /* static address of NIC 0, or what a lease gave (a cache) */
    const char *disk;       /* overlay of a macOS guest; "" otherwise: the path follows from the id */
    struct cc_wall created; /* unset when the record does not say */
    /* started_at, verbatim. Every start and restore changes it and a stop does not, so it identifies one run of the VM.
     * Compare it for equality only: the host's clock may be set back. */
    const char *started;
    const char *console;    /* path of the console, a PTY or a socket, as the host names it */
    const char *api_socket; /* of the hypervisor */
    bool is_windows;
    int64_t cpus, memory_bytes, storage_bytes; /* 0 when the record does not say */
    size_t disk_count;  /* one for each layer of its image, and its own; 0 when the record does not say */
    const char *mounts; /* a JSON list (runtime/mounts.h); "" = its guest cannot mount images */
};
struct vk_vm *vk_vm_new(void); /* empty, one reference; fill it before sharing */
const struct vk_vm *vk_vm_ref(const struct vk_vm *vm);
void vk_vm_unref(const struct vk_vm *vm); /* NULL is fine */
/* A mutable copy. */
struct vk_vm *vk_vm_clone(const struct vk_vm *vm);
bool vk_vm_is_running(const struct vk_vm *vm);
/* Of runtime/macos.h: the `cocoon` CLI does not know it. */
bool vk_vm_is_macos(const struct vk_vm *vm);

/* The flags of image_pull. */
enum {
    VK_PULL_FORCED = 1,
    VK_PULL_ANONYMOUS = 2, /* without the host's logins */
    VK_PULL_TLS_ONLY = 4,  /* no request in plain HTTP leaves the host */
};

struct vk_vm_list {
    const struct vk_vm **items; /* references */
    size_t count;
};
void vk_vm_list_done(struct vk_vm_list *list);

struct vk_snapshot_record {
    struct cc_arena arena;
    const char *id, *name, *image, *image_digest, *image_type, *hypervisor, *description;
    int64_t created_unix_s; /* 0 unknown */
    int64_t memory_bytes;   /* 0 unknown */
    int64_t storage_bytes;  /* 0 unknown */
    bool is_disk_frozen;    /* meta/synced.h; false if unknown */
    const char *mounts;     /* as of its VM; may be NULL for "" */
};
void vk_snapshot_record_free(struct vk_snapshot_record *record);
CC_DEFINE_CLEANUP(struct vk_snapshot_record, vk_snapshot_record_free)
struct vk_snapshot_list {
    struct cc_arena arena;
    struct {
        const char *id, *name;
        int64_t created_unix_s; /* 0 unknown */
    } *items;
    size_t count;
};
void vk_snapshot_list_done(struct vk_snapshot_list *list);

struct vk_cpu_policy { /* 0 = flag absent */
    int64_t weight, quota_us, period_us;
};
struct vk_clone_options {
    const char *name, *network; /* network "" = inherit */
    const char *backend, *os;   /* decide which flags are legal */
    const char *snapshot;       /* local snapshot name; or */
    const char *from_dir;       /* absolute directory; "" = none */
    bool no_direct_io, pull;
    /* The guest may run on the snapshot's files. Guests that do can time each other's reads, so the snapshot must be
     * used by only one namespace, and its files must never change. */
    bool may_share;
    int nics; /* -1 = no override */
    struct vk_cpu_policy cpu;
    /* The VM boots a copy of the snapshot's disk, which needs CC_TRAIT_BOOTS_DISKS. A size of 0 is the snapshot's. */
    bool boots;
    int64_t cpus, memory_bytes, storage_bytes;
    const char *mounts; /* of a boot: a JSON list (runtime/mounts.h); NULL or "" = the snapshot's */
};
struct vk_run_options {
    const char *name, *image, *network, *backend, *os;
    int64_t cpus;                 /* 0 = absent */
    const char *memory, *storage; /* final flag text, "" = absent */
    const char *password;         /* of root in a cloud image, never logged; NULL = the host's choice */
    bool no_direct_io;
    struct vk_cpu_policy cpu;
    const char *mounts; /* a JSON list (runtime/mounts.h); NULL or "" = none */
};

struct vk_exec_options {
    const char *vm_id;
    const char *const *argv;
    size_t argc;
    const struct cc_strmap *env; /* may be NULL */
    const char *input;           /* the standard input of vk_runtime_ops.exec; borrowed, and never logged */
    size_t input_bytes;          /* 0 = none */
};

/* An uncompressed tar that can be written out several times, one after the other. */
struct vk_tar_source {
    CC_YIELDS int (*copy)(void *ctx, const struct cc_writer *sink, struct cc_err *err);
    void *ctx;
};

/* A running export or import: a byte stream and a verdict. */
struct vk_transfer;
enum vk_reclaim_outcome { VK_RECLAIM_COLLECTED, VK_RECLAIM_BUSY, VK_RECLAIM_NOT_CREATING, VK_RECLAIM_NOT_FOUND };

enum vk_event_type { VK_EVENT_ADDED, VK_EVENT_MODIFIED, VK_EVENT_DELETED };
struct vk_event {
    enum vk_event_type type;
    const struct vk_vm *vm; /* borrowed for the call */
};

struct vk_runtime_ops {
    /* See vk_runtime_require; NULL = the host has every feature. A call that needs a missing one fails likewise. */
    int (*require)(void *ctx, enum vk_feature feature, struct cc_err *err);
    /* The only hypervisor of this host, valid until the next yield; "" = that of each pod's backend. A NULL result or
     * function: unknown. */
    const char *(*hypervisor)(void *ctx);
    /* What this host offers (meta/platform.h), likewise; "" = the runtime does not say. */
    const char *(*platform)(void *ctx);
    /* What a local snapshot needs, or the exported one in `directory` unless that is "". In the arena; "" = the runtime
     * does not say. Set if `platform` is. */
    CC_YIELDS int (*snapshot_platform)(void *ctx, const char *snapshot, const char *directory, struct cc_arena *arena,
                                       const char **ret, struct cc_err *err);
    CC_YIELDS int (*list)(void *ctx, struct vk_vm_list *ret, struct cc_err *err);
    CC_YIELDS int (*inspect)(void *ctx, const char *id_or_name, const struct vk_vm **ret, struct cc_err *err);
    CC_YIELDS int (*clone)(void *ctx, const struct vk_clone_options *options, const struct vk_vm **ret,
                           struct cc_err *err);
    CC_YIELDS int (*run)(void *ctx, const struct vk_run_options *options, const struct vk_vm **ret, struct cc_err *err);
    CC_YIELDS int (*start)(void *ctx, const char *id, struct cc_err *err);
    /* vm rm --force. CC_NOT_FOUND when the host says that there is no such VM. */
    CC_YIELDS int (*remove)(void *ctx, const char *id, struct cc_err *err);
    CC_YIELDS int (*resize_nics)(void *ctx, const char *id, int nics, struct cc_err *err);
    /* Guest command; output (may be NULL) keeps the first bytes up to its limit. *ret_exit_code is set when
     * the command ran; only a spawn failure, timeout or cancel is an error. */
    CC_YIELDS int (*exec)(void *ctx, const struct vk_exec_options *options, struct cc_buf *output, int *ret_exit_code,
                          struct cc_err *err);
    CC_YIELDS int (*reclaim_stale_create)(void *ctx, const char *id, enum vk_reclaim_outcome *ret, struct cc_err *err);

    /* Whole save procedure (name taken: remove the holder, save once more). The guest keeps running.
     * description ("" = none) is stored with the snapshot. A save that has begun is never killed: after CANCELED or
     * TIMEOUT it may still be running, see await_save. */
    CC_YIELDS int (*snapshot_save)(void *ctx, const char *snapshot, const char *vm_id, const char *description,
                                   struct cc_err *err);
    /* Likewise, but the guest may continue on the snapshot's files, so that its next fork costs only what has changed.
     */
    CC_YIELDS int (*snapshot_save_for_forks)(void *ctx, const char *snapshot, const char *vm_id,
                                             const char *description, struct cc_err *err);
    /* `vm hibernate`: like snapshot_save, but the VM stops at the instant of the snapshot and its record stays.
     * CC_UNSUPPORTED, without effect, when the CLI or the VM's backend lacks the verb or a setting turns it off. After
     * any other error the VM may be running or stopped. */
    CC_YIELDS int (*hibernate)(void *ctx, const char *snapshot, const char *vm_id, const char *description,
                               struct cc_err *err);
    /* Likewise, for a guest that will resume on this host: the save may take longer, so that its resume copies less. */
    CC_YIELDS int (*hibernate_for_resume)(void *ctx, const char *snapshot, const char *vm_id, const char *description,
                                          struct cc_err *err);
    /* `vm restore`: resumes the VM in place from a snapshot that was taken of it. A running VM is set back to the
     * snapshot, so the caller must know that it is stopped. Never killed, like a save. */
    CC_YIELDS int (*restore)(void *ctx, const char *vm_id, const char *snapshot, struct cc_err *err);
    /* Returns 0 when no save, hibernate or restore of this VM is running, including one that an earlier vk-cocoon
     * process began. Until then an inspect says `running` of a VM that is about to stop, or the reverse. */
    CC_YIELDS int (*await_save)(void *ctx, const char *vm_id, struct cc_err *err);
    CC_YIELDS int (*snapshot_inspect)(void *ctx, const char *snapshot, struct vk_snapshot_record **ret,
                                      struct cc_err *err);
    /* Absent = success. */
    CC_YIELDS int (*snapshot_remove)(void *ctx, const char *snapshot, struct cc_err *err);
    CC_YIELDS int (*snapshot_list)(void *ctx, struct vk_snapshot_list *ret, struct cc_err *err);
    /* Opens the archive as a pull source; read ends with 0 at end of output. */
    CC_YIELDS int (*snapshot_export)(void *ctx, const char *snapshot, struct vk_transfer **ret,
                                     struct cc_reader *ret_reader, struct cc_err *err);
    /* Removes the name first, then opens a sink. */
    CC_YIELDS int (*snapshot_import)(void *ctx, const char *snapshot, struct vk_transfer **ret,
                                     struct cc_writer *ret_writer, struct cc_err *err);
    /* Whether the host has drafts, which are imports that only one later import can use. NULL = it does not. */
    bool (*has_drafts)(void *ctx);
    /* snapshot_import of a draft if `onto` is NULL. Otherwise `onto` is a draft's id, and the archive has the changes
     * since (oci/page_patch.h). That uses the draft up, whatever the result, and the caller removes what is left. */
    CC_YIELDS int (*draft_import)(void *ctx, const char *snapshot, const char *onto, struct vk_transfer **ret,
                                  struct cc_writer *ret_writer, struct cc_err *err);

    /* *ret false only when the host positively says so. */
    CC_YIELDS int (*image_present)(void *ctx, const char *name_or_digest, bool *ret, struct cc_err *err);
    CC_YIELDS int (*image_pull)(void *ctx, const char *ref, unsigned flags, struct cc_err *err);
    CC_YIELDS int (*image_import)(void *ctx, const char *name, struct vk_transfer **ret, struct cc_writer *ret_writer,
                                  struct cc_err *err);
    /* Has the result of image_import, by a pull that reaches no registry. May be NULL. */
    CC_YIELDS int (*image_pull_tar)(void *ctx, const char *name, const struct vk_tar_source *tar, struct cc_err *err);
    /* Absent = success. Its files stay until `collect`, which keeps those of every VM and snapshot. */
    CC_YIELDS int (*image_remove)(void *ctx, const char *name, struct cc_err *err);
    CC_YIELDS int (*collect)(void *ctx, struct cc_err *err);

    /* The stream went well when finish gives 0: closes the pipe and takes the child's verdict. The transfer is then
     * done but not freed. */
    CC_YIELDS int (*transfer_finish)(void *ctx, struct vk_transfer *transfer, struct cc_err *err);
    /* Frees it; an unfinished transfer is killed first (the importer before its pipe closes). NULL is fine. */
    CC_YIELDS void (*transfer_free)(void *ctx, struct vk_transfer *transfer);

    /* Runs one event stream until it ends: CC_OK at end of stream, CANCELED, or the start error. handler may yield:
     * events are handled one at a time, in order. started (may be NULL) is called once the stream is open. */
    CC_YIELDS int (*watch)(void *ctx, CC_YIELDS void (*handler)(void *handler_ctx, const struct vk_event *event),
                           void (*started)(void *handler_ctx), void *handler_ctx, struct cc_err *err);
};
struct vk_runtime {
    const struct vk_runtime_ops *ops;
    void *ctx;
};

#endif
