#include "tree.h"

#include <inttypes.h>
#include <search.h>
#include <string.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/assert.h"

void ci_nodes_add(struct ci_nodes *nodes, struct ci_node *node) {
    if (nodes->count == nodes->capacity) {
        nodes->capacity = 2 * nodes->capacity + 16;
        nodes->items = cc_xrealloc(nodes->items, nodes->capacity * sizeof(struct ci_node *));
    }
    nodes->items[nodes->count++] = node;
}

void ci_nodes_done(struct ci_nodes *nodes) {
    free(nodes->items);
}

/* The keys of `children` point to the names inside the nodes. */
static struct ci_node *node_of(char *key) {
    return cc_container_of(key, struct ci_node, name);
}

static int compare_keys(const void *a, const void *b) {
    return strcmp(a, b);
}

static struct ci_node *new_node(const char *name, enum ci_type type) {
    size_t bytes = strlen(name) + 1;
    struct ci_node *node = cc_xcalloc(1, offsetof(struct ci_node, name) + bytes);
    memcpy(node->name, name, bytes);
    node->type = (uint8_t)type;
    if (type == CI_DIRECTORY) {
        node->directory = CC_NEW(struct ci_directory);
        node->directory->attributes.mode = 0755;
    }
    return node;
}

static void free_by_key(void *key) {
    struct ci_node *node = node_of(key);
    if (node->type == CI_DIRECTORY) {
        tdestroy(node->directory->children, free_by_key);
        free(node->directory->attributes.xattrs);
        free(node->directory);
    } else {
        free(node->target);
    }
    free(node);
}

void ci_tree_init(struct ci_tree *tree, struct ci_limits limits) {
    *tree = (struct ci_tree){.root = new_node("", CI_DIRECTORY), .limits = limits};
}

void ci_tree_done(struct ci_tree *tree) {
    free_by_key(tree->root->name);
}

static int charge(struct ci_tree *tree, size_t bytes, struct cc_err *err) {
    tree->index_bytes += (int64_t)bytes;
    if (tree->index_bytes > tree->limits.index_bytes)
        return cc_err_set(err, CC_LIMIT, "the image has more than %" PRId64 " MiB of names and attributes",
                          tree->limits.index_bytes >> 20);
    return 0;
}

int ci_tree_add(struct ci_tree *tree, struct ci_node *parent, const char *name, enum ci_type type, const char *target,
                struct ci_node **ret, struct cc_err *err) {
    struct ci_directory *above = parent->directory;
    size_t path_bytes = above->path_bytes + strlen(name) + 1;
    if (path_bytes > CI_PATH_BYTES)
        return cc_err_set(err, CC_LIMIT, "the resolved path is longer than %d bytes", CI_PATH_BYTES - 1);
    if (above->depth == CI_DEPTH_MAX)
        return cc_err_set(err, CC_LIMIT, "the path has more than %d components", CI_DEPTH_MAX);
    int rc = charge(tree, strlen(name) + (target ? strlen(target) : 0), err);
    if (rc < 0)
        return rc;
    struct ci_node *node = *ret = new_node(name, type);
    node->parent = parent;
    if (type == CI_DIRECTORY) {
        node->directory->depth = (uint16_t)(above->depth + 1);
        node->directory->path_bytes = (uint16_t)path_bytes;
        if (above->attributes.mode & S_ISGID) {
            node->directory->attributes.mode |= S_ISGID;
            node->directory->attributes.gid = above->attributes.gid;
        }
    } else if (target) {
        node->target = cc_xstrdup(target);
    }
    char **key = tsearch(node->name, &above->children, compare_keys);
    cc_assert(key && *key == node->name);
    return 0;
}

int ci_tree_set_attributes(struct ci_tree *tree, struct ci_directory *directory, const struct ci_attributes *attributes,
                           struct cc_err *err) {
    size_t bytes = attributes->xattr_bytes;
    free(directory->attributes.xattrs);
    directory->attributes = *attributes;
    directory->attributes.xattrs = bytes ? memcpy(cc_xmalloc(bytes), attributes->xattrs, bytes) : NULL;
    return charge(tree, bytes, err);
}

void ci_node_remove(struct ci_node *node) {
    if (!node)
        return;
    tdelete(node->name, &node->parent->directory->children, compare_keys);
    free_by_key(node->name);
}

struct ci_node *ci_node_child(const struct ci_node *node, const char *name) {
    char **key = node->type == CI_DIRECTORY ? tfind(name, &node->directory->children, compare_keys) : NULL;
    return key ? node_of(*key) : NULL;
}

static void collect(const void *key, VISIT visit, void *into) {
    if (visit == postorder || visit == leaf)
        ci_nodes_add(into, node_of(*(char *const *)key));
}

void ci_node_children(const struct ci_node *node, struct ci_nodes *into) {
    if (node->type == CI_DIRECTORY)
        twalk_r(node->directory->children, collect, into);
}

void ci_node_path(const struct ci_node *node, struct ci_path *ret) {
    if (!node->parent) {
        ci_path_clear(ret);
        return;
    }
    ci_node_path(node->parent, ret);
    int rc = ci_path_push(ret, node->name, strlen(node->name), NULL);
    cc_assert(rc == 0);
}
