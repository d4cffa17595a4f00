/* Children of a vk-cocoon that runs in a container: they leave the container before exec, so that VMs do not die with
 * its pod. */
#ifndef VK_RUNTIME_HOST_NAMESPACES_H
#define VK_RUNTIME_HOST_NAMESPACES_H

#include <stdint.h>

#include "base/attributes.h"
#include "base/error.h"

struct vk_host_namespaces_options {
    const char *namespaces_directory; /* NULL = /proc/1/ns: the pod needs hostPID */
    const char *cgroup_root;          /* as the host sees it; NULL = /sys/fs/cgroup */
    const char *cgroup_parent;        /* COCOON_CGROUP_PARENT; NULL or "" = cocoon.slice */
};

struct vk_host_namespaces;
/* Opens the namespaces; the error names the file. The texts are copied. */
CC_MUST_USE int vk_host_namespaces_open(const struct vk_host_namespaces_options *options,
                                        struct vk_host_namespaces **ret, struct cc_err *err);
void vk_host_namespaces_close(struct vk_host_namespaces *host); /* NULL is fine */

/* Makes the children enter this leaf of the slice instead of the runtime's, and limits its memory where the host has
 * that controller. It does not yield. After an error the children still enter the leaf. */
CC_MUST_USE int vk_host_namespaces_use_leaf(struct vk_host_namespaces *host, const char *name, int64_t memory_bytes,
                                            struct cc_err *err);

/* An absolute path of the host, as this process reaches it. The caller frees it. */
char *vk_host_path(const struct vk_host_namespaces_options *options, const char *path);

/* For cc_process_options.env: this process's environment, in which the files of registry credentials and roots that
 * only the container has are named so that the host finds them. Borrowed. */
const char *const *vk_host_namespaces_environment(const struct vk_host_namespaces *host);

/* For cc_process_options.before_exec, ctx = the handle: enters the host's cgroup, ipc, uts, net and mount namespaces
 * and moves into a leaf of the slice. Async-signal-safe; non-zero with errno set when any step failed. */
int vk_host_namespaces_enter(void *ctx);
/* The same for a program of the container: it enters only the cgroup namespace and that leaf. */
int vk_host_cgroup_enter(const struct vk_host_namespaces *host);

#endif
