#include "removed_options.h"

#include "base/alloc.h"

static const struct {
    const char *name, *instead;
} removed[] = {
    {"COCOON_K8S_BURST", "the limit is fixed"},
    {"COCOON_K8S_QPS", "the limit is fixed"},
    {"VK_ORPHAN_POLICY", "a VM without a pod is always kept and reported"},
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
