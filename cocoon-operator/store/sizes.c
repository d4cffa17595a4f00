#include "store/sizes.h"

#include "base/text.h"
#include "oci/reference.h"
#include "oci/snapshot_config.h"

/* The copy or the pull of the snapshot reports these errors, and a node may have a local copy. */
static int unless_lasting(int rc) {
    return rc == CC_NOT_FOUND || rc == CC_DENIED || rc == CC_INVALID || rc == CC_PROTOCOL || rc == CC_LIMIT ||
                   rc == CC_UNSUPPORTED
               ? 0
               : rc;
}

int op_stored_size(const struct cc_registry *registry, const char *repository, const struct op_stored *stored,
                   struct cc_guest_size *ret, struct cc_err *err) {
    struct cc_snapshot_config config = {0};

    *ret = cc_guest_size_parse(op_stored_annotation(stored, CC_ANNOTATION_GUEST_SIZE));
    if (ret->memory_bytes > 0)
        return 0;
    int rc = stored->manifest ? cc_snapshot_read_config(registry, repository, stored->manifest, &config, err) : 0;

    *ret = cc_guest_size_make(config.memory, config.cpu);
    return unless_lasting(rc);
}

int op_template_size(const struct cc_registry *registry, const struct cc_snapshot_owner *user, const char *image,
                     struct cc_guest_size *ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    struct cc_snapshot_owner owner;
    const char *repository, *tag;

    *ret = cc_guest_size_make(0, 0);
    if (!cc_ref_is_relative(image))
        return 0;
    cc_ref_split(image, &arena, &repository, &tag);
    int rc = op_stored_read(registry, repository, cc_text_or(tag, CC_TAG_LATEST), &stored, err);

    if (rc != 0 || !stored.manifest)
        return unless_lasting(rc);
    cc_snapshot_owner_parse(&stored.manifest->annotations, &owner);
    /* A guest's snapshot without an owner may be of any namespace. */
    if (cc_snapshot_clone_refusal(&owner, user, &arena) ||
        (!*owner.namespace && cc_text_starts_with(repository, "vk-")))
        return 0;
    return op_stored_size(registry, repository, &stored, ret, err);
}
