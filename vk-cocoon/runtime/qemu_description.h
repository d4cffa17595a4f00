/* Reads how cocoon-qemu describes itself and its host (meta/qemu_description.h). Pure. */
#ifndef VK_RUNTIME_QEMU_DESCRIPTION_H
#define VK_RUNTIME_QEMU_DESCRIPTION_H

#include "runtime/cocoon_cli.h"

#define VK_QEMU_DESCRIPTION_BYTES_MAX ((size_t)64 * 1024)

/* *ret_platform lives in the arena. PROTOCOL: the text is no such document, or lacks the hypervisor or the platform.
 * An error leaves the results alone. */
CC_MUST_USE int vk_qemu_description_parse(const char *text, size_t bytes, struct cc_arena *arena,
                                          struct vk_cli_features *ret, const char **ret_platform, struct cc_err *err);

#endif
