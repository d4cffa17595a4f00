#include "store/sizes.h"

#include "base/json.h"
#include "base/text.h"
#include "meta/vm_name.h"
#include "oci/image_reads.h"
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

static int64_t memory_in(const json_t *options, const char *list) {
    const json_t *quantity = cc_json_path(options, "resources", list, "memory", NULL);

    return json_is_integer(quantity) ? json_integer_value(quantity) : cc_resource_units(json_string_value(quantity));
}

int op_specified_size(const struct cc_kube *kube, const struct cc_cocoonsnapshot *snapshot, const char *pod_name,
                      struct cc_guest_size *ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_kube_ref ref = {&cc_cocoonsnapshot_resource, snapshot->base.meta.namespace,
                                    snapshot->base.meta.name, NULL};
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_get(kube, &ref, &json, err);
    const json_t *spec = cc_json_path(json, "status", "setSpec", NULL);
    const json_t *options = cc_json_member(spec, "agent"), *toolboxes = cc_json_member(spec, "toolboxes");

    for (size_t i = 0; i < json_array_size(toolboxes); i++) {
        const char *name = cc_json_text_dup(json_array_get(toolboxes, i), "name", &arena);

        if (cc_text_equal(cc_toolbox_pod_name(snapshot->status.set_name, name, &arena), pod_name))
            options = json_array_get(toolboxes, i);
    }
    int64_t request = memory_in(options, "requests");

    *ret = cc_guest_size_make(request > 0 ? request : memory_in(options, "limits"), 0);
    return rc == CC_NOT_FOUND ? 0 : rc;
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
    const struct cc_registry images = cc_registry_for_images(registry);
    int rc = op_stored_read(&images, repository, cc_text_or(tag, CC_TAG_LATEST), &stored, err);

    if (rc != 0 || !stored.manifest)
        return unless_lasting(rc);
    cc_snapshot_owner_parse(&stored.manifest->annotations, &owner);
    if (!cc_text_starts_with(repository, "vk-"))
        cc_snapshot_owner_drop_uids(&owner);
    /* A guest's snapshot without an owner may be of any namespace. */
    if (cc_snapshot_clone_refusal(&owner, user, &arena) ||
        (!*owner.namespace && cc_text_starts_with(repository, "vk-")))
        return 0;
    return op_stored_size(registry, repository, &stored, ret, err);
}
