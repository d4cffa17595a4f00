#include "provider/guest/windows.h"

#include "base/alloc.h"
#include "base/buf.h"
#include "base/text.h"
#include "obs/log.h"
#include "provider/guest/static_address.h"
#include "provider/host/launch.h"
#include "provider/publish/endpoint.h"
#include "provider/state/transition.h"

#define IPCONFIG_MS 20000
#define GUEST_OUTPUT_BYTES_MAX ((size_t)16 * 1024)

/* -PresentOnly: a ghost device would make the disable fail first. */
static const char windows_script[] = "$x=Get-PnpDevice -Class Net -PresentOnly;$x|Disable-PnpDevice -Confirm:$false;"
                                     "$x|Enable-PnpDevice -Confirm:$false";

static const char *const no_op[] = {"cmd", "/c", "exit"};

static void setup_command(const struct vk_setup_request *request, struct cc_arena *arena,
                          struct vk_setup_command *ret) {
    static const char *const argv[] = {"powershell", "-nop", "-c", windows_script};

    (void)request;
    *ret = (struct vk_setup_command){.argv = argv,
                                     .argc = CC_ARRAY_LENGTH(argv),
                                     .hint = cc_arena_printf(arena, "powershell -nop -c '%s'", windows_script)};
}

static char *last_line(const char *output) {
    char *text cc_cleanup(cc_free_p) = cc_text_trim(output);
    const char *line = strrchr(text, '\n');

    return cc_text_trim(line ? line + 1 : text);
}

static int ipconfig(struct vk_entry *entry, const char *verb, struct cc_err *err) {
    const struct vk_runtime *runtime = &entry->provider->options.runtime;
    char *command cc_cleanup(cc_free_p) = cc_xasprintf("ipconfig %s", verb);
    const char *const argv[] = {"cmd", "/c", command, NULL};
    struct vk_exec_options options = {.vm_id = entry->vm->id, .argv = argv, .argc = 3};
    struct cc_buf output cc_cleanup(cc_buf_done);
    int exit_code = 0, rc;
    CC_DEADLINE_MS(IPCONFIG_MS);

    cc_buf_init(&output, GUEST_OUTPUT_BYTES_MAX);
    rc = runtime->ops->exec(runtime->ctx, &options, &output, &exit_code, err);
    if (rc != 0)
        return cc_err_wrap(err, "%s in the guest", command);
    if (exit_code == 0)
        return 0;
    char *line cc_cleanup(cc_free_p) = last_line(output.data);

    return cc_err_set(err, CC_IO, "%s in the guest: exit code %d%s%s", command, exit_code, *line ? ": " : "", line);
}

static int renew_lease(struct vk_entry *entry, struct cc_err *err) {
    return ipconfig(entry, "/renew", err);
}

static void try_renew(struct vk_entry *entry) {
    struct cc_err err = {0};

    if (renew_lease(entry, &err) != 0)
        cc_log_warn("dhcp renewal in the guest failed", CC_KV("vm", entry->vm->id), CC_KV("error", err.msg));
}

static int drop_nic(struct vk_entry *entry, struct cc_err *err) {
    const struct vk_runtime *runtime = &entry->provider->options.runtime;
    struct cc_metric *phases = entry->provider->metrics.hibernate;
    struct cc_err release = {0};
    int rc = vk_runtime_require(runtime, VK_FEATURE_NICS, err);

    if (rc != 0)
        return rc;
    rc = ipconfig(entry, "/release", &release);
    vk_count3(phases, entry->namespace, "dhcp_release", rc == 0 ? "ok" : "failed");
    if (rc != 0)
        cc_log_warn("dhcp release in the guest failed", CC_KV("vm", entry->vm->id), CC_KV("error", release.msg));
    rc = runtime->ops->resize_nics(runtime->ctx, entry->vm->id, 0, err);
    vk_count3(phases, entry->namespace, "netresize", rc == 0 ? "ok" : "failed");
    if (rc == 0)
        return 0;
    /* The guest gets its address back even when the request was cancelled. */
    CC_SHIELD_MS(IPCONFIG_MS);

    try_renew(entry);
    return cc_err_wrap(err, "drop nics of vm %s", entry->vm->id);
}

static void restore_nic(struct vk_entry *entry) {
    const struct vk_runtime *runtime = &entry->provider->options.runtime;
    const struct vk_vm *now = NULL;
    struct cc_err err = {0};
    CC_SHIELD_MS(VK_NIC_ROLLBACK_MS);

    if (vk_launch_add_nic(entry, &err) != 0) {
        cc_log_error("nic could not be given back", CC_KV("vm", entry->vm->id), CC_KV("error", err.msg));
        return;
    }
    /* The new NIC has a new MAC. If that cannot be read, the old record is better than none. */
    if (runtime->ops->inspect(runtime->ctx, entry->vm->id, &now, &err) == 0)
        vk_entry_update_vm(entry, now);
    else
        cc_log_warn("nic record not refreshed", CC_KV("vm", entry->vm->id), CC_KV("error", err.msg));
    vk_vm_unref(now);
    try_renew(entry);
    vk_endpoint_show(entry);
}

static bool ensure_nic(struct vk_entry *entry) {
    const struct vk_runtime *runtime = &entry->provider->options.runtime;
    const struct vk_vm *now = NULL;
    int rc = runtime->ops->inspect(runtime->ctx, entry->vm->id, &now, NULL);
    bool lacks = rc == 0 && vk_vm_is_running(now) && now->nic_count == 0 && cc_text_is_empty(now->mac);

    /* A rollback whose inspect failed has kept the record of the NIC before. */
    if (rc == 0 && !lacks && !cc_text_equal(now->mac, entry->vm->mac)) {
        vk_entry_update_vm(entry, now);
        vk_endpoint_show(entry);
    }
    vk_vm_unref(now);
    if (!lacks)
        return rc == 0 || rc == CC_NOT_FOUND;
    cc_log_warn("guest without a nic, giving it one", CC_KV("pod", entry->key), CC_KV("vm", entry->vm->id));
    restore_nic(entry);
    return false;
}

#define EVERY_WINDOWS_GUEST                                                                                            \
    .control = VK_CONTROL_FULL, .agent_check = {.argv = no_op, .argc = CC_ARRAY_LENGTH(no_op)},                        \
    .setup_command = setup_command, .needs_addresses = vk_static_address_applies,                                      \
    .set_addresses = vk_static_address_set, .renew_lease = renew_lease

const struct vk_guest_type vk_windows_guest = {EVERY_WINDOWS_GUEST};
const struct vk_guest_type vk_windows_hotplug_guest = {EVERY_WINDOWS_GUEST, .drop_nic = drop_nic,
                                                       .restore_nic = restore_nic, .ensure_nic = ensure_nic};
