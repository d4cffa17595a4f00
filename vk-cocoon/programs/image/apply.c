#include "apply.h"

#include <inttypes.h>
#include <string.h>

#define WHITEOUT_PREFIX ".wh."
#define OPAQUE_MARKER ".wh..wh..opq"

/* A resolved path: its longest part that exists, and the rest. */
struct place {
    struct ci_node *node;
    struct ci_path missing;
    int symlinks;
};

bool ci_is_whiteout(const char *name) {
    return strncmp(name, WHITEOUT_PREFIX, strlen(WHITEOUT_PREFIX)) == 0;
}

static int count_entry(struct ci_tree *tree, struct cc_err *err) {
    if (++tree->entries > tree->limits.entries)
        return cc_err_set(err, CC_LIMIT, "the image has more than %" PRId64 " entries", tree->limits.entries);
    return 0;
}

static int walk(struct ci_tree *tree, struct place *place, const char *path, const char *end, struct cc_err *err);

static int step(struct ci_tree *tree, struct place *place, const char *name, size_t length, struct cc_err *err) {
    if (++tree->steps > tree->limits.steps)
        return cc_err_set(err, CC_LIMIT, "the image's paths take more than %" PRId64 " steps to resolve",
                          tree->limits.steps);
    bool exists = place->missing.length == 0;
    if (exists && length == 2 && memcmp(name, "..", 2) == 0 && place->node->parent)
        place->node = place->node->parent;
    int rc = ci_path_push(&place->missing, name, length, err);
    struct ci_node *child = rc == 0 && exists ? ci_node_child(place->node, place->missing.text) : NULL;
    if (!child)
        return rc;
    ci_path_clear(&place->missing);
    if (child->type != CI_SYMLINK) {
        place->node = child;
        return 0;
    }
    if (++place->symlinks > CI_SYMLINKS_MAX)
        return cc_err_set(err, CC_LIMIT, "the path leads through more than %d symbolic links", CI_SYMLINKS_MAX);
    if (child->target[0] == '/')
        place->node = tree->root;
    return walk(tree, place, child->target, strchr(child->target, '\0'), err);
}

static int walk(struct ci_tree *tree, struct place *place, const char *path, const char *end, struct cc_err *err) {
    int rc = 0;
    while (rc == 0 && path < end) {
        size_t length = strcspn(path, "/");
        rc = step(tree, place, path, length, err);
        path += length + 1;
    }
    return rc;
}

/* Follows symbolic links as if the tree were the root file system. */
static int resolve_parent(struct ci_tree *tree, const char *path, struct place *ret, struct cc_err *err) {
    ret->node = tree->root;
    ret->symlinks = 0;
    ci_path_clear(&ret->missing);
    return walk(tree, ret, path, ci_path_name(path), err);
}

static int make_directories(struct ci_tree *tree, struct place *place, struct cc_err *err) {
    if (place->node->type != CI_DIRECTORY)
        return cc_err_set(err, CC_PROTOCOL, "its parent \"%.100s\" is not a directory", place->node->name);
    int rc = 0;
    for (char *rest = place->missing.text; rc == 0 && rest && *rest;) {
        rc = count_entry(tree, err);
        if (rc == 0)
            rc = ci_tree_add(tree, place->node, strsep(&rest, "/"), CI_DIRECTORY, NULL, &place->node, err);
    }
    return rc;
}

static void prune(struct ci_node *node, uint16_t layer);

/* Once for each layer is enough, and keeps repeated whiteouts from taking quadratic time. */
static void prune_children(struct ci_node *node, uint16_t layer) {
    if (node->type != CI_DIRECTORY || node->directory->pruned_in == layer)
        return;
    node->directory->pruned_in = layer;
    struct ci_nodes children cc_cleanup(ci_nodes_done) = {0};
    ci_node_children(node, &children);
    for (size_t i = 0; i < children.count; i++)
        prune(children.items[i], layer);
}

/* A whiteout spares what its own layer has written, wherever it stands in the archive. */
static void prune(struct ci_node *node, uint16_t layer) {
    if (node && node->layer == layer)
        prune_children(node, layer);
    else
        ci_node_remove(node);
}

static int apply_whiteout(const struct place *parent, const char *marker, uint16_t layer, struct cc_err *err) {
    const char *name = marker + strlen(WHITEOUT_PREFIX);
    if (!*name || strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
        return cc_err_set(err, CC_PROTOCOL, "the whiteout names no file");
    if (parent->missing.length)
        return 0;
    if (strcmp(marker, OPAQUE_MARKER) == 0)
        prune_children(parent->node, layer);
    else
        prune(ci_node_child(parent->node, name), layer);
    return 0;
}

static int add_hard_link(struct ci_tree *tree, struct ci_node *parent, const struct ci_entry *entry,
                         struct ci_node **ret, struct cc_err *err) {
    struct place place;
    int rc = resolve_parent(tree, entry->target, &place, err);
    if (rc < 0)
        return rc;
    const struct ci_node *linked = place.missing.length ? NULL : ci_node_child(place.node, ci_path_name(entry->target));
    if (!linked || linked->type == CI_DIRECTORY)
        return cc_err_set(err, CC_PROTOCOL, "the hard link's target \"%.150s\" %s", entry->target,
                          linked ? "is a directory" : "does not exist");
    rc = ci_tree_add(tree, parent, ci_path_name(entry->path), linked->type, linked->target, ret, err);
    if (rc == 0)
        (*ret)->source = linked->source;
    return rc;
}

/* Only a directory over a directory keeps what was there. */
static int put(struct ci_tree *tree, struct ci_node *parent, const struct ci_entry *entry, uint32_t source,
               struct ci_node **ret, struct cc_err *err) {
    const char *name = ci_path_name(entry->path);
    *ret = *name ? ci_node_child(parent, name) : tree->root;
    if (*ret && (*ret)->type == CI_DIRECTORY && entry->type == CI_DIRECTORY)
        return 0;
    if (!*name)
        return cc_err_set(err, CC_PROTOCOL, "the root must be a directory");
    ci_node_remove(*ret);
    if (entry->type == CI_HARD_LINK)
        return add_hard_link(tree, parent, entry, ret, err);
    int rc = ci_tree_add(tree, parent, name, entry->type, entry->target, ret, err);
    if (rc == 0)
        (*ret)->source = source;
    return rc;
}

int ci_apply(struct ci_tree *tree, const struct ci_entry *entry, uint16_t layer, uint32_t source, struct cc_err *err) {
    struct place parent;
    int rc = count_entry(tree, err);
    if (rc == 0)
        rc = resolve_parent(tree, entry->path, &parent, err);
    if (rc != 0)
        return rc;
    const char *name = ci_path_name(entry->path);
    if (ci_is_whiteout(name))
        return apply_whiteout(&parent, name, layer, err);
    struct ci_node *node = NULL;
    rc = make_directories(tree, &parent, err);
    if (rc == 0)
        rc = put(tree, parent.node, entry, source, &node, err);
    if (rc == 0 && entry->type == CI_DIRECTORY)
        rc = ci_tree_set_attributes(tree, node->directory, &entry->attributes, err);
    for (; rc == 0 && node && node->layer != layer; node = node->parent)
        node->layer = layer;
    return rc;
}
