/* The mounts in the records of VMs and snapshots. They are a JSON list as of api/mounts.h, in which each mount also has
 * the name of its data image (runtime/image_name.h). That name ends with the digest of the disk, so it pins the data.
 */
#ifndef VK_RUNTIME_MOUNTS_H
#define VK_RUNTIME_MOUNTS_H

#include <jansson.h>

#include "api/mounts.h"
#include "runtime/runtime.h"

/* Returns the list in a VM's config or a snapshot's record, in the arena; "" if there is none. */
const char *vk_mounts_of_config(const json_t *config, struct cc_arena *arena);
/* The same for a config as JSON text, which may be NULL. */
const char *vk_mounts_of_config_text(const char *config, struct cc_arena *arena);
/* Decodes such a list into the arena; NULL and "" are empty. PROTOCOL if it is malformed, or a mount names no data
 * image. err must not be NULL. */
CC_MUST_USE int vk_mounts_decode(const char *text, struct cc_arena *arena, struct cc_mounts *ret, struct cc_err *err);
/* UNSUPPORTED, with the remedy, unless the runtime is known to attach mounts. */
CC_MUST_USE int vk_mounts_require(const struct vk_runtime *runtime, struct cc_err *err);

#endif
