#include "cocoonset/memory/advice.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/pass/snapshots.h"
#include "guest/kept_spec.h"
#include "guest/sizes.h"
#include "meta/discarded.h"
#include "meta/keys.h"
#include "meta/pod_metadata.h"
#include "meta/program.h"
#include "oci/encryption.h"

static const struct cc_vm_options *options_of(struct op_pass *pass, const char *pod_name) {
    for (size_t i = 0; i < pass->set->toolbox_count; i++)
        if (cc_text_equal(cc_toolbox_pod_name(op_pass_set_name(pass), pass->set->toolboxes[i].name, &pass->arena),
                          pod_name))
            return &pass->set->toolboxes[i].vm;
    return &pass->set->agent.vm;
}

bool op_advice_fits_size(struct op_pass *pass, const char *pod_name, const char *size) {
    struct op_sizes present = op_sizes_parse(size, &pass->arena);

    return !present.storage || !op_sizes_differ(op_sizes_of_options(options_of(pass, pod_name)), present);
}

static bool is_of_spec(struct op_pass *pass, const struct cc_snapshot_member *member) {
    struct cc_snapshot_member wanted = op_member_of_slot(pass->set, member->pod_name, "");

    return cc_image_matches(member->image, wanted.image) && cc_text_equal(member->os, wanted.os) &&
           cc_text_equal(member->backend, wanted.backend) &&
           (!*member->snapshot_class || cc_text_equal(member->snapshot_class, wanted.snapshot_class));
}

/* A rollback hibernates the whole set, and keeps the pod that the spec gives the slot. */
static bool can_roll_back(struct op_pass *pass, const struct cc_snapshot_member *member, struct cc_guest_size size) {
    const struct cc_cocoonset *set = pass->set;
    const struct cc_vm_options *vm = options_of(pass, member->pod_name);
    bool can_hibernate = cc_os_can_hibernate(set->agent.vm.os);

    for (size_t i = 0; i < set->toolbox_count; i++)
        can_hibernate &= cc_toolbox_is_static(&set->toolboxes[i]) || cc_os_can_hibernate(set->toolboxes[i].vm.os);
    int64_t stated = cc_stated_memory(&vm->resources);

    return can_hibernate && is_of_spec(pass, member) && !cc_object_is_deleting(&set->base.meta) &&
           op_is_managed_slot(set, member->pod_name) &&
           !cc_memory_exceeds(size.memory_bytes, stated > 0 ? stated : cc_guest_size_default(vm->os).memory_bytes);
}

/* A rollback would replace the guest's program with the spec's. An unknown command counts as the spec's. */
static bool has_other_command(struct op_pass *pass, const char *snapshot_name,
                              const struct cc_snapshot_member *member) {
    const struct cc_cocoonsnapshot *kept cc_cleanup(op_snapshot_unref_p) = op_snapshots_get(pass, snapshot_name);
    json_t *guest cc_cleanup(cc_json_decref_p) = op_snapshots_describe_guest(pass, member);
    const char *command =
        kept ? cc_strmap_get(&kept->base.meta.annotations, CC_KEY_COMMAND) : cc_json_text(guest, CC_KEY_COMMAND);
    json_t *wanted cc_cleanup(cc_json_decref_p) = json_object();

    if (!command || cc_agent_slot_of_any_form(op_pass_namespace(pass), op_pass_set_name(pass), member->vm_name) < 0)
        return false;
    cc_pod_metadata_guest_setup(pass->set, NULL, NULL, wanted);
    return !cc_text_equal(command, cc_text_or(cc_json_text(cc_json_member(wanted, "annotations"), CC_KEY_COMMAND), ""));
}

/* The newest discarded guest of that pod which has the spec's image again, because an edit was undone. NULL = none. */
static const struct cc_cocoonsnapshot *find_undone(struct op_pass *pass, const char *pod_name) {
    const struct cc_cocoonsnapshot *newest = NULL;

    for (size_t i = 0; i < pass->snapshots.count; i++) {
        const struct cc_cocoonsnapshot *kept = cc_cocoonsnapshot_of(pass->snapshots.items[i]);
        const struct cc_object_meta *meta = &kept->base.meta;

        if (op_snapshot_is_kind(kept, CC_KIND_DISCARDED) && cc_cocoonsnapshot_is_ready(kept) &&
            kept->status.member_count == 1 && !cc_object_is_deleting(meta) &&
            cc_text_equal(cc_strmap_text(&meta->annotations, CC_KEY_SET_UID), pass->set->base.meta.uid) &&
            cc_text_equal(kept->status.members->pod_name, pod_name) && is_of_spec(pass, kept->status.members) &&
            (!newest || meta->creation.ns > newest->base.meta.creation.ns))
            newest = kept;
    }
    return newest;
}

/* "run `...`". */
static const char *command_for(struct op_pass *pass, const char *snapshot_name, const struct cc_snapshot_member *member,
                               const struct cc_guest_size *size) {
    const char *namespace = op_pass_namespace(pass);
    /* A fork takes its image from the snapshot, unless that is encrypted and has only the hash. */
    bool needs_image = cc_text_starts_with(member->image, CC_IMAGE_HASH_PREFIX);

    if (size && can_roll_back(pass, member, *size) && !has_other_command(pass, snapshot_name, member))
        return cc_arena_printf(&pass->arena, "run `kubectl cocoon restore -n %s %s %s`", namespace,
                               op_pass_set_name(pass), snapshot_name);
    return cc_arena_printf(&pass->arena, "%srun `kubectl cocoon fork -n %s %s recovered%s`",
                           needs_image ? "set the earlier image and " : "", namespace, snapshot_name,
                           cc_text_or(strrchr(snapshot_name, '-'), ""));
}

const char *op_advice_for_snapshot(struct op_pass *pass, const char *snapshot_name,
                                   const struct cc_snapshot_member *member, const struct cc_guest_size *size) {
    const char *command = command_for(pass, snapshot_name, member, size);
    const struct cc_cocoonsnapshot *undone = is_of_spec(pass, member) ? NULL : find_undone(pass, member->pod_name);

    if (!undone)
        return cc_arena_printf(&pass->arena, "to get it back, %s", command);
    const struct cc_object_meta *meta = &undone->base.meta;
    const char *stated = cc_strmap_text(&meta->annotations, OP_KEY_KEPT_SIZE);
    bool fits = op_advice_fits_size(pass, member->pod_name, stated);

    /* Whoever undoes an edit wants the earlier guest, so its command comes first: a long message is cut. */
    return cc_arena_printf(
        &pass->arena, "for the guest from before the undone edit, %s; for this one, %s",
        command_for(pass, meta->name, undone->status.members, fits ? &(struct cc_guest_size){0} : NULL), command);
}

/* Only the main agent can be made to start from a tag by one command. */
const char *op_advice_for_tag(struct op_pass *pass, const char *pod_name, const char *tag,
                              const struct op_stored *stored) {
    const char *vm_name = op_pass_vm_name(pass, pod_name);
    struct cc_snapshot_member wanted = op_member_of_slot(pass->set, pod_name, "");
    const char *os = cc_text_or(op_stored_annotation(stored, CC_ANNOTATION_POD_OS), wanted.os);
    const char *backend = cc_text_or(op_stored_annotation(stored, CC_ANNOTATION_POD_BACKEND), wanted.backend);
    bool is_same_kind = cc_text_equal(os, wanted.os) && cc_text_equal(backend, wanted.backend);

    if (!cc_text_equal(pod_name, cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena)))
        return cc_arena_printf(&pass->arena, "to get it back, create a set with mode: clone and image: %s:%s", vm_name,
                               tag);
    return cc_arena_printf(
        &pass->arena,
        "to get it back, run `kubectl patch -n %s cocoonset %s --type=merge -p "
        "'{\"spec\":{\"agent\":{\"mode\":\"clone\",\"image\":\"%s:%s\"%s}}}'`",
        op_pass_namespace(pass), op_pass_set_name(pass), vm_name, tag,
        is_same_kind ? "" : cc_arena_printf(&pass->arena, ",\"os\":\"%s\",\"backend\":\"%s\"", os, backend));
}
