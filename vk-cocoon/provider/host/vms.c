#include "provider/host/vms.h"

#include "base/alloc.h"
#include "base/text.h"
#include "network/mac.h"
#include "obs/log.h"
#include "provider/host/launch.h"

#define LEASE_RELEASE_MS 5000 /* for one MAC */
#define STARTED_FIELD " started="

/* Later releases read what this one stored: keep the format. */
char *vk_save_describe(enum vk_save kind, const char *vm_id, const char *started) {
    return cc_xasprintf("vk-cocoon %s vm=%s" STARTED_FIELD "%s", kind == VK_SAVE_FINAL ? "hibernate" : "save", vm_id,
                        started);
}

struct cc_wall vk_save_started(const char *description) {
    const char *field = strstr(cc_text_or(description, ""), STARTED_FIELD);
    const char *value = field ? field + strlen(STARTED_FIELD) : "";
    char *text cc_cleanup(cc_free_p) = cc_xstrndup(value, strcspn(value, " "));
    struct cc_wall started;

    return cc_rfc3339_parse(text, &started) ? started : (struct cc_wall){0};
}

static enum vk_save classify_as(enum vk_save kind, const char *description, const char *vm_id, const char *started) {
    char *prefix cc_cleanup(cc_free_p) = vk_save_describe(kind, vm_id, "");

    if (!cc_text_starts_with(description, prefix))
        return VK_SAVE_NONE;
    return !started || cc_text_equal(description + strlen(prefix), started) ? kind : VK_SAVE_EARLIER;
}

enum vk_save vk_save_classify(const char *marked, const char *vm_id, const char *started) {
    char *description cc_cleanup(cc_free_p) = cc_xstrdup(cc_text_or(marked, ""));

    if (cc_text_ends_with(description, VK_DESCRIPTION_HAS_ENV))
        description[strlen(description) - strlen(VK_DESCRIPTION_HAS_ENV)] = '\0';
    enum vk_save save = classify_as(VK_SAVE_FINAL, description, vm_id, started);

    return save != VK_SAVE_NONE ? save : classify_as(VK_SAVE_LIVE, description, vm_id, started);
}

int vk_snapshot_inspect(struct vk_provider *provider, const char *name, struct vk_snapshot_record **ret,
                        struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    int rc = runtime->ops->snapshot_inspect(runtime->ctx, name, ret, err);

    return rc == 0 || rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, "inspect local snapshot %s", name);
}

int vk_save_inspect(struct vk_provider *provider, const char *vm_name, const char *vm_id, const char *started,
                    enum vk_save *ret, struct cc_err *err) {
    struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;
    int rc = vk_snapshot_inspect(provider, vm_name, &record, err);

    *ret = record ? vk_save_classify(record->description, vm_id, started) : VK_SAVE_NONE;
    return rc;
}

void vk_guest_done(struct vk_guest *guest) {
    vk_vm_unref(guest->vm);
    *guest = (struct vk_guest){0};
}

bool vk_guest_is_saved(const struct vk_guest *guest) {
    return guest->vm && guest->save == VK_SAVE_FINAL;
}

int vk_guest_inspect(struct vk_provider *provider, const char *vm_name, const char *vm_id, struct vk_guest *ret,
                     struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    int rc = runtime->ops->await_save(runtime->ctx, vm_id, err);

    *ret = (struct vk_guest){0};
    if (rc == 0)
        rc = runtime->ops->inspect(runtime->ctx, vm_id, &ret->vm, err);
    if (rc != 0 && rc != CC_NOT_FOUND)
        return cc_err_wrap(err, "inspect vm %s", vm_name);
    ret->is_running = ret->vm && vk_vm_is_running(ret->vm);
    if (ret->is_running)
        return 0;
    return vk_save_inspect(provider, vm_name, vm_id, ret->vm ? ret->vm->started : NULL, &ret->save, err);
}

int vk_vm_runs(struct vk_provider *provider, const char *vm_id, bool *ret, struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    const struct vk_vm *vm = NULL;
    int rc = runtime->ops->inspect(runtime->ctx, vm_id, &vm, err);

    *ret = rc == 0 && vk_vm_is_running(vm);
    vk_vm_unref(vm);
    return rc;
}

int vk_guest_start(struct vk_entry *entry, const char *vm_name, const char *vm_id, struct cc_err *err) {
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    int rc = vk_guest_inspect(entry->provider, vm_name, vm_id, &guest, err);

    if (rc != 0 || guest.is_running)
        return rc;
    if (!guest.vm)
        return cc_err_set(err, CC_NOT_FOUND, "vm %s no longer exists", vm_name);
    return vk_launch_stopped(entry, guest.vm, vk_guest_is_saved(&guest) ? vm_name : NULL, err);
}

int vk_remove_and_verify(struct vk_provider *provider, const char *vm_id, struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    const struct vk_vm *now = NULL;
    int rc = runtime->ops->remove(runtime->ctx, vm_id, err);

    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : rc;
    rc = runtime->ops->inspect(runtime->ctx, vm_id, &now, err);
    if (rc == CC_NOT_FOUND)
        return 0;
    if (rc != 0)
        return cc_err_wrap(err, "inspect vm %s after its remove", vm_id);
    rc = cc_err_set(err, CC_PROTOCOL, "cocoon vm rm reported success and vm %s is still there in state %s", vm_id,
                    now->state);
    vk_vm_unref(now);
    return rc;
}

static void release_one(struct vk_provider *provider, const char *mac) {
    const struct vk_network *network = &provider->options.network;
    struct cc_err err = {0};
    /* The VM is gone: its leases are released even when the request was cancelled. */
    CC_SHIELD_MS(LEASE_RELEASE_MS);

    if (network->ops->release(network->ctx, mac, &err) == 0) {
        vk_count1(provider->metrics.lease_release, "ok");
        return;
    }
    vk_count1(provider->metrics.lease_release, "failed");
    cc_log_warn("dhcp lease not released, it will expire", CC_KV("mac", mac), CC_KV("error", err.msg));
}

void vk_leases_release(struct vk_provider *provider, const struct vk_vm *vm) {
    struct cc_arena arena = {0};
    struct cc_strlist macs = {0};

    if (!provider->options.network.has_release)
        return;
    vk_macs_to_release(vm, &arena, &macs);
    for (size_t i = 0; i < macs.count; i++)
        release_one(provider, macs.items[i]);
    cc_arena_done(&arena);
}
