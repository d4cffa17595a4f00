#include "provider/state/tasks.h"

#include <utlist.h>

#include "base/alloc.h"
#include "obs/log.h"

struct vk_task {
    struct vk_task *prev, *next;
    struct vk_provider *provider;
    struct cc_fiber *fiber;
    CC_YIELDS void (*run)(void *arg);
    void (*free_arg)(void *arg);
    void *arg;
};

static void task_free(struct vk_task *task) {
    if (task->free_arg)
        task->free_arg(task->arg);
    free(task);
}

static void run_task(void *argument) {
    struct vk_task *task = argument;

    task->run(task->arg);
    DL_DELETE(task->provider->tasks, task);
    cc_fiber_detach(task->fiber); /* NULL when vk_tasks_stop has taken the handle to join it */
    task_free(task);
}

struct cc_fiber *vk_task_start(struct vk_provider *provider, const char *name, CC_YIELDS void (*run)(void *arg),
                               void *take_arg, void (*free_arg)(void *arg)) {
    struct vk_task *task = CC_NEW(struct vk_task);

    *task = (struct vk_task){.provider = provider, .run = run, .free_arg = free_arg, .arg = take_arg};
    task->fiber = provider->is_stopping ? NULL : cc_fiber_start(provider->loop, name, run_task, task);
    if (task->fiber) {
        DL_APPEND(provider->tasks, task);
        return task->fiber;
    }
    if (!provider->is_stopping)
        cc_log_error("background work could not be started: too many fibers", CC_KV("task", name));
    task_free(task);
    return NULL;
}

bool vk_task_is_running_for(const struct vk_provider *provider, CC_YIELDS void (*run)(void *arg), const void *arg) {
    for (const struct vk_task *task = provider->tasks; task; task = task->next) {
        if (task->run == run && (!arg || task->arg == arg))
            return true;
    }
    return false;
}

bool vk_task_is_running(const struct vk_provider *provider, CC_YIELDS void (*run)(void *arg)) {
    return vk_task_is_running_for(provider, run, NULL);
}

void vk_tasks_stop(struct vk_provider *provider) {
    provider->is_stopping = true;
    for (struct vk_task *task = provider->tasks; task; task = task->next)
        cc_fiber_cancel(task->fiber);
    while (provider->tasks)
        cc_fiber_join(cc_take(provider->tasks->fiber));
}
