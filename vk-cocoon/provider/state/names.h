/* The VM names of this host: VMs of pods, orphans that the next create adopts, and names that may be taken. No function
 * yields; what they return is borrowed until the next change. */
#ifndef VK_PROVIDER_STATE_NAMES_H
#define VK_PROVIDER_STATE_NAMES_H

#include <uthash.h>

#include "provider/state/context.h"

struct vk_named {
    UT_hash_handle hh;
    char *name;
    const struct vk_vm *vm; /* a reference; may be NULL */
    bool suspect;           /* a clone or run of this name failed in a way that may have left a VM */
    struct cc_wall tried;   /* when the first of those began: a VM that was made since is theirs */
    bool watched;           /* a stale create is being watched */
    bool occupied;          /* by a VM that is not to be adopted: its remove or its create has not ended */
};

/* NULL when absent, unless make is set. */
struct vk_named *vk_named_find(struct vk_provider *provider, const char *name, bool make);
const struct vk_vm *vk_named_get(struct vk_provider *provider, const char *name);
void vk_named_put(struct vk_provider *provider, const struct vk_vm *vm);
/* Only when the name is that of this VM. */
void vk_named_drop(struct vk_provider *provider, const char *name, const char *vm_id);
/* Frees the name when nothing is known about it. */
void vk_named_prune(struct vk_provider *provider, const char *name);
void vk_names_free(struct vk_provider *provider);

#endif
