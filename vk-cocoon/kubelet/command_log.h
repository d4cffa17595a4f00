/* The output of a pod's command, which its guest keeps. */
#ifndef VK_KUBELET_COMMAND_LOG_H
#define VK_KUBELET_COMMAND_LOG_H

#include "kubelet/host.h"
#include "runtime/guest_calls.h"

#define VK_COMMAND_LOG_BYTES_MAX ((size_t)2 << 20) /* of one read; command.sh keeps less */

/* Initializes *ret (caller cc_buf_done) with what follows the cursor, and moves the cursor. It is empty while no
 * command has started. Ends with the scope's deadline. */
CC_YIELDS CC_MUST_USE int vk_command_log_read(const struct vk_kubelet_host *host, const struct vk_vm *vm,
                                              struct vk_log_cursor *cursor, struct cc_buf *ret, struct cc_err *err);

#endif
