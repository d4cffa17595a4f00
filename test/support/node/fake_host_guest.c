/* The network configuration inside a guest. A clone keeps that of its source, and the real host does not repair it. */
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "runtime/guest_calls.h"
#include "support/node/fake_host_internal.h"

#define FROZEN_MS 30000 /* as in the guests of 0.7.0 */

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

void fake_host_on_agent(struct fake_host *host, fake_exec_fn fn, void *ctx) {
    host->agent = fn;
    host->agent_ctx = ctx;
}

bool fake_host_vm_is_unprepared(const struct fake_host *host, const char *id_or_name) {
    const struct fake_vm *vm = fake_vm_find(host, id_or_name);

    return vm && !vm->is_prepared;
}

static bool has_word(const char *const *argv, size_t argc, const char *prefix) {
    for (size_t i = 0; i < argc; i++) {
        if (cc_text_starts_with(argv[i], prefix))
            return true;
    }
    return false;
}

static bool is_setup(const char *const *argv, size_t argc) {
    return has_word(argv, argc, "cocoon-setup") ||
           (argc > 1 && cc_text_equal(argv[0], VK_GUEST_PROGRAM) && cc_text_equal(argv[1], "setup"));
}

static bool is_clock(const char *const *argv, size_t argc) {
    return has_word(argv, argc, "cocoon-clock") ||
           (argc > 1 && cc_text_equal(argv[0], VK_GUEST_PROGRAM) && cc_text_equal(argv[1], "clock"));
}

static bool is_trim(const char *const *argv, size_t argc) {
    return argc == 2 && cc_text_equal(argv[0], VK_GUEST_PROGRAM) && cc_text_equal(argv[1], "trim");
}

bool fake_guest_is_agent_call(const char *const *argv, size_t argc) {
    if (is_clock(argv, argc) || is_trim(argv, argc))
        return true;
    if (is_setup(argv, argc))
        return !has_word(argv, argc, "network");
    return (argc == 1 && cc_text_equal(argv[0], "true")) || (argc == 3 && cc_text_equal(argv[2], "exit"));
}

void fake_guest_ran(struct fake_vm *vm, const char *const *argv, size_t argc) {
    if (argc == 2 && cc_text_equal(argv[0], VK_GUEST_PROGRAM) && cc_text_equal(argv[1], "sync"))
        vm->frozen_until = cc_mono_add_ms(cc_now_mono(), FROZEN_MS);
    if (!is_setup(argv, argc))
        return;
    vm->frozen_until = (struct cc_mono){0};
    vm->is_prepared = true;
    if (!has_word(argv, argc, "network") || (is_firecracker(vm) && !has_word(argv, argc, "keeps-nics")))
        return;
    for (size_t i = 0; i < vm->record->nic_count; i++) {
        const struct vk_nic *nic = &vm->record->nics[i];
        char *word cc_cleanup(cc_free_p) =
            nic->is_static ? cc_xasprintf("nic=%s,%s/", nic->mac, nic->ip) : cc_xasprintf("nic=%s,,", nic->mac);

        if (!has_word(argv, argc, word))
            return;
    }
    vm->lacks_setup = false;
}
