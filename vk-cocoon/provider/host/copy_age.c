#include "provider/host/copy_age.h"

#include "base/text.h"
#include "oci/reference.h"
#include "oci/snapshot_config.h"
#include "provider/host/vms.h"

bool vk_manifest_is_unusable(struct vk_provider *provider, const char *vm_name, const char *reference) {
    struct cc_err why = {0};
    int rc = cc_snapshot_check_blobs(vk_registry(provider), vm_name, reference, &why);

    return cc_snapshot_is_unusable(rc, &why);
}

CC_YIELDS static bool was_pushed_here(struct vk_provider *provider, const char *vm_name, const char *reference) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strmap annotations = {0};
    char digest[CC_DIGEST_BYTES];
    bool is_present = false;
    int rc = cc_registry_describe(vk_registry(provider), vm_name, reference, &arena, &is_present, &annotations, digest,
                                  &(struct cc_err){0});

    return rc == 0 && is_present &&
           cc_text_equal(cc_strmap_text(&annotations, CC_ANNOTATION_FROM_NODE), provider->options.node_name);
}

/* Every save replaces the copy, so that is no older than anything this node has pushed. */
int vk_committed_identify(struct vk_provider *provider, const char *vm_name, const struct vk_committed *committed,
                          const struct vk_snapshot_record *copy, struct cc_arena *arena,
                          struct cc_snapshot_identity *ret, struct cc_err *err) {
    int rc = cc_snapshot_identify(vk_registry(provider), vm_name, committed->reference, arena, ret, err);

    if (rc != CC_PROTOCOL || !copy || !committed->has_saved ||
        !was_pushed_here(provider, vm_name, committed->reference) ||
        !vk_manifest_is_unusable(provider, vm_name, committed->reference))
        return rc;
    *ret = (struct cc_snapshot_identity){.snapshot_id = copy->id};
    return 0;
}

/* One clock made both times. What another node has pushed is the guest's latest save, whatever the clocks say. */
bool vk_tag_is_behind(const struct vk_provider *provider, const struct cc_snapshot_identity *tag,
                      int64_t copy_created_unix_s) {
    return cc_text_equal(tag->from_node, provider->options.node_name) && cc_wall_is_set(tag->pushed) &&
           copy_created_unix_s > tag->pushed.ns / CC_NS_PER_S;
}

/* For a clone, releases up to 0.2.0 import <vm>:latest under the VM's own name. An import gets a new id and the present
 * time, and keeps the description. */
CC_YIELDS static int is_import_of_latest(const struct cc_registry *registry, const char *vm_name,
                                         const struct vk_snapshot_record *copy, bool *ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_snapshot_identity identity;
    struct cc_snapshot_config latest;
    int rc = cc_snapshot_describe(registry, vm_name, CC_TAG_LATEST, &arena, &identity, &latest, err);

    *ret =
        rc == 0 && cc_text_equal(latest.description, copy->description) && !cc_text_equal(latest.snapshot_id, copy->id);
    return rc == CC_NOT_FOUND || rc == CC_PROTOCOL ? 0 : rc;
}

/* Finds an import whose :latest has been replaced since. This node pushed the manifest, so a later save of its own is
 * of a VM that started no earlier, by the same clock. */
CC_YIELDS static int is_of_earlier_run(const struct cc_registry *registry, const char *vm_name, const char *reference,
                                       const struct vk_snapshot_record *copy, bool *ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_snapshot_identity identity;
    struct cc_snapshot_config tagged;
    int rc = cc_snapshot_describe(registry, vm_name, reference, &arena, &identity, &tagged, err);

    *ret = rc == 0 && vk_save_started(copy->description).ns < vk_save_started(tagged.description).ns;
    return rc;
}

int vk_copy_is_ahead(struct vk_provider *provider, const char *vm_name, const struct vk_snapshot_record *copy,
                     const struct vk_committed *committed, const struct cc_snapshot_identity *tag, bool *ret,
                     struct cc_err *err) {
    const struct cc_registry *registry = vk_registry(provider);
    bool is_ahead_by_epoch = committed->is_older && committed->was_saved_here, is_import = false;

    *ret = false;
    if (!is_ahead_by_epoch && !vk_tag_is_behind(provider, tag, copy->created_unix_s))
        return 0;
    int rc = is_import_of_latest(registry, vm_name, copy, &is_import, err);

    /* Go and 0.1.0 nodes describe no save, so one of theirs looks like an import of any other. */
    bool is_uncertain = is_import && cc_text_is_empty(copy->description) && !is_ahead_by_epoch;

    if (rc == 0 && (is_uncertain || (!is_import && !is_ahead_by_epoch)))
        rc = is_of_earlier_run(registry, vm_name, committed->reference, copy, &is_import, err);
    if (rc == 0 && is_uncertain && !is_import)
        return cc_err_set(err, CC_UNAVAILABLE,
                          "it is either newer than the registry's, or a copy of :latest; to resume from the registry, "
                          "run `cocoon snapshot rm %s` on this host, and to resume from it, delete %s:latest",
                          vm_name, vm_name);
    *ret = rc == 0 && !is_import;
    return rc;
}
