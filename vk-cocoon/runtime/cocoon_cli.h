/* The runtime port over the `cocoon` CLI. */
#ifndef VK_RUNTIME_COCOON_CLI_H
#define VK_RUNTIME_COCOON_CLI_H

#include "aio/process.h"
#include "runtime/cli_help.h"
#include "runtime/host_namespaces.h"
#include "runtime/runtime.h"

struct vk_cocoon_cli;
struct vk_cocoon_cli_options {
    const char *binary;         /* VK_COCOON_BIN; borrowed */
    const char *restore_mode;   /* VK_RESTORE_MODE: auto, copy or mmap; borrowed */
    const char *root_directory; /* COCOON_ROOT_DIR, which must exist; NULL = /var/lib/cocoon; borrowed */
    bool saves_only;            /* VK_HIBERNATE_METHOD=save: hibernate gives CC_UNSUPPORTED */
    /* VK_DEFAULT_NETWORK, for a run that names none: a CNI configuration; "auto" = cocoon-net's where the host has it;
     * NULL or "" = cocoon's choice. Borrowed. */
    const char *default_network;
    int64_t ask_ms;     /* how long a question may take that cocoon answers from its records; 0 = 60 s */
    int64_t silence_ms; /* how long an export may send nothing before it is given up; 0 = 10 min */
    /* VK_HOST_NAMESPACES; NULL = children stay where we are. Borrowed until free. When the namespaces
     * cannot be opened, every call fails with that error. */
    const struct vk_host_namespaces_options *host_namespaces;
};
struct vk_cocoon_cli *vk_cocoon_cli_new(const struct vk_cocoon_cli_options *options);
void vk_cocoon_cli_free(struct vk_cocoon_cli *cli);
struct vk_runtime vk_cocoon_cli_port(struct vk_cocoon_cli *cli);
/* The port's `run` fails with UNAVAILABLE and a copy of this reason, until a call with NULL. */
void vk_cocoon_cli_refuse_boots(struct vk_cocoon_cli *cli, const char *reason);

#define VK_CLI_INSTALL "install cocoon v0.6.2 or later"
#define VK_CLI_OBSTACLE_BYTES 512
struct vk_cli_features {
    char version[VK_CLI_VERSION_BYTES], hypervisor[VK_CLI_VERSION_BYTES], kvm_obstacle[VK_CLI_OBSTACLE_BYTES];
    char cpu_obstacle[VK_CLI_OBSTACLE_BYTES];
    unsigned missing;                                 /* mask of enum vk_feature */
    bool can_share;                                   /* `--share` and `vm compact` of cocoon-qemu */
    bool has_drafts;                                  /* `snapshot import --draft` and `--onto` */
    uint64_t rows_without_command, rows_without_flag; /* for vk_cli_describe_missing */
};
/* "`vm logs` (kubectl logs fails), ..." for the missing features in the mask `wanted` that users notice, or "". */
const char *vk_cli_describe_missing(const struct vk_cli_features *features, unsigned wanted, struct cc_arena *arena);
/* Asks the runtime what it can do; later calls of the port follow the result. An error leaves *ret, the last result
 * and the host's traits as they were. */
CC_YIELDS CC_MUST_USE int vk_cocoon_cli_check(struct vk_cocoon_cli *cli, struct vk_cli_features *ret,
                                              struct cc_err *err);

/* For the kubelet API: a guest command with its streams as pipes. The caller reads both outputs, waits and
 * frees; the exit is translated by vk_exec_code_of. INVALID, before anything is spawned, for an empty VM id or command.
 */
CC_YIELDS CC_MUST_USE int vk_cocoon_cli_exec_start(struct vk_cocoon_cli *cli, const struct vk_exec_options *options,
                                                   bool with_stdin, struct cc_process **ret, struct cc_err *err);
/* Exit status, or 128 + signal. */
int vk_exec_code_of(const struct cc_exit *exit);
/* Asks cocoon where the VM's console is now. *ret: a path for this process, the caller's to free; "" = cocoon names
 * none. */
CC_YIELDS CC_MUST_USE int vk_cocoon_cli_console(struct vk_cocoon_cli *cli, const char *id, char **ret,
                                                struct cc_err *err);
/* The VMM's log, not the guest's; lines <= 0: 200. Appends; more than the buffer takes is LIMIT. */
CC_YIELDS CC_MUST_USE int vk_cocoon_cli_logs(struct vk_cocoon_cli *cli, const char *id, int64_t lines,
                                             struct cc_buf *into, struct cc_err *err);

#endif
