#include "merge.h"

#include "apply.h"
#include "config.h"
#include "emit.h"
#include "kernel.h"
#include "pax.h"

#define OUR_DIRECTORY ".cocoon"

struct merge {
    const struct ci_image *image;
    struct cc_buf records;
    struct ci_tree tree;
    struct ci_byte_budget budget;
    uint16_t scanned; /* layers; the boot layer follows those of the image */
    uint32_t first_source[CC_MERGE_LAYERS_MAX + 2];
    bool has_whiteouts;
    unsigned unmerged_boot_roles; /* what the cocoon CLI would find in the layers as they are */
};

static void merge_done(struct merge *merge) {
    cc_buf_done(&merge->records);
    ci_tree_done(&merge->tree);
}

static struct ci_layer *open_layer(struct merge *merge, size_t index) {
    const struct ci_image *image = merge->image;
    return ci_layer_new(index < image->layer_count ? image->layers[index] : image->boot_layer, &merge->budget);
}

static int layer_failure(const struct merge *merge, size_t index, int rc, struct cc_err *err) {
    if (index < merge->image->layer_count) {
        cc_err_wrap(err, "layer %zu of %zu", index + 1, merge->image->layer_count);
        return rc;
    }
    cc_err_wrap(err, "add the node's boot layer");
    rc = rc == CC_LIMIT ? rc : CC_IO;
    if (err)
        err->code = rc;
    return rc;
}

static bool is_existing_top_directory(const struct ci_tree *tree, const struct ci_entry *entry) {
    const struct ci_node *node = *entry->path ? ci_node_child(tree->root, entry->path) : tree->root;
    return entry->type == CI_DIRECTORY && node && node->type == CI_DIRECTORY;
}

static int scan_next_layer(struct merge *merge, struct cc_err *err) {
    size_t index = merge->scanned++;
    struct ci_layer *layer cc_cleanup(ci_layer_free_p) = open_layer(merge, index);
    uint32_t source = merge->first_source[index];
    const struct ci_entry *entry = NULL;
    int rc;
    for (; (rc = ci_layer_next(layer, &entry, err)) == 0 && entry; source++) {
        merge->has_whiteouts |= ci_is_whiteout(ci_path_name(entry->path));
        if (!ci_layer_path_is_absolute(layer))
            merge->unmerged_boot_roles |= ci_boot_role_of_entry(entry);
        /* The image's /boot keeps its attributes. */
        if (index == merge->image->layer_count && is_existing_top_directory(&merge->tree, entry))
            continue;
        rc = ci_apply(&merge->tree, entry, merge->scanned, source, err);
        if (rc < 0) {
            cc_err_wrap(err, "entry \"%.150s\"", entry->path);
            break;
        }
    }
    merge->first_source[index + 1] = source;
    return rc < 0 ? layer_failure(merge, index, rc, err) : 0;
}

/* As the last layer, it replaces a /boot that is no directory, and its kernel is the last in the output. */
static int add_boot_layer(struct merge *merge, struct cc_err *err) {
    ci_node_remove(ci_node_child(merge->tree.root, OUR_DIRECTORY));
    merge->unmerged_boot_roles = 0;
    int rc = scan_next_layer(merge, err);
    if (rc == 0 && (merge->unmerged_boot_roles != CI_BOOTABLE || !ci_node_child(merge->tree.root, OUR_DIRECTORY)))
        return cc_err_set(err, CC_IO,
                          "the node's boot layer lacks a kernel, an initrd or /" OUR_DIRECTORY "; reinstall it");
    return rc;
}

static enum cc_merge_exit verdict_of(const struct merge *merge) {
    if (!ci_tree_is_bootable(&merge->tree))
        return CC_MERGE_PLAIN;
    if (merge->has_whiteouts || merge->scanned > CC_MERGE_UNCHANGED_LAYERS_MAX ||
        merge->unmerged_boot_roles != CI_BOOTABLE)
        return CC_MERGE_MERGED;
    return CC_MERGE_UNCHANGED;
}

static int write_tree(struct merge *merge, struct ci_output *output, struct cc_err *err) {
    struct ci_emitter emitter cc_cleanup(ci_emitter_done) = {.output = output};
    merge->budget = (struct ci_byte_budget){.limit = merge->budget.limit};
    int rc = ci_emit_directories(&emitter, &merge->tree, err);
    for (size_t i = 0; rc == 0 && i < merge->scanned; i++) {
        struct ci_layer *layer cc_cleanup(ci_layer_free_p) = open_layer(merge, i);
        rc = ci_emit_files(&emitter, layer, merge->first_source[i], merge->first_source[i + 1], err);
        if (rc < 0)
            rc = layer_failure(merge, i, rc, err);
    }
    return rc;
}

static int write_records(const struct cc_buf *records, struct ci_output *output, struct cc_err *err) {
    struct ci_entry entry = {
        .type = CI_FILE, .path = OUR_DIRECTORY "/image", .size = (int64_t)records->len, .attributes.mode = 0644};
    int rc = ci_pax_begin(output, &entry, err);
    return rc < 0 ? rc : ci_output_write(output, records->data, records->len, err);
}

int ci_merge(const struct ci_image *image, struct ci_limits limits, struct ci_output *output, enum cc_merge_exit *ret,
             struct cc_err *err) {
    struct merge merge cc_cleanup(merge_done) = {.image = image, .budget.limit = limits.bytes};
    ci_tree_init(&merge.tree, limits);
    cc_buf_init(&merge.records, CC_MERGE_CONFIG_BYTES_MAX);
    int rc = ci_config_read(image->config, &merge.records, err);
    if (rc < 0)
        cc_err_wrap(err, "image config");
    while (rc == 0 && merge.scanned < image->layer_count)
        rc = scan_next_layer(&merge, err);
    if (rc < 0)
        return rc;
    *ret = verdict_of(&merge);
    if (*ret == CC_MERGE_UNCHANGED)
        return 0;
    if (*ret == CC_MERGE_PLAIN)
        rc = add_boot_layer(&merge, err);
    if (rc == 0)
        rc = write_tree(&merge, output, err);
    if (rc == 0 && *ret == CC_MERGE_PLAIN)
        rc = write_records(&merge.records, output, err);
    return rc < 0 ? rc : ci_pax_end(output, err);
}

int ci_merge_data(const struct ci_image *image, struct ci_limits limits, struct ci_output *output, struct cc_err *err) {
    struct merge merge cc_cleanup(merge_done) = {.image = image, .budget.limit = limits.bytes};
    int rc = 0;
    ci_tree_init(&merge.tree, limits);
    while (rc == 0 && merge.scanned < image->layer_count)
        rc = scan_next_layer(&merge, err);
    if (rc == 0)
        rc = write_tree(&merge, output, err);
    return rc < 0 ? rc : ci_pax_end(output, err);
}
