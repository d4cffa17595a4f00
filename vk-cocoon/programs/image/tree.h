/* The names of the merged file system, in memory. Only directories keep their attributes here: any other node refers
 * to the entry that made it, which is read again for the output. So a file costs about 100 bytes. */
#ifndef CI_TREE_H
#define CI_TREE_H

#include "entry.h"
#include "path.h"

struct ci_directory {
    void *children; /* of tsearch(3): balanced, whatever names an image chooses */
    struct ci_attributes attributes;
    uint16_t depth, path_bytes;
    uint16_t pruned_in; /* the layer that last removed all that lower layers had put below it */
};

struct ci_node {
    struct ci_node *parent; /* NULL for the root */
    union {
        struct ci_directory *directory;
        char *target; /* of a symbolic link, else NULL */
    };
    uint32_t source; /* the number of its entry, counted through all layers; hard links share it */
    uint16_t layer;  /* the last that wrote it, or anything below it; from 1 */
    uint8_t type;    /* enum ci_type, but never CI_HARD_LINK */
    char name[];
};

/* Owns its nodes. */
struct ci_tree {
    struct ci_node *root;
    struct ci_limits limits;
    int64_t entries, index_bytes, steps; /* used so far; a removal returns nothing */
};

/* Borrowed nodes; starts zeroed. */
struct ci_nodes {
    struct ci_node **items;
    size_t count, capacity;
};
void ci_nodes_add(struct ci_nodes *nodes, struct ci_node *node);
void ci_nodes_done(struct ci_nodes *nodes);

void ci_tree_init(struct ci_tree *tree, struct ci_limits limits);
void ci_tree_done(struct ci_tree *tree);
/* Adds a node to a directory that has none of that name, and copies the strings. A new directory has the attributes
 * that root's mkdir(2) would give it in 1970. target: NULL except for a symbolic link. LIMIT. */
CC_MUST_USE int ci_tree_add(struct ci_tree *tree, struct ci_node *parent, const char *name, enum ci_type type,
                            const char *target, struct ci_node **ret, struct cc_err *err);
/* Copies them. LIMIT. */
CC_MUST_USE int ci_tree_set_attributes(struct ci_tree *tree, struct ci_directory *directory,
                                       const struct ci_attributes *attributes, struct cc_err *err);

/* Frees a node other than the root, with all below it. NULL is fine. */
void ci_node_remove(struct ci_node *node);
/* NULL when there is none, or `node` is no directory. */
struct ci_node *ci_node_child(const struct ci_node *node, const char *name);
/* Appends them in the order of their names. A node that is no directory has none. */
void ci_node_children(const struct ci_node *node, struct ci_nodes *into);
void ci_node_path(const struct ci_node *node, struct ci_path *ret);

#endif
