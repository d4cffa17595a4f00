#include "store/copies.h"

#include "api/enums.h"
#include "base/text.h"
#include "meta/vm_spec.h"

void op_stored_done(struct op_stored *stored) {
    cc_manifest_free(stored->manifest);
    *stored = (struct op_stored){0};
}

int op_stored_read(const struct cc_registry *registry, const char *vm_name, const char *reference,
                   struct op_stored *ret, struct cc_err *err) {
    int rc = cc_snapshot_read_manifest(registry, vm_name, reference, &ret->manifest, ret->digest, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "read snapshot %s:%s", vm_name, reference);
}

const char *op_stored_annotation(const struct op_stored *stored, const char *key) {
    return stored->manifest ? cc_strmap_text(&stored->manifest->annotations, key) : "";
}

const char *op_stored_refusal(const struct op_stored *stored, const struct cc_snapshot_owner *user,
                              struct cc_arena *arena) {
    struct cc_snapshot_owner owner;
    if (!stored->manifest)
        return NULL;
    cc_snapshot_owner_parse(&stored->manifest->annotations, &owner);
    return cc_snapshot_owner_refusal(&owner, user, arena);
}

void op_stored_mark_copy(struct op_stored *stored, struct cc_pair mark) {
    /* With the first, a node would take its later local copy for the guest and not resume from the tag. */
    static const char *const dropped[] = {CC_ANNOTATION_FROM_NODE, CC_ANNOTATION_EVICTED_POD, CC_ANNOTATION_STATE_LOSS,
                                          CC_ANNOTATION_KEPT_AS,   CC_ANNOTATION_COPIED_FROM, OP_ANNOTATION_UNREAD_FOR};
    struct cc_manifest *manifest = stored->manifest;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(dropped); i++)
        cc_strmap_remove(&manifest->annotations, dropped[i]);
    cc_strmap_set(&manifest->annotations, &manifest->arena, mark.key, mark.value);
    cc_strmap_set(&manifest->annotations, &manifest->arena, CC_ANNOTATION_UPLOADED_BYTES, "0");
}

int op_stored_copy(const struct cc_registry *registry, const char *from_vm, struct op_stored *stored, const char *to_vm,
                   const char *tag, struct cc_pair mark, struct cc_err *err) {
    op_stored_mark_copy(stored, mark);
    return cc_snapshot_copy(registry, from_vm, stored->manifest, to_vm, tag, stored->digest, err);
}

void op_managed_slots(const struct cc_cocoonset *set, struct cc_arena *arena, struct cc_strlist *ret) {
    *ret = (struct cc_strlist){0};
    for (int32_t slot = 0; slot == 0 || (slot <= set->agent.replicas && slot <= CC_REPLICAS_MAX); slot++)
        cc_strlist_add(ret, arena, cc_agent_pod_name(set->base.meta.name, slot, arena));
    for (size_t i = 0; i < set->toolbox_count; i++)
        if (!cc_toolbox_is_static(&set->toolboxes[i]))
            cc_strlist_add(ret, arena, cc_toolbox_pod_name(set->base.meta.name, set->toolboxes[i].name, arena));
}

struct cc_snapshot_member op_member_of_slot(const struct cc_cocoonset *set, const char *pod_name, const char *vm_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_snapshot_member member = cc_snapshot_member_empty();
    const struct cc_vm_options *vm = &set->agent.vm;
    member.image = set->agent.image;
    for (size_t i = 0; i < set->toolbox_count; i++) {
        if (cc_text_equal(cc_toolbox_pod_name(set->base.meta.name, set->toolboxes[i].name, &arena), pod_name)) {
            vm = &set->toolboxes[i].vm;
            member.image = set->toolboxes[i].image;
        }
    }
    member.pod_name = pod_name;
    member.vm_name = vm_name;
    member.os = cc_enum_default(CC_ENUM_OS, vm->os);
    member.backend = cc_enum_default(CC_ENUM_BACKEND, vm->backend);
    member.snapshot_class = cc_text_or(set->snapshot_class, "");
    return member;
}

struct cc_snapshot_member op_member_of_pod(const struct cc_pod *pod) {
    struct cc_snapshot_member member = cc_snapshot_member_empty();
    member.pod_name = pod->base.meta.name;
    member.pod_uid = pod->base.meta.uid;
    member.vm_name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    member.image = cc_pod_annotation(pod, CC_KEY_IMAGE);
    member.os = cc_enum_default(CC_ENUM_OS, cc_pod_annotation(pod, CC_KEY_OS));
    member.backend = cc_enum_default(CC_ENUM_BACKEND, cc_pod_annotation(pod, CC_KEY_BACKEND));
    member.snapshot_class = cc_strmap_text(&pod->node_selector, CC_KEY_SNAPSHOT_CPU_CLASS);
    return member;
}

static bool is_under_way(const struct cc_restore_status *status) {
    return cc_text_equal(status->phase, CC_RESTORE_PENDING) || cc_text_equal(status->phase, CC_RESTORE_HIBERNATING) ||
           cc_text_equal(status->phase, CC_RESTORE_REPLACING);
}

const char *op_awaited_snapshot(const struct cc_cocoonset *set) {
    if (is_under_way(&set->origin_status))
        return set->origin_status.request.snapshot_name;
    return is_under_way(&set->restore_status) ? set->restore_status.request.snapshot_name : "";
}

const char *op_index_by_awaited_snapshot(const struct cc_object *set, struct cc_arena *arena) {
    const char *name = op_awaited_snapshot(cc_cocoonset_of(set));
    return cc_text_is_empty(name) ? NULL : cc_arena_printf(arena, "%s/%s", set->meta.namespace, name);
}
