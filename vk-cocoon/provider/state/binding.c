#include "provider/state/binding.h"

#include "base/text.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"

struct vk_binding vk_binding_of(const struct cc_pod *pod) {
    const struct cc_condition *managed = cc_condition_find(pod->conditions, pod->condition_count, CC_CONDITION_MANAGED);

    if (cc_condition_find(pod->conditions, pod->condition_count, CC_CONDITION_UNMANAGED))
        return (struct vk_binding){.is_recorded = true};
    return (struct vk_binding){.is_recorded = managed != NULL, .vm_name = managed ? managed->message : NULL};
}

static const struct cc_pod *with(const struct cc_pod *pod, bool is_managed, const char *vm_name) {
    if (cc_pod_is_managed(pod) == is_managed && cc_text_equal(cc_pod_annotation(pod, CC_KEY_VM_NAME), vm_name))
        return cc_pod_ref(pod);
    struct cc_pod *copy = cc_pod_clone(pod);

    cc_flag_apply(&copy->base.meta.annotations, CC_KEY_MANAGED, is_managed, &copy->base.arena);
    cc_strmap_set(&copy->base.meta.annotations, &copy->base.arena, CC_KEY_VM_NAME, vm_name);
    return copy;
}

const struct cc_pod *vk_binding_apply(const struct cc_pod *pod, const struct cc_pod *accepted) {
    struct vk_binding binding = vk_binding_of(pod);

    if (accepted && cc_text_equal(accepted->base.meta.uid, pod->base.meta.uid))
        return with(pod, cc_pod_is_managed(accepted), cc_pod_annotation(accepted, CC_KEY_VM_NAME));
    if (!binding.is_recorded)
        return cc_pod_ref(pod);
    return with(pod, binding.vm_name != NULL, cc_text_or(binding.vm_name, cc_pod_annotation(pod, CC_KEY_VM_NAME)));
}
