#include "provider/host/local_snapshots.h"

#include "base/alloc.h"
#include "meta/keys.h"
#include "obs/log.h"
#include "provider/host/pending_checks.h"
#include "provider/host/snapshot_cache.h"
#include "provider/state/tasks.h"

#define LOCAL_REMOVE_MS 10000

const char *vk_snapshot_keeper(void *provider, const char *name) {
    if (vk_check_retains(provider, name))
        return "a pending read-back";
    return vk_cache_awaits_forks(provider, name) ? "the forks that have yet to clone it" : NULL;
}

struct removal {
    struct vk_provider *provider;
    char *name;
    bool is_gone;
};

static int remove_local(void *argument, struct cc_err *err) {
    struct removal *removal = argument;
    struct cc_err failure = {0};
    CC_SHIELD_MS(LOCAL_REMOVE_MS);

    cc_ignore(err, "whoever cannot live with a leftover looks at is_gone");
    removal->is_gone = vk_snapshot_remove(removal->provider, removal->name, &failure) == 0;
    if (!removal->is_gone)
        cc_log_warn("local snapshot not removed", CC_KV("snapshot", removal->name), CC_KV("error", failure.msg));
    return 0;
}

int vk_baseline_remove(struct vk_provider *provider, const char *vm_name, struct cc_err *err) {
    char *baseline cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", CC_FORK_PREFIX, vm_name);
    int rc = vk_snapshot_remove(provider, baseline, err);

    return rc == 0 ? 0 : cc_err_wrap(err, "drop fork baseline %s of an earlier vm", baseline);
}

int vk_lone_baseline_remove(struct vk_provider *provider, const char *vm_name, struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    struct vk_snapshot_record *copy cc_cleanup(vk_snapshot_record_free_p) = NULL;
    int rc = runtime->ops->snapshot_inspect(runtime->ctx, vm_name, &copy, err);

    if (rc == CC_NOT_FOUND)
        return vk_baseline_remove(provider, vm_name, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "inspect local snapshot %s", vm_name);
}

int vk_local_snapshots_remove(struct vk_provider *provider, const char *vm_name, struct cc_err *err) {
    struct removal removals[2] = {{.provider = provider, .name = cc_xstrdup(vm_name)},
                                  {.provider = provider, .name = cc_xasprintf("%s%s", CC_FORK_PREFIX, vm_name)}};
    struct cc_group group;
    int rc = 0;
    CC_SHIELD_MS(2 * LOCAL_REMOVE_MS);

    /* Both are waited for: a create that follows must not race them. */
    cc_group_init(&group, 0);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(removals); i++)
        cc_ignore(cc_group_go(&group, "snapshot rm", remove_local, &removals[i], NULL), "logged by the member");
    cc_ignore(cc_group_wait(&group, NULL), "logged by the members");
    for (size_t i = 0; i < CC_ARRAY_LENGTH(removals); i++) {
        if (!removals[i].is_gone)
            rc = cc_err_set(err, CC_UNAVAILABLE, "local snapshot %s of a vm that is gone is still there",
                            removals[i].name);
        free(removals[i].name);
    }
    return rc;
}

int vk_stale_copy_remove(struct vk_provider *provider, const char *vm_name, struct cc_err *err) {
    struct removal copy = {.provider = provider, .name = cc_xstrdup(vm_name)};
    CC_DEADLINE_MS(LOCAL_REMOVE_MS);
    int rc = vk_baseline_remove(provider, vm_name, err);

    if (rc == 0)
        cc_ignore(remove_local(&copy, NULL), "logged there");
    free(copy.name);
    return rc;
}

static void remove_in_task(void *argument) {
    struct removal *removal = argument;

    cc_ignore(remove_local(removal, NULL), "logged there");
}

static void removal_free(void *argument) {
    struct removal *removal = argument;

    free(removal->name);
    free(removal);
}

void vk_snapshot_remove_later(struct vk_provider *provider, const char *name) {
    struct removal *removal = CC_NEW(struct removal);

    *removal = (struct removal){.provider = provider, .name = cc_xstrdup(name)};
    vk_task_start(provider, "snapshot removal", remove_in_task, removal, removal_free);
}
