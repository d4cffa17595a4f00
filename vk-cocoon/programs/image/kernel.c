#include "kernel.h"

#include <fnmatch.h>
#include <string.h>

static unsigned role_of_name(const char *name) {
    if (fnmatch("*.old", name, 0) == 0)
        return 0;
    if (fnmatch("vmlinuz*", name, 0) == 0)
        return CI_KERNEL;
    return fnmatch("initrd.img*", name, 0) == 0 ? CI_INITRD : 0;
}

unsigned ci_boot_role_of_entry(const struct ci_entry *entry) {
    const char *name = ci_path_name(entry->path);
    bool is_searched = name == entry->path || fnmatch("boot/*", entry->path, FNM_PATHNAME) == 0;
    return entry->type == CI_FILE && is_searched ? role_of_name(name) : 0;
}

unsigned ci_boot_role_of_node(const struct ci_node *node) {
    if (node->type != CI_FILE)
        return 0;
    int depth = node->parent->directory->depth;
    return depth == 0 || (depth == 1 && strcmp(node->parent->name, "boot") == 0) ? role_of_name(node->name) : 0;
}

bool ci_tree_is_bootable(const struct ci_tree *tree) {
    struct ci_nodes candidates cc_cleanup(ci_nodes_done) = {0};
    ci_node_children(tree->root, &candidates);
    const struct ci_node *boot = ci_node_child(tree->root, "boot");
    if (boot)
        ci_node_children(boot, &candidates);
    unsigned roles = 0;
    for (size_t i = 0; i < candidates.count; i++)
        roles |= ci_boot_role_of_node(candidates.items[i]);
    return roles == CI_BOOTABLE;
}
