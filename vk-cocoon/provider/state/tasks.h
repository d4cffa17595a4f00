/* The provider's fibers. They are cancelled and joined when it is freed. */
#ifndef VK_PROVIDER_STATE_TASKS_H
#define VK_PROVIDER_STATE_TASKS_H

#include "provider/state/context.h"

/* Runs run(take_arg), then free_arg(take_arg) unless that is NULL. Returns the fiber, valid until run returns. NULL
 * when the provider is stopping or there are too many fibers; take_arg is freed then too. */
struct cc_fiber *vk_task_start(struct vk_provider *provider, const char *name, CC_YIELDS void (*run)(void *arg),
                               void *take_arg, void (*free_arg)(void *arg));
bool vk_task_is_running(const struct vk_provider *provider, CC_YIELDS void (*run)(void *arg));
/* The same for the task with that argument; NULL = any. */
bool vk_task_is_running_for(const struct vk_provider *provider, CC_YIELDS void (*run)(void *arg), const void *arg);
CC_YIELDS void vk_tasks_stop(struct vk_provider *provider);

#endif
