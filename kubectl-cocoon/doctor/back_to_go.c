/* The check `back-to-go` of `kubectl cocoon doctor`. The Go operator v0.3.3 reads a VM's name from its pod. For a new
 * pod it derives a name without our hash, finds no snapshot under it, and boots a fresh guest. It also rebuilds a pod
 * whose container has other resources than the spec. */
#include "doctor/checks.h"

#include "base/json.h"
#include "base/text.h"
#include "meta/guest_size.h"
#include "meta/keys.h"
#include "meta/vm_name.h"

struct survey {
    struct kc_doctor *doctor;
    json_t *vm_names; /* by "namespace/name" of each pod that is not terminating */
    json_t *limits;   /* likewise: the limits of its first container */
    json_t *seen;     /* the keys of sets, since a list may start again */
};

static const char *key_of(const json_t *object, struct cc_arena *arena) {
    const json_t *metadata = cc_json_member(object, "metadata");

    return cc_arena_printf(arena, "%s/%s", cc_text_or(cc_json_text(metadata, "namespace"), ""),
                           cc_text_or(cc_json_text(metadata, "name"), ""));
}

static int add_pod(void *ctx, const json_t *pod, struct cc_err *err CC_UNUSED) {
    struct survey *survey = ctx;
    const char *vm_name = cc_json_text(cc_json_path(pod, "metadata", "annotations", NULL), CC_KEY_VM_NAME);
    const json_t *container = json_array_get(cc_json_path(pod, "spec", "containers", NULL), 0);
    const char *key = key_of(pod, &survey->doctor->app->arena);

    if (cc_json_path(pod, "metadata", "deletionTimestamp", NULL))
        return 0;
    cc_json_set_text(survey->vm_names, key, vm_name);
    json_t *limits = cc_json_path(container, "resources", "limits", NULL);

    if (limits)
        cc_json_set_new(survey->limits, key, json_deep_copy(limits));
    return 0;
}

/* NULL when the pod is missing or terminating. */
static const char *vm_name_of(const struct survey *survey, const struct cc_cocoonset *set, const char *pod) {
    return cc_json_text(survey->vm_names,
                        cc_arena_printf(&survey->doctor->app->arena, "%s/%s", set->base.meta.namespace, pod));
}

static const char *guest_without_pod(const struct survey *survey, const struct cc_cocoonset *set,
                                     const char *main_pod) {
    for (size_t i = 0; i < set->status.guest_count; i++)
        if (!vm_name_of(survey, set, set->status.guests[i].pod_name))
            return set->status.guests[i].pod_name;
    /* A set from a backup has no status. */
    bool may_have_snapshot =
        cc_cocoonset_is_suspended(set) || cc_strmap_has(&set->base.meta.annotations, CC_KEY_HIBERNATE_RECLAIM);
    return may_have_snapshot && !vm_name_of(survey, set, main_pod) ? main_pod : NULL;
}

static void check_limits(const struct survey *survey, const char *namespace, const char *pod,
                         const struct cc_vm_options *options) {
    const char *key = cc_arena_printf(&survey->doctor->app->arena, "%s/%s", namespace, pod);
    static const char *const names[] = {"memory", "cpu"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(names); i++) {
        const char *limit = cc_json_text(cc_json_member(survey->limits, key), names[i]);

        if (limit &&
            cc_resource_units(limit) != cc_resource_units(cc_resource_get(&options->resources.limits, names[i])))
            kc_doctor_add(survey->doctor, KC_CHECK_BACK_TO_GO, KC_FAILED,
                          "copy the CPU and memory of the pod's container to its set's spec; that keeps the guest",
                          "pod %s would be rebuilt: its %s limit of %s is not in the spec", key, names[i], limit);
    }
}

static void check_set(const struct survey *survey, const struct cc_cocoonset *set, const char *key) {
    struct cc_arena *arena = &survey->doctor->app->arena;
    const struct cc_object_meta *meta = &set->base.meta;
    const char *main_pod = cc_agent_pod_name(meta->name, 0, arena);
    const char *missing = guest_without_pod(survey, set, main_pod);
    bool has_go_name =
        cc_text_equal(vm_name_of(survey, set, main_pod), cc_arena_printf(arena, "vk-%s-%s", meta->namespace, main_pod));

    if (missing)
        kc_doctor_add(
            survey->doctor, KC_CHECK_BACK_TO_GO, KC_FAILED,
            cc_arena_printf(arena, "resume it first: kubectl cocoon wake %s -n %s --wait", meta->name, meta->namespace),
            "CocoonSet %s may lose a guest: it lacks pod %s", key, missing);
    else if (cc_text_equal(set->hibernate_policy, "release") && !has_go_name)
        kc_doctor_add(survey->doctor, KC_CHECK_BACK_TO_GO, KC_FAILED, "set its spec.hibernatePolicy to retain",
                      "CocoonSet %s would lose its guest when a suspend releases its pod", key);
    for (int32_t slot = 0; slot <= set->agent.replicas && slot <= CC_REPLICAS_MAX; slot++)
        check_limits(survey, meta->namespace, cc_agent_pod_name(meta->name, slot, arena), &set->agent.vm);
    for (size_t i = 0; i < set->toolbox_count; i++)
        check_limits(survey, meta->namespace, cc_toolbox_pod_name(meta->name, set->toolboxes[i].name, arena),
                     &set->toolboxes[i].vm);
}

static int add_set(void *ctx, const json_t *item, struct cc_err *err CC_UNUSED) {
    struct survey *survey = ctx;
    const char *key = key_of(item, &survey->doctor->app->arena);
    struct cc_object *set = NULL;
    struct cc_err why = {0};

    if (cc_json_bool(survey->seen, key))
        return 0;
    cc_json_set_bool(survey->seen, key, true);
    if (cc_cocoonset_decode(item, &set, &why) != 0)
        kc_doctor_add(survey->doctor, KC_CHECK_BACK_TO_GO, KC_FAILED, "correct or delete the set",
                      "CocoonSet %s is not checked: %s", key, why.msg);
    else if (!cc_object_is_deleting(&set->meta))
        check_set(survey, cc_cocoonset_of(set), key);
    cc_object_unref(set);
    return 0;
}

void kc_doctor_check_back_to_go(struct kc_doctor *doctor) {
    struct cc_kube_selection pods = {.resource = &cc_pod_resource, .namespace = "", .label_selector = CC_KEY_SET_NAME};
    struct cc_kube_selection sets = {.resource = &cc_cocoonset_resource, .namespace = ""};
    struct survey survey = {doctor, json_object(), json_object(), json_object()};
    struct cc_err why = {0};
    int failed_before = kc_doctor_count(doctor, KC_FAILED);

    if (cc_kube_list(&doctor->app->kube, &pods, add_pod, NULL, &survey, NULL, &why) != 0 ||
        cc_kube_list(&doctor->app->kube, &sets, add_set, NULL, &survey, NULL, &why) != 0)
        kc_doctor_add(doctor, KC_CHECK_BACK_TO_GO, KC_FAILED,
                      "run doctor again, as a user who may list pods and CocoonSets in all namespaces",
                      "not checked: %s", why.msg);
    else if (kc_doctor_count(doctor, KC_FAILED) == failed_before)
        kc_doctor_add(doctor, KC_CHECK_BACK_TO_GO, KC_OK, NULL, "every guest has a pod that the Go operator keeps");
    json_decref(survey.vm_names);
    json_decref(survey.limits);
    json_decref(survey.seen);
}
