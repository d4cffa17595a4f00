#include "meta/lost_vms.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/snapshot_owner.h"

static const char *const states[] = {[CC_LOST_ORPHANED] = "Orphaned",
                                     [CC_LOST_SAVING] = "Saving",
                                     [CC_LOST_DISCARDING] = "Discarding",
                                     [CC_LOST_SAVED] = "Saved"};

static const struct {
    const char *key;
    size_t offset;
} strings[] = {
    {"vmName", offsetof(struct cc_lost_vm, vm_name)},
    {"error", offsetof(struct cc_lost_vm, error)},
    {"cluster", offsetof(struct cc_lost_vm, cluster)},
    {"namespace", offsetof(struct cc_lost_vm, namespace)},
    {"set", offsetof(struct cc_lost_vm, set)},
    {"setUID", offsetof(struct cc_lost_vm, set_uid)},
    {"pod", offsetof(struct cc_lost_vm, pod)},
    {"podUID", offsetof(struct cc_lost_vm, pod_uid)},
    {"role", offsetof(struct cc_lost_vm, role)},
    {"image", offsetof(struct cc_lost_vm, image)},
    {"os", offsetof(struct cc_lost_vm, os)},
    {"backend", offsetof(struct cc_lost_vm, backend)},
    {"snapshotClass", offsetof(struct cc_lost_vm, snapshot_class)},
    {"network", offsetof(struct cc_lost_vm, network)},
    {"namespaceUID", offsetof(struct cc_lost_vm, namespace_uid)},
    {"token", offsetof(struct cc_lost_vm, token)},
};

json_t *cc_lost_vm_encode(const struct cc_lost_vm *vm) {
    json_t *json = json_pack("{s:s}", "state", states[vm->state]);

    for (size_t i = 0; i < CC_ARRAY_LENGTH(strings); i++)
        cc_json_set_text_nonempty(json, strings[i].key, *(const char *const *)((const char *)vm + strings[i].offset));
    if (vm->is_counted)
        cc_json_set_bool(json, "counted", true);
    if (vm->needs_encryption)
        cc_json_set_bool(json, "encrypted", true);
    if (vm->is_disposable)
        cc_json_set_bool(json, "disposable", true);
    if (vm->has_set)
        cc_json_set_bool(json, "setExists", true);
    return json;
}

struct cc_lost_vm cc_lost_vm_decode(const json_t *json) {
    struct cc_lost_vm vm = {.is_counted = cc_json_bool(json, "counted"),
                            .needs_encryption = cc_json_bool(json, "encrypted"),
                            .is_disposable = cc_json_bool(json, "disposable"),
                            .has_set = cc_json_bool(json, "setExists")};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(states); i++)
        if (cc_text_equal(cc_json_text(json, "state"), states[i]))
            vm.state = (enum cc_lost_state)i;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(strings); i++)
        *(const char **)((char *)&vm + strings[i].offset) = cc_text_or(cc_json_text(json, strings[i].key), "");
    return vm;
}

json_t *cc_lost_vms_parse(const char *text) {
    json_t *json = NULL;

    if (text && cc_json_parse(text, strlen(text), CC_LOST_VMS_BYTES_MAX, &json, NULL) == 0 && !json_is_object(json))
        cc_json_decref_p(&json);
    return json;
}

const char *cc_lost_vm_tag(const char *vm_id, struct cc_arena *arena) {
    return cc_arena_printf(arena, CC_KIND_LOST "-%s", vm_id);
}

bool cc_vm_id_is_listed(const char *list, const char *vm_id) {
    return cc_has_item(list, vm_id);
}
