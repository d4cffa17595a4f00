#include "provider/host/copy_age.h"

#include "base/text.h"
#include "oci/media_types.h"
#include "oci/reference.h"
#include "oci/snapshot_config.h"
#include "provider/host/vms.h"

bool vk_manifest_is_unusable(struct vk_provider *provider, const char *vm_name, const char *reference) {
    struct cc_err why = {0};
    int rc = cc_snapshot_check_blobs(vk_registry(provider), vm_name, reference, &why);

    return cc_snapshot_is_unusable(rc, &why);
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

static bool is_ahead_by_epoch(const struct vk_committed *committed) {
    return committed->is_older && committed->was_saved_here;
}

/* The copy had the VM's name from the save until the push, by this node's own clock. An import, or another save, is
 * from before or after. A rollback's manifest repeats the times of a capture, which had another name. */
static bool was_pushed_from(const struct cc_strmap *manifest, const struct vk_snapshot_record *copy) {
    struct cc_wall saved, pushed;

    return !cc_strmap_has(manifest, CC_ANNOTATION_COPIED_FROM) &&
           cc_rfc3339_parse(cc_strmap_text(manifest, CC_ANNOTATION_SAVED), &saved) &&
           cc_rfc3339_parse(cc_strmap_text(manifest, CC_ANNOTATION_CREATED), &pushed) &&
           saved.ns / CC_NS_PER_S <= copy->created_unix_s && copy->created_unix_s <= pushed.ns / CC_NS_PER_S;
}

/* For a manifest without its config. False if that is unknown. */
CC_YIELDS static bool can_stand_in(struct vk_provider *provider, const char *vm_name,
                                   const struct vk_committed *committed, const struct vk_snapshot_record *copy) {
    const struct cc_registry *registry = vk_registry(provider);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strmap annotations = {0};
    struct cc_err unused = {0};
    char digest[CC_DIGEST_BYTES];
    bool is_present = false, is_import = false;
    int rc = cc_registry_describe(registry, vm_name, committed->reference, &arena, &is_present, &annotations, digest,
                                  &unused);

    if (rc != 0 || !is_present ||
        !cc_text_equal(cc_strmap_text(&annotations, CC_ANNOTATION_FROM_NODE), provider->options.node_name))
        return false;
    if (is_ahead_by_epoch(committed))
        return is_import_of_latest(registry, vm_name, copy, &is_import, &unused) == 0 && !is_import;
    return was_pushed_from(&annotations, copy);
}

int vk_committed_identify(struct vk_provider *provider, const char *vm_name, const struct vk_committed *committed,
                          const struct vk_snapshot_record *copy, struct cc_arena *arena,
                          struct cc_snapshot_identity *ret, struct cc_err *err) {
    int rc = cc_snapshot_identify(vk_registry(provider), vm_name, committed->reference, arena, ret, err);

    if (rc != CC_PROTOCOL || !copy || !can_stand_in(provider, vm_name, committed, copy) ||
        !vk_manifest_is_unusable(provider, vm_name, committed->reference))
        return rc;
    *ret = (struct cc_snapshot_identity){.snapshot_id = copy->id};
    return 0;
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
    bool is_later_save = is_ahead_by_epoch(committed), is_import = false;

    *ret = false;
    if (!is_later_save && !vk_tag_is_behind(provider, tag, copy->created_unix_s))
        return 0;
    int rc = is_import_of_latest(registry, vm_name, copy, &is_import, err);

    /* Go and 0.1.0 nodes describe no save, so one of theirs looks like an import of any other. */
    bool is_uncertain = is_import && cc_text_is_empty(copy->description) && !is_later_save;

    if (rc == 0 && (is_uncertain || (!is_import && !is_later_save)))
        rc = is_of_earlier_run(registry, vm_name, committed->reference, copy, &is_import, err);
    if (rc == 0 && is_uncertain && !is_import)
        return cc_err_set(err, CC_UNAVAILABLE,
                          "it is either newer than the registry's, or a copy of :latest; to resume from the registry, "
                          "run `cocoon snapshot rm %s` on this host, and to resume from it, delete %s:latest",
                          vm_name, vm_name);
    *ret = rc == 0 && !is_import;
    return rc;
}
