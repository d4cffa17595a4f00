/* Shared by the files of the CLI adapter only. */
#ifndef VK_RUNTIME_CLI_INTERNAL_H
#define VK_RUNTIME_CLI_INTERNAL_H

#include "aio/process.h"
#include "aio/sync.h"
#include "runtime/cli_arguments.h"
#include "runtime/cocoon_cli.h"

/* What is kept of stderr or of combined output. The error is the last line, log lines come before it. */
#define VK_CLI_ERROR_BYTES_MAX ((size_t)1024 * 1024)

struct vk_cocoon_cli {
    char *binary, *restore_mode, *default_network, *save_lock_path;
    char *boot_refusal;                       /* NULL = VMs may boot */
    char *platform, *platform_with_emulation; /* NULL before the first check */
    bool allows_emulation;
    bool saves_only;
    bool has_features;
    bool restores_by_copy; /* restore_mode was refused, and copy then worked */
    unsigned creates;      /* in progress */
    bool is_collecting;
    struct vk_cli_features features; /* of the last check that succeeded */
    struct vk_cli_claim *claims;
    int64_t ask_ms, silence_ms;
    struct cc_semaphore questions;                         /* free places */
    const struct vk_host_namespaces_options *host_options; /* NULL = stay here */
    struct vk_host_namespaces *host;                       /* opened at the first call */
    bool is_watch_broken;                                  /* the last event stream has ended without an event */
};

/* The right to save, hibernate or restore one VM. Lives on its holder's stack; zero it before use. */
struct vk_cli_claim {
    struct vk_cocoon_cli *cli;
    const char *vm_id; /* borrowed */
    struct vk_cli_claim *next;
};

/* One finished call. Zero it before use; vk_cli_call_done. */
struct vk_cli_call {
    struct cc_arena arena;
    struct vk_arguments arguments;    /* over arena: set by vk_cli_call_init */
    const char *verb;                 /* literal: "vm inspect" */
    const char *subject;              /* VM, snapshot or image, "" when none; borrowed */
    struct cc_buf out;                /* stdout, or both streams when combined */
    struct cc_buf error;              /* stderr, unused when combined */
    bool is_anonymous;                /* set before the run: the child finds no registry login */
    bool is_tls_only;                 /* likewise: its requests in plain HTTP fail, except to loopback */
    bool has_ended;                   /* by itself: not killed, and not given up */
    const struct vk_cli_claim *claim; /* set before a combined run: the child is never killed */
};
void vk_cli_call_init(struct vk_cli_call *call, const char *verb, const char *subject);
void vk_cli_call_done(struct vk_cli_call *call);
/* assignment: NAME=VALUE, borrowed. The new environment is in the arena. */
void vk_cli_set_variable(struct cc_process_options *options, const char *assignment, struct cc_arena *arena);

/* Style "json": stdout and stderr apart; an exit status other than 0 is CC_IO, the text to match
 * phrases in is vk_cli_call_text. out_limit bounds stdout: more than that is CC_LIMIT. */
CC_YIELDS CC_MUST_USE int vk_cli_run_json(struct vk_cocoon_cli *cli, struct vk_cli_call *call, size_t out_limit,
                                          struct cc_err *err);
/* The same for a question that cocoon answers from its records: a binary that hangs must not hold up whoever asks (the
 * start of the daemon, the events of all VMs). After ask_ms it is CC_IO: inconclusive (decision 50). Some run
 * at once, the others wait their turn. */
CC_YIELDS CC_MUST_USE int vk_cli_ask_json(struct vk_cocoon_cli *cli, struct vk_cli_call *call, size_t out_limit,
                                          struct cc_err *err);
/* Style "combined". */
CC_YIELDS CC_MUST_USE int vk_cli_run_combined(struct vk_cocoon_cli *cli, struct vk_cli_call *call, struct cc_err *err);
CC_YIELDS CC_MUST_USE int vk_cli_ask_combined(struct vk_cocoon_cli *cli, struct vk_cli_call *call, struct cc_err *err);
/* All that a failed call has printed on stderr (json) or at all (combined). "" when it was cut off: what it had said by
 * then is not its answer. */
const char *vk_cli_call_text(const struct vk_cli_call *call);
/* After a failed clone or restore: true, and *mode becomes copy, when the call's restore mode was refused. */
bool vk_cli_fall_back_to_copy(const struct vk_cli_call *call, const char **mode);
/* Wraps a parse error: names the program and the verb. */
void vk_cli_garbage(const struct vk_cocoon_cli *cli, const struct vk_cli_call *call, struct cc_err *err);
/* A child that could not be started. "Not found" would be read as the absence of a VM, so every cause becomes CC_IO,
 * except the caller's own TIMEOUT and CANCELED. */
int vk_cli_start_failed(const struct vk_cocoon_cli *cli, const char *verb, int rc, struct cc_err *err);
/* The options of a child: its arguments and where it runs. Streams are the caller's to fill in. */
CC_MUST_USE int vk_cli_options(struct vk_cocoon_cli *cli, struct vk_cli_call *call, struct cc_process_options *ret,
                               struct cc_err *err);
/* For a child that only serves us: it is killed when this process ends in whatever way. options: of vk_cli_options. */
void vk_cli_end_with_us(struct vk_cocoon_cli *cli, struct cc_process_options *options);
/* "exit status 1", "signal: SIGKILL". */
const char *vk_cli_exit_text(const struct cc_exit *exit, struct cc_arena *arena);

/* Trimmed; of a long text the end, where the error is. "" when there is none. */
const char *vk_cli_shown_text(const struct cc_buf *text, struct cc_arena *arena);

/* cocoon_cli.c */
CC_YIELDS int vk_cli_vm_inspect(void *ctx, const char *id_or_name, const struct vk_vm **ret, struct cc_err *err);

/* cli_detached.c */
CC_YIELDS int vk_cli_await_save(void *ctx, const char *vm_id, struct cc_err *err);
/* Waits as vk_cli_await_save does. From then until vk_cli_claim_done, that call waits for the holder. */
CC_YIELDS CC_MUST_USE int vk_cli_claim(struct vk_cocoon_cli *cli, const char *vm_id, struct vk_cli_claim *ret,
                                       struct cc_err *err);
void vk_cli_claim_done(struct vk_cli_claim *claim);
/* Runs a child with the arguments and environment of options and appends both its streams to output, at most
 * VK_CLI_ERROR_BYTES_MAX. After CANCELED or TIMEOUT the child may still be running. */
CC_YIELDS CC_MUST_USE int vk_cli_run_detached(const struct vk_cli_claim *claim,
                                              const struct cc_process_options *options, struct cc_buf *output,
                                              struct cc_exit *ret, struct cc_err *err);

/* cli_create.c */
CC_YIELDS int vk_cli_vm_run(void *ctx, const struct vk_run_options *options, const struct vk_vm **ret,
                            struct cc_err *err);
CC_YIELDS int vk_cli_vm_clone(void *ctx, const struct vk_clone_options *options, const struct vk_vm **ret,
                              struct cc_err *err);

/* cli_features.c. Until a check has succeeded, cocoon is assumed to have every feature. */
CC_YIELDS void vk_cli_check_if_unknown(struct vk_cocoon_cli *cli);
const char *vk_cli_hypervisor(void *ctx);
CC_MUST_USE int vk_cli_require(void *ctx, enum vk_feature feature, struct cc_err *err);
/* Whether `vm exec` has -i. A cocoon without it always forwards its standard input. */
CC_YIELDS CC_MUST_USE int vk_cli_has_stdin_flag(struct vk_cocoon_cli *cli, bool *ret, struct cc_err *err);
/* The value of --restore-mode for such a guest; "" = no flag. */
const char *vk_cli_restore_mode(const struct vk_cocoon_cli *cli, const char *backend, const char *os);

/* cli_save.c */
CC_YIELDS int vk_cli_hibernate_for_resume(void *ctx, const char *snapshot, const char *vm_id, const char *description,
                                          struct cc_err *err);
CC_YIELDS int vk_cli_snapshot_save_for_forks(void *ctx, const char *snapshot, const char *vm_id,
                                             const char *description, struct cc_err *err);
CC_YIELDS int vk_cli_snapshot_save(void *ctx, const char *snapshot, const char *vm_id, const char *description,
                                   struct cc_err *err);
CC_YIELDS int vk_cli_hibernate(void *ctx, const char *snapshot, const char *vm_id, const char *description,
                               struct cc_err *err);
CC_YIELDS int vk_cli_restore(void *ctx, const char *vm_id, const char *snapshot, struct cc_err *err);

/* cli_snapshots.c */
/* One `snapshot rm`; what a failed one has printed is appended to output. */
CC_YIELDS int vk_cli_snapshot_remove_once(struct vk_cocoon_cli *cli, const char *snapshot, struct cc_buf *output,
                                          struct cc_err *err);
CC_YIELDS int vk_cli_snapshot_inspect(void *ctx, const char *snapshot, struct vk_snapshot_record **ret,
                                      struct cc_err *err);
CC_YIELDS int vk_cli_snapshot_remove(void *ctx, const char *snapshot, struct cc_err *err);
CC_YIELDS int vk_cli_snapshot_list(void *ctx, struct vk_snapshot_list *ret, struct cc_err *err);
CC_YIELDS int vk_cli_image_present(void *ctx, const char *name_or_digest, bool *ret, struct cc_err *err);
CC_YIELDS int vk_cli_image_remove(void *ctx, const char *name, struct cc_err *err);
CC_YIELDS int vk_cli_collect(void *ctx, struct cc_err *err);
/* Around `vm run` and `vm clone`. The first waits for a collection to end; the second returns rc. */
CC_YIELDS CC_MUST_USE int vk_cli_begin_create(struct vk_cocoon_cli *cli, struct cc_err *err);
int vk_cli_end_create(struct vk_cocoon_cli *cli, int rc);
CC_YIELDS int vk_cli_image_pull(void *ctx, const char *ref, unsigned flags, struct cc_err *err);

/* cli_prepared.c */
void vk_cli_keep_file_times(const char *image, struct cc_process_options *options, struct cc_arena *arena);
CC_YIELDS int vk_cli_image_pull_tar(void *ctx, const char *name, const struct vk_tar_source *tar, struct cc_err *err);

/* cli_transfer.c */
CC_YIELDS int vk_cli_snapshot_export(void *ctx, const char *snapshot, struct vk_transfer **ret,
                                     struct cc_reader *ret_reader, struct cc_err *err);
CC_YIELDS int vk_cli_snapshot_import(void *ctx, const char *snapshot, struct vk_transfer **ret,
                                     struct cc_writer *ret_writer, struct cc_err *err);
bool vk_cli_has_drafts(void *ctx);
CC_YIELDS int vk_cli_draft_import(void *ctx, const char *snapshot, const char *onto, struct vk_transfer **ret,
                                  struct cc_writer *ret_writer, struct cc_err *err);
CC_YIELDS int vk_cli_image_import(void *ctx, const char *name, struct vk_transfer **ret, struct cc_writer *ret_writer,
                                  struct cc_err *err);
CC_YIELDS int vk_cli_transfer_finish(void *ctx, struct vk_transfer *transfer, struct cc_err *err);
CC_YIELDS void vk_cli_transfer_free(void *ctx, struct vk_transfer *transfer);

/* cli_events.c */
CC_YIELDS int vk_cli_watch(void *ctx, CC_YIELDS void (*handler)(void *handler_ctx, const struct vk_event *event),
                           void (*started)(void *handler_ctx), void *handler_ctx, struct cc_err *err);

#endif
