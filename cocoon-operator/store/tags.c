#include "store/tags.h"

#include "base/text.h"
#include "meta/drain_target.h"
#include "meta/fork_source.h"
#include "meta/platform.h"
#include "meta/synced.h"
#include "obs/log.h"
#include "oci/encryption.h"
#include "oci/reference.h"
#include "store/pins.h"
#include "store/vm_names.h"

int op_tag_read(const struct cc_registry *registry, const struct cc_snapshot_owner *user, const char *vm_name,
                const char *tag, struct cc_arena *arena, struct op_tag *ret, struct cc_err *err) {
    struct cc_strmap annotations = {0};
    struct cc_snapshot_owner owner;
    *ret = (struct op_tag){.made_from = "",
                           .copied_from = "",
                           .captured_on = "",
                           .drafted_on = "",
                           .image = "",
                           .evicted_pod = "",
                           .state_loss = ""};
    int rc = cc_registry_describe(registry, vm_name, tag, arena, &ret->is_present, &annotations, ret->id.digest, err);
    if (rc != 0)
        return rc;
    cc_snapshot_owner_parse(&annotations, &owner);
    ret->has_owner = !cc_text_is_empty(owner.set);
    ret->is_encrypted = cc_strmap_has(&annotations, CC_ANNOTATION_KEY);
    cc_memory_id_of_manifest(&annotations, &ret->id);
    ret->made_from = cc_strmap_text(&annotations, CC_ANNOTATION_MADE_FROM);
    ret->copied_from = cc_strmap_text(&annotations, CC_ANNOTATION_COPIED_FROM);
    ret->saved_from = cc_strmap_text(&annotations, CC_ANNOTATION_SAVED_FROM);
    ret->captured_on = cc_strmap_text(&annotations, CC_ANNOTATION_CAPTURED_ON);
    ret->drafted_on = cc_strmap_text(&annotations, CC_ANNOTATION_DRAFTED_ON);
    ret->synced_for = cc_strmap_text(&annotations, CC_ANNOTATION_SYNCED_FOR);
    ret->position = cc_position_of_manifest(&annotations);
    cc_ignore(cc_rfc3339_parse(cc_strmap_text(&annotations, CC_ANNOTATION_SAVED), &ret->saved), "it stays unset");
    ret->size = cc_guest_size_parse(cc_strmap_get(&annotations, CC_ANNOTATION_GUEST_SIZE));
    ret->image = cc_recorded_image(&annotations);
    ret->platform = cc_strmap_text(&annotations, CC_ANNOTATION_PLATFORM);
    ret->evicted_pod = cc_strmap_text(&annotations, CC_ANNOTATION_EVICTED_POD);
    ret->state_loss = cc_strmap_text(&annotations, CC_ANNOTATION_STATE_LOSS);
    ret->refusal = cc_snapshot_owner_refusal(&owner, user, arena);
    ret->is_of_namesake = cc_snapshot_is_of_namesake(&owner, user);
    ret->token = owner.tokens;
    /* This tag outlives its set, so no object tells whose it is. */
    if (ret->is_present && !*owner.namespace && cc_text_equal(tag, CC_TAG_LATEST) &&
        op_vm_name_is_ambiguous(user->namespace, vm_name))
        ret->refusal = "names no owner, and may be of another namespace; delete it in the registry if it is not needed";
    return 0;
}

int op_tag_probe(const struct cc_registry *registry, const struct cc_snapshot_owner *user, const char *vm_name,
                 const char *tag, enum op_tag_state *ret, struct cc_err *err) {
    bool is_present = false;
    int rc = cc_registry_has_tag(registry, vm_name, tag, &is_present, err);
    if (rc == 0 && !is_present)
        *ret = OP_TAG_ABSENT;
    return rc == 0 && is_present ? op_tag_probe_expected(registry, user, vm_name, tag, ret, err) : rc;
}

int op_tag_probe_expected(const struct cc_registry *registry, const struct cc_snapshot_owner *user, const char *vm_name,
                          const char *tag, enum op_tag_state *ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct op_tag found = {0};
    int rc = op_tag_read(registry, user, vm_name, tag, &arena, &found, err);
    if (rc != 0)
        return rc;
    if (found.refusal)
        cc_log_warn("snapshot of another owner is left alone", CC_KV("vm", vm_name), CC_KV("tag", tag),
                    CC_KV("cause", found.refusal));
    if (found.refusal)
        *ret = found.is_of_namesake ? OP_TAG_OF_NAMESAKE : OP_TAG_FOREIGN;
    else
        *ret = found.is_present ? OP_TAG_OWN : OP_TAG_ABSENT;
    return 0;
}

int op_look_up_source(const struct cc_registry *registry, const struct cc_snapshot_owner *user, const char *vm_name,
                      struct op_source_facts *facts, struct cc_arena *arena, struct op_choice *ret,
                      struct cc_err *err) {
    const struct {
        const struct op_tag **fact;
        const char *reference;
    } reads[] = {
        [OP_SOURCE_READ_TAG] = {&facts->tag, CC_TAG_HIBERNATE},
        [OP_SOURCE_READ_PIN] = {&facts->pin, cc_pin_tag(facts->recorded.digest, arena)},
        [OP_SOURCE_READ_MANIFEST] = {&facts->manifest, facts->recorded.digest},
        [OP_SOURCE_READ_LATEST] = {&facts->latest, CC_TAG_LATEST},
    };
    for (*ret = op_guest_source(facts); ret->source <= OP_SOURCE_READ_LATEST; *ret = op_guest_source(facts)) {
        struct op_tag *tag = CC_ARENA_ARRAY(arena, struct op_tag, 1);
        int rc = op_tag_read(registry, user, vm_name, reads[ret->source].reference, arena, tag, err);
        if (rc != 0)
            return rc;
        *reads[ret->source].fact = tag;
    }
    return 0;
}

int op_has_snapshot(const struct cc_registry *registry, const char *vm_name, bool *ret, struct cc_err *err) {
    return cc_registry_has_tag(registry, vm_name, CC_TAG_HIBERNATE, ret, err);
}
