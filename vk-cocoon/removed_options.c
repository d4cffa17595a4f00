#include "removed_options.h"

#include "base/alloc.h"

static const struct {
    const char *name, *instead;
} removed[] = {
    {"COCOON_K8S_BURST", "the limit is fixed"},
    {"COCOON_K8S_QPS", "the limit is fixed"},
    {"SNAPSHOT_CHECKPOINT_READ_BACK", "checkpoints always read reused packs back once a day"},
    {"SNAPSHOT_FORMAT", "snapshots are always incremental"},
    {"SNAPSHOT_MEMORY_BUDGET_MIB", "a push spools only a few packs"},
    {"SNAPSHOT_ZSTD_LEVEL", "snapshots are always compressed"},
    {"VK_CLOUD_IMAGE_PASSWORD", "root always gets a random password in a cloud image"},
    {"VK_GUEST_DNS_NXDOMAIN", "a denied name always gets NXDOMAIN"},
    {"VK_GUEST_ISOLATE_NAMESPACES", "VK_GUEST_NETWORK=Enforce always isolates namespaces"},
    {"VK_GUEST_PROTECT_HOST", "VK_GUEST_NETWORK=Enforce always protects the host, apart from VK_GUEST_ALLOW"},
    {"VK_NFT_BIN", "rules are always sent to the kernel directly"},
    {"VK_ORPHAN_POLICY", "a VM without a pod is always kept and reported"},
    {"VK_PEER_ALLOW_PLAINTEXT", "transfers between nodes always use mutual TLS"},
};

int vk_refuse_removed_options(const struct vk_environment *environment, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *names = NULL;
    size_t first = 0;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(removed); i++) {
        if (!*vk_environment_text(environment, removed[i].name))
            continue;
        first = names ? first : i;
        names = names ? cc_arena_printf(&arena, "%s, %s", names, removed[i].name) : removed[i].name;
    }
    return names ? cc_err_set(err, CC_INVALID, "%s has been removed, and %s; unset %s", removed[first].name,
                              removed[first].instead, names)
                 : CC_OK;
}
