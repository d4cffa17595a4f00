#include "qemu_check.h"

#include <string.h>

#include "api/node.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/host_fitness.h"
#include "meta/platform.h"
#include "obs/log.h"
#include "runtime/cli_platform.h"
#include "runtime/old_qemu.h"

#define READ_MS 10000

/* A failed request keeps the last result. */
CC_YIELDS static bool has_label(struct vk_qemu_check *check) {
    struct cc_kube_ref ref = {.resource = &cc_node_resource, .namespace = "", .name = check->node};
    json_t *node cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err err = {0};

    CC_DEADLINE_MS(READ_MS);
    int rc = cc_kube_get(check->kube, &ref, &node, &err);

    if (rc == 0 || rc == CC_NOT_FOUND)
        check->has_label =
            cc_text_equal(cc_json_text(cc_json_path(node, "metadata", "labels", NULL), CC_KEY_ALLOW_EMULATION), "true");
    else if (rc != CC_CANCELED)
        cc_log_warn("the label that allows emulation could not be read", CC_KV("error", err.msg));
    return check->has_label;
}

/* The CPU model of new guests, if the host cannot provide it; else NULL. */
static const char *find_unusable_model(const char *platform, struct cc_arena *arena) {
    struct cc_strlist traits = cc_platform_parse(platform, arena);

    for (size_t i = 0; i < traits.count; i++) {
        if (!cc_text_starts_with(traits.items[i], CC_TRAIT_BOOT_MODEL))
            continue;
        const char *model = traits.items[i] + strlen(CC_TRAIT_BOOT_MODEL);

        return cc_strlist_has(&traits, cc_arena_printf(arena, CC_TRAIT_MODEL "%s", model)) ? NULL : model;
    }
    return NULL;
}

CC_YIELDS static struct vk_node_condition examine(struct vk_qemu_check *check, const char *root,
                                                  struct cc_arena *arena) {
    const struct vk_cli_check *cli = check->cli_check;
    const char *obstacle = cc_arena_strdup(arena, cli->features.kvm_obstacle);
    bool emulates = cc_text_equal(cli->features.hypervisor, "qemu-tcg");
    bool may_emulate = !check->requires_kvm || has_label(check);
    const char *model = find_unusable_model(vk_cli_platform(cli->cli), arena);

    /* Reason NoCPUModel (VMHostReady, False): The host cannot provide `node.cpuModel`, or QEMU refuses the CPU that
     * guests would get. */
    /* Reason Emulated (VMHostReady, True): cocoon-qemu emulates new guests. */
    /* Reason OldQEMU (VMHostReady, True): Some guests run on the QEMU of an earlier host image. */
    vk_cli_platform_allow_emulation(cli->cli, may_emulate);
    if (!cli->has_result)
        return (struct vk_node_condition){
            "False", "NoHypervisor", cc_arena_printf(arena, "the runtime could not be checked: %s", cli->failure.msg)};
    if (emulates && !may_emulate)
        return (struct vk_node_condition){
            "False", "NoKVM",
            cc_arena_printf(arena,
                            "KVM is not available: %s. To allow emulation, which is slow and no security boundary, run "
                            "`kubectl label node %s " CC_KEY_ALLOW_EMULATION "=true`",
                            obstacle, check->node)};
    if (model)
        return (struct vk_node_condition){
            "False", "NoCPUModel",
            cc_arena_printf(arena,
                            "this host cannot provide the CPU model %s; set node.cpuModel (COCOON_QEMU_CPU_MODEL) to "
                            "host, or to a model in this Node's labels " CC_TRAIT_LABEL_PREFIX CC_TRAIT_MODEL "*",
                            model)};
    if (*cli->features.cpu_obstacle)
        return (struct vk_node_condition){
            "False", "NoCPUModel",
            cc_arena_printf(arena,
                            "%s; set node.cpuModel (COCOON_QEMU_CPU_MODEL) to a model in this Node's "
                            "labels " CC_TRAIT_LABEL_PREFIX CC_TRAIT_MODEL "*",
                            cli->features.cpu_obstacle)};
    int count = vk_old_qemu_count(root, cli->binary);
    const char *old = count > 0 ? cc_arena_printf(arena, "%d guest(s) still run on an older QEMU", count) : "";

    if (emulates)
        return (struct vk_node_condition){
            "True", CC_HOST_REASON_EMULATED,
            cc_arena_printf(arena, "guests are emulated, which is slow and no security boundary: %s%s%s", obstacle,
                            *old ? ". " : "", old)};
    return (struct vk_node_condition){*old ? "True" : NULL, CC_HOST_REASON_OLD_QEMU, old};
}

struct vk_node_condition vk_qemu_check_run(struct vk_qemu_check *check, const char *root, struct cc_arena *arena) {
    struct vk_node_condition found = examine(check, root, arena);

    vk_cocoon_cli_refuse_boots(check->cli_check->cli, cc_text_equal(found.status, "False") ? found.message : NULL);
    return found;
}
