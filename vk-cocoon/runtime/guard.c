#include "runtime/guard.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/qemu_excess.h"
#include "meta/qemu_layout.h"
#include "meta/runtime.h"
#include "runtime/cli_internal.h"

#define RESULT_BYTES_MAX 65536

static bool applies(void *ctx CC_UNUSED, const struct vk_vm *vm) {
    return cc_hypervisor_is_cocoon_qemu(vm->hypervisor) && vm->pid > 0 && strchr(vm->console, '/');
}

static bool has_excess(void *ctx CC_UNUSED, const struct vk_vm *vm) {
    char *directory cc_cleanup(cc_free_p) = cc_xstrndup(vm->console, (size_t)(strrchr(vm->console, '/') - vm->console));

    return cc_qemu_excess_of((struct cc_qemu_guest){vm->pid, directory, vm->memory_bytes, vm->storage_bytes}) !=
           CC_QEMU_EXCESS_NONE;
}

static bool is_limited(void *ctx CC_UNUSED, const struct vk_vm *vm) {
    return cc_qemu_is_limited(vm->pid);
}

static enum vk_stop parse_stop(const char *text) {
    if (cc_text_equal(text, CC_QEMU_STOP_FROZEN))
        return VK_STOP_FROZEN;
    if (cc_text_equal(text, CC_QEMU_STOP_NO_SPACE))
        return VK_STOP_DISK_FULL;
    return cc_text_equal(text, CC_QEMU_STOP_DISK_ERROR) ? VK_STOP_DISK_ERROR : VK_STOP_NONE;
}

static int check(void *ctx, const char *vm_id, struct vk_guard_result *ret, struct cc_err *err) {
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);
    const char *const words[] = {"vm", "check", vm_id};
    json_t *result cc_cleanup(cc_json_decref_p) = NULL;

    vk_cli_call_init(&call, "vm check", vm_id);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(words); i++)
        cc_strlist_add(&call.arguments.words, call.arguments.arena, words[i]);
    int rc = vk_cli_run_json(ctx, &call, RESULT_BYTES_MAX, err);

    if (rc == 0)
        rc = cc_json_parse(call.out.data, call.out.len, RESULT_BYTES_MAX, &result, err);
    if (rc != 0)
        return rc;
    *ret = (struct vk_guard_result){parse_stop(cc_json_text(result, CC_QEMU_CHECK_STOP)),
                                    cc_json_bool(result, CC_QEMU_CHECK_LIMITED)};
    return 0;
}

struct vk_guard vk_cli_guard_port(struct vk_cocoon_cli *cli) {
    static const struct vk_guard_ops ops = {applies, has_excess, is_limited, check};

    return (struct vk_guard){&ops, cli};
}
