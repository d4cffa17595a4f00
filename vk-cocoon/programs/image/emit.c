#include "emit.h"

#include <stdlib.h>
#include <string.h>

#include "apply.h"
#include "kernel.h"
#include "pax.h"

void ci_emitter_done(struct ci_emitter *emitter) {
    ci_nodes_done(&emitter->files);
}

static int emit_directory(struct ci_emitter *emitter, const struct ci_node *node, struct ci_path *scratch,
                          struct cc_err *err) {
    ci_node_path(node, scratch);
    struct ci_entry entry = {.type = CI_DIRECTORY, .path = scratch->text, .attributes = node->directory->attributes};
    int rc = ci_pax_begin(emitter->output, &entry, err);
    struct ci_nodes children cc_cleanup(ci_nodes_done) = {0};
    ci_node_children(node, &children);
    for (size_t i = 0; rc == 0 && i < children.count; i++) {
        struct ci_node *child = children.items[i];
        if (child->type != CI_DIRECTORY)
            ci_nodes_add(&emitter->files, child);
        else if (!ci_is_whiteout(child->name)) /* such as .wh..wh.plnk, which layers from aufs imply */
            rc = emit_directory(emitter, child, scratch, err);
    }
    return rc;
}

/* A total order, so that the output does not depend on qsort. */
static int compare_files(const void *left, const void *right) {
    const struct ci_node *a = *(struct ci_node *const *)left, *b = *(struct ci_node *const *)right;
    if (a->source != b->source)
        return a->source < b->source ? -1 : 1;
    /* The first name gets the content, and the cocoon CLI ignores a kernel that is a hard link. */
    int order = (int)ci_boot_role_of_node(b) - (int)ci_boot_role_of_node(a);
    for (; order == 0 && a != b; a = a->parent, b = b->parent)
        order = strcmp(a->name, b->name);
    return order;
}

int ci_emit_directories(struct ci_emitter *emitter, const struct ci_tree *tree, struct cc_err *err) {
    struct ci_path scratch;
    int rc = emit_directory(emitter, tree->root, &scratch, err);
    if (emitter->files.count)
        qsort(emitter->files.items, emitter->files.count, sizeof(struct ci_node *), compare_files);
    return rc;
}

static uint32_t next_source(const struct ci_emitter *emitter) {
    return emitter->written < emitter->files.count ? emitter->files.items[emitter->written]->source : UINT32_MAX;
}

/* Writes the layer's current entry under all the names that it has in the tree. */
static int emit_file(struct ci_emitter *emitter, struct ci_layer *layer, struct ci_entry entry, struct cc_err *err) {
    uint32_t source = next_source(emitter);
    /* To overlayfs this device is a whiteout, so a container would not see it either. */
    if (entry.type == CI_CHARACTER_DEVICE && entry.major == 0 && entry.minor == 0) {
        while (next_source(emitter) == source)
            emitter->written++;
        return 0;
    }
    struct ci_path first, other;
    ci_node_path(emitter->files.items[emitter->written++], &first);
    entry.path = first.text;
    int rc = ci_pax_begin(emitter->output, &entry, err);
    if (rc == 0)
        rc = ci_layer_copy(layer, emitter->output, err);
    struct ci_entry link = {
        .type = CI_HARD_LINK, .path = other.text, .target = first.text, .attributes = entry.attributes};
    link.attributes.xattr_bytes = 0;
    while (rc == 0 && next_source(emitter) == source) {
        ci_node_path(emitter->files.items[emitter->written++], &other);
        rc = ci_pax_begin(emitter->output, &link, err);
    }
    return rc;
}

int ci_emit_files(struct ci_emitter *emitter, struct ci_layer *layer, uint32_t first, uint32_t end,
                  struct cc_err *err) {
    int rc = 0;
    for (uint32_t source = first; rc == 0 && next_source(emitter) < end; source++) {
        const struct ci_entry *entry = NULL;
        rc = ci_layer_next(layer, &entry, err);
        if (rc < 0)
            return rc;
        bool is_wanted = source == next_source(emitter);
        /* A malformed sparse file can make libarchive skip more or fewer bytes than it reads. */
        if (!entry || (is_wanted && entry->type != emitter->files.items[emitter->written]->type))
            return cc_err_set(err, CC_PROTOCOL, "damaged tar archive: its entries overlap");
        if (is_wanted)
            rc = emit_file(emitter, layer, *entry, err);
    }
    return rc;
}
