/* The network configuration inside a guest. A clone keeps that of its source, and the real host does not repair it. */
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "support/node/fake_host_internal.h"

void fake_host_require_setup(struct fake_host *host, bool on) {
    host->requires_setup = on;
}

void fake_host_set_static_nics(struct fake_host *host, bool on) {
    host->has_static_nics = on;
}

bool fake_host_vm_lacks_setup(const struct fake_host *host, const char *id_or_name) {
    const struct fake_vm *vm = fake_vm_find(host, id_or_name);

    return vm && vm->lacks_setup;
}

void fake_host_set_up_guest(struct fake_host *host, const char *id_or_name) {
    struct fake_vm *vm = fake_vm_find(host, id_or_name);

    if (vm)
        vm->lacks_setup = false;
}

static bool is_firecracker(const struct fake_vm *vm) {
    return cc_text_equal(vm->record->hypervisor, "firecracker");
}

void fake_guest_cloned(const struct fake_host *host, struct fake_vm *vm, const char *os) {
    const struct vk_vm *record = vm->record;

    vm->lacks_setup = host->requires_setup && !cc_text_equal(os, "windows") &&
                      (is_firecracker(vm) || (record->nic_count > 0 && record->nics[0].is_static));
}

static bool has_setting(const char *script, const char *name, const char *value) {
    char *setting cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", name, value);

    return strstr(script, setting) != NULL;
}

void fake_guest_ran(struct fake_vm *vm, const char *const *argv, size_t argc) {
    const char *script = argv[argc - 1];

    if (!cc_text_equal(argv[0], "sh") || !strstr(script, "systemctl restart systemd-networkd"))
        return;
    for (size_t i = 0; i < vm->record->nic_count; i++) {
        const struct vk_nic *nic = &vm->record->nics[i];

        if (is_firecracker(vm) && !has_setting(script, " address ", nic->mac))
            return;
        if (nic->is_static && !has_setting(script, "Address=", nic->ip) && !strstr(script, "cloud-init init"))
            return;
    }
    vm->lacks_setup = false;
}
