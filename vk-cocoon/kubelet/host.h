/* What the kubelet API needs of the rest of the daemon: tracked pods, their VMs, and the CLI. */
#ifndef VK_KUBELET_HOST_H
#define VK_KUBELET_HOST_H

#include "aio/process.h"
#include "api/pod.h"
#include "base/attributes.h"
#include "base/error.h"
#include "kube/watch_cache.h"
#include "provider/provider.h"
#include "runtime/runtime.h"

struct vk_entry;
struct vk_guest_program;
struct vk_kubelet_host_ops {
    /* References to all tracked pods. */
    void (*all_pods)(void *ctx, struct cc_object_list *ret);
    /* A reference, NULL when the pod is not tracked. */
    const struct cc_pod *(*pod)(void *ctx, const char *namespace, const char *name);
    /* A reference to the pod's VM, NULL when it has none. */
    const struct vk_vm *(*vm)(void *ctx, const char *namespace, const char *name);
    /* As vk_provider_address. */
    CC_YIELDS int (*address)(void *ctx, const char *namespace, const char *name, char **ret, struct cc_err *err);
    /* As vk_cocoon_cli_exec_start, vk_cocoon_cli_logs and vk_cocoon_cli_console. */
    CC_YIELDS int (*exec_start)(void *ctx, const struct vk_exec_options *options, bool with_stdin,
                                struct cc_process **ret, struct cc_err *err);
    CC_YIELDS int (*vm_logs)(void *ctx, const char *id, int64_t lines, struct cc_buf *into, struct cc_err *err);
    CC_YIELDS int (*console)(void *ctx, const char *id, char **ret, struct cc_err *err);
    /* As vk_provider_begin_session and vk_provider_end_session. Both may be NULL. */
    CC_YIELDS int (*begin_session)(void *ctx, const char *namespace, const char *name, struct vk_entry **ret,
                                   struct cc_err *err);
    void (*end_session)(struct vk_entry *session);
    /* As vk_provider_guest_state. NULL = every guest runs. */
    enum vk_guest_state (*guest_state)(void *ctx, const char *namespace, const char *name);
    /* Whether a guest stops at the instant of its hibernate snapshot. NULL = it does not. */
    bool (*hibernates_exactly)(void *ctx);
};
struct vk_kubelet_host {
    const struct vk_kubelet_host_ops *ops;
    void *ctx;
    const struct vk_guest_program *guest_program; /* borrowed; NULL = this node has none to copy */
};

struct vk_cocoon_cli;
/* The real one. Both may be NULL for as long as the daemon starts: there are no pods then. */
struct vk_kubelet_parts {
    struct vk_provider *provider;
    struct vk_cocoon_cli *cli;
};
struct vk_kubelet_host vk_kubelet_host_of(struct vk_kubelet_parts *parts);

#endif
