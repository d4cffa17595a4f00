#include "provider/ops/boot_wait.h"

#include "base/text.h"
#include "provider/guest/linux.h"
#include "provider/guest/windows.h"
#include "provider/host/vms.h"

#define AGENT_CALL_MS 20000
#define AGENT_PAUSE_MS 1000

CC_YIELDS static bool is_booting(struct vk_provider *provider, const char *vm_id, const char *os) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    const struct vk_setup_command *check =
        cc_text_equal(os, "windows") ? &vk_windows_guest.agent_check : &vk_linux_guest.agent_check;
    const struct vk_exec_options options = {.vm_id = vm_id, .argv = check->argv, .argc = check->argc};
    struct cc_err err = {0};
    bool is_running = false;
    int code = 0;
    CC_DEADLINE_MS(AGENT_CALL_MS);

    if (runtime->ops->exec(runtime->ctx, &options, NULL, &code, &err) == 0 && code == 0)
        return false;
    return vk_vm_runs(provider, vm_id, &is_running, &err) != 0 || is_running;
}

void vk_boot_await(struct vk_provider *provider, const char *vm_id, const char *os) {
    CC_DEADLINE_MS(VK_BOOT_WAIT_MS);

    while (is_booting(provider, vm_id, os) && cc_sleep_ms(AGENT_PAUSE_MS, NULL) == 0)
        continue;
}
