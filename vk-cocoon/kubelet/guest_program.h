/* Starts a streaming verb of cocoon-guest: `session`, `terminal` or `connect`. A Linux guest with its own init gets a
 * copy of the program through the same exec, the first time that one is needed.
 *
 * The first byte of output is "+" if the verb is ready, or "-" if it is unavailable. A "?" before it asks for the copy.
 */
#ifndef VK_KUBELET_GUEST_PROGRAM_H
#define VK_KUBELET_GUEST_PROGRAM_H

#include <time.h>

#include "kubelet/exec.h"
#include "runtime/guest_calls.h"

#define VK_GUEST_PROGRAM_BYTES_MAX ((size_t)16 << 20)
#define VK_GUEST_PROGRAM_START_MS 120000

struct vk_guest_program {
    const char *bytes;
    size_t count;
    const char *digest; /* names the copy */
    int fd;             /* of the mapped file */
    struct timespec modified;
};
/* Maps `cocoon-guest` from the directory of this program until the process ends; *ret is in the arena. Blocks.
 * NOT_FOUND, LIMIT, IO. */
CC_MUST_USE int vk_guest_program_load(struct cc_arena *arena, const struct vk_guest_program **ret, struct cc_err *err);

/* The caller frees *ret, which is NULL after an error.
 * UNSUPPORTED: this guest cannot run the verb. UNAVAILABLE or TIMEOUT: the guest was not reached. */
CC_YIELDS CC_MUST_USE int vk_guest_program_start(const struct vk_kubelet_host *host,
                                                 const struct vk_session_target *target, const struct vk_vm *vm,
                                                 const char *verb, struct cc_words words, struct cc_process **ret,
                                                 struct cc_err *err);

#endif
