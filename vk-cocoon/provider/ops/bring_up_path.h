/* Which way a pod gets its VM. Pure. */
#ifndef VK_PROVIDER_OPS_BRING_UP_PATH_H
#define VK_PROVIDER_OPS_BRING_UP_PATH_H

#include "meta/keys.h"
#include "meta/vm_spec.h"

enum vk_path { VK_PATH_RESTORE, VK_PATH_FROM_DIR, VK_PATH_FORK, VK_PATH_RUN, VK_PATH_CLONE };
/* *ret_dir: in the arena, "" = none. INVALID when the directory is malformed or contradicts the spec. */
CC_MUST_USE int vk_path_choose(const struct cc_vm_spec *spec, const char *clone_from_dir, bool is_restore,
                               struct cc_arena *arena, enum vk_path *ret_path, const char **ret_dir,
                               struct cc_err *err);

#endif
