#include "runtime/qemu_description.h"

#include <stdio.h>

#include "base/json.h"
#include "base/text.h"
#include "meta/mounts.h"
#include "meta/platform.h"
#include "meta/qemu_description.h"
#include "meta/runtime.h"

#define ONLY_IN_THE_CLI (VK_FEATURE_NICS | VK_FEATURE_PASSWORD | VK_FEATURE_CLONE_PULL)

/* The texts reach the Node's status, so a cut must not split a character. */
static void copy_printable(const json_t *document, const char *key, char *into, size_t capacity) {
    const char *text = cc_text_or(cc_json_text(document, key), "");
    size_t bytes = 0;

    while (bytes < capacity - 1 && text[bytes] >= ' ' && text[bytes] <= '~')
        bytes++;
    snprintf(into, capacity, "%.*s", (int)bytes, text);
}

int vk_qemu_description_parse(const char *text, size_t bytes, struct cc_arena *arena, struct vk_cli_features *ret,
                              const char **ret_platform, struct cc_err *err) {
    json_t *document cc_cleanup(cc_json_decref_p) = NULL;

    if (cc_json_parse(text, bytes, VK_QEMU_DESCRIPTION_BYTES_MAX, &document, NULL) != 0)
        return cc_err_set(err, CC_PROTOCOL, "it printed no JSON document; install the cocoon-qemu of this release");
    const char *platform = cc_platform_union(cc_json_text(document, CC_QEMU_PLATFORM), NULL, arena);
    struct vk_cli_features features = {
        .missing = ONLY_IN_THE_CLI | (cc_json_bool(document, CC_QEMU_LIMITS_CPU) ? 0 : VK_FEATURE_CPU_LIMITS),
        .can_share = cc_json_bool(document, CC_QEMU_SHARES),
        .has_drafts = cc_json_bool(document, CC_QEMU_DRAFTS),
        .rows_without_flag = UINT64_MAX,
    };

    copy_printable(document, CC_QEMU_VERSION, features.version, sizeof features.version);
    copy_printable(document, CC_QEMU_HYPERVISOR, features.hypervisor, sizeof features.hypervisor);
    copy_printable(document, CC_QEMU_KVM_OBSTACLE, features.kvm_obstacle, sizeof features.kvm_obstacle);
    copy_printable(document, CC_QEMU_CPU_OBSTACLE, features.cpu_obstacle, sizeof features.cpu_obstacle);
    if (!cc_hypervisor_is_cocoon_qemu(features.hypervisor) || !*platform)
        return cc_err_set(err, CC_PROTOCOL, "its description lacks the hypervisor or the platform");
    *ret = features;
    /* The runtime does not list this trait itself, since an agent that ignores mounts would pass it on to its Node. */
    *ret_platform = cc_platform_union(platform, cc_json_bool(document, CC_QEMU_MOUNTS) ? CC_TRAIT_MOUNTS : NULL, arena);
    return 0;
}
