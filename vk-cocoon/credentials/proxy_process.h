/* HAProxy as a child process with haproxy.cfg. It runs as VK_PROXY_UID and ends with this process. It inherits all its
 * files and sockets, so nothing is on disk and its admin socket has no address. */
#ifndef VK_CREDENTIALS_PROXY_PROCESS_H
#define VK_CREDENTIALS_PROXY_PROCESS_H

#include "aio/loop.h"
#include "credentials/plan.h"
#include "runtime/host_namespaces.h"

#define VK_PROXY_COMMAND_MS 20000

struct vk_proxy_process;
struct vk_proxy_options {
    struct cc_loop *loop;
    const struct cc_strlist *headers;       /* that credentials may use */
    CC_NO_YIELD void (*on_exit)(void *ctx); /* it has ended, and is not being freed */
    void *ctx;
    const struct vk_host_namespaces_options *namespaces; /* to leave a container's cgroup; NULL = it stays in ours */
};

/* The path of haproxy, on PATH or in /usr/sbin, or NULL. The caller frees it. */
char *vk_proxy_find_program(void);
/* Returns when it responds to commands. Its tables are empty. */
CC_YIELDS CC_MUST_USE int vk_proxy_process_start(const struct vk_proxy_options *options, struct vk_proxy_process **ret,
                                                 struct cc_err *err);
/* Kills it. NULL is fine. */
CC_YIELDS void vk_proxy_process_free(struct vk_proxy_process *process);
bool vk_proxy_process_has_ended(const struct vk_proxy_process *process);
/* The name of that table in commands. Borrowed. */
const char *vk_proxy_process_table(const struct vk_proxy_process *process, enum vk_proxy_table table);
/* The admin socket has no status codes: the response must contain `expected`, or be an empty line if that is NULL.
 * Errors quote neither the command nor the response, which may hold a key. */
CC_YIELDS CC_MUST_USE int vk_proxy_process_call(struct vk_proxy_process *process, const char *command,
                                                const char *expected, struct cc_err *err);

#endif
