#include "pods/lookup.h"

#include "base/alloc.h"
#include "base/text.h"
#include "oci/media_types.h"
#include "oci/reference.h"
#include "oci/snapshot.h"

static enum op_presence presence_of(const struct op_tag *tag) {
    return tag->refusal ? OP_FOREIGN : tag->is_present ? OP_OWN : OP_ABSENT;
}

int op_look_up_source(const struct cc_registry *registry, const struct cc_snapshot_owner *user, const char *vm_name,
                      struct op_source_facts facts, struct cc_arena *arena, struct op_lookup *ret, struct cc_err *err) {
    struct op_tag other = {0};
    int rc = 0;
    *ret = (struct op_lookup){0};
    while (rc == 0) {
        ret->source = op_guest_source(&facts);
        switch (ret->source) {
        case OP_SOURCE_READ_TAG:
            rc = op_tag_read(registry, user, vm_name, CC_TAG_HIBERNATE, arena, &ret->chosen, err);
            facts.tag = presence_of(&ret->chosen);
            facts.tagged = ret->tagged = ret->chosen.id;
            /* An earlier reconcile has brought it back from :latest, which has another format. */
            if (*facts.recorded.digest && cc_text_equal(ret->chosen.made_from, facts.recorded.digest))
                facts.tagged = facts.recorded;
            break;
        case OP_SOURCE_READ_MANIFEST:
            rc = op_tag_read(registry, user, vm_name, facts.recorded.digest, arena, &other, err);
            facts.manifest = presence_of(&other);
            break;
        case OP_SOURCE_READ_LATEST:
            rc = op_tag_read(registry, user, vm_name, CC_TAG_LATEST, arena, &other, err);
            facts.latest = presence_of(&other);
            facts.is_latest_recorded =
                *facts.recorded.digest && (cc_text_equal(other.id.digest, facts.recorded.digest) ||
                                           cc_text_equal(other.made_from, facts.recorded.digest));
            break;
        case OP_SOURCE_RECORDED:
        case OP_SOURCE_LATEST:
        case OP_SOURCE_OTHER_LATEST:
            ret->chosen = other;
            return 0;
        default:
            return 0;
        }
    }
    return rc;
}

int op_point_tag_at(const struct cc_registry *registry, const char *vm_name, const char *digest, struct cc_err *err) {
    struct cc_manifest_bytes manifest cc_cleanup(cc_manifest_bytes_done) = {0};
    int rc = registry->ops->get_manifest(registry->ctx, vm_name, digest, &manifest, err);
    if (rc == 0)
        rc = registry->ops->put_manifest(registry->ctx, vm_name, CC_TAG_HIBERNATE,
                                         cc_text_or(manifest.media_type, CC_TYPE_OCI_MANIFEST), manifest.body.data,
                                         manifest.body.len, err);
    if (rc == 0)
        rc = cc_snapshot_read_back(registry, vm_name, CC_TAG_HIBERNATE, digest, err);
    /* The controllers take CONFLICT for a lost optimistic lock and would not report it. */
    if (rc == CC_CONFLICT)
        rc = cc_err_set(err, CC_UNAVAILABLE, "the registry accepted the manifest, but the tag names another one");
    return rc == 0 ? 0
                   : cc_err_wrap(err, "tag %s@%s as :%s (this needs push access)", vm_name, digest, CC_TAG_HIBERNATE);
}
