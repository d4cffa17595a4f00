#include "runtime/cli_platform.h"

#ifdef __x86_64__
#include <cpuid.h>
#endif

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/platform.h"
#include "meta/runtime.h"
#include "runtime/cli_internal.h"
#include "runtime/cli_records.h"

static const char *platform_of_cocoon_cli(struct cc_arena *arena) {
    unsigned vendor[4] = {0};
#ifdef __x86_64__
    __get_cpuid(0, &(unsigned){0}, &vendor[0], &vendor[2], &vendor[1]);
#endif
    return cc_platform_union(CC_TRAIT_CLI, cc_arena_printf(arena, CC_TRAIT_VENDOR "%s", (const char *)vendor), arena);
}

void vk_cli_platform_update(struct vk_cocoon_cli *cli, const char *of_qemu) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *own = of_qemu ? of_qemu : platform_of_cocoon_cli(&arena);

    free(cli->platform);
    free(cli->platform_with_emulation);
    cli->platform = cc_xstrdup(own);
    cli->platform_with_emulation = cc_xstrdup(of_qemu ? cc_platform_union(own, CC_TRAIT_EMULATION, &arena) : own);
}

void vk_cli_platform_allow_emulation(struct vk_cocoon_cli *cli, bool is_allowed) {
    cli->allows_emulation = is_allowed;
}

const char *vk_cli_platform(void *ctx) {
    const struct vk_cocoon_cli *cli = ctx;

    return cli->allows_emulation ? cli->platform_with_emulation : cli->platform;
}

int vk_cli_snapshot_platform(void *ctx, const char *snapshot, const char *directory, struct cc_arena *arena,
                             const char **ret, struct cc_err *err) {
    const char *own = cc_text_or(vk_cli_platform(ctx), "");
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);
    json_t *record cc_cleanup(cc_json_decref_p) = NULL;

    vk_cli_call_init(&call, "disk inspect", cc_text_or(directory, snapshot));
    *ret = "";
    if (!cc_hypervisor_is_cocoon_qemu(own))
        return 0;
    int rc = vk_arguments_disk_inspect(&call.arguments, snapshot, directory, err);

    if (rc == 0)
        rc = vk_cli_ask_json(ctx, &call, VK_RECORD_BYTES_MAX, err);
    if (rc == 0)
        rc = cc_json_parse(call.out.data, call.out.len, VK_RECORD_BYTES_MAX, &record, err);
    if (rc == 0)
        *ret = cc_json_text_dup(record, "platform", arena);
    return rc;
}
